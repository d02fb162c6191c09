"""Simulates the programs of `diegod.database_tools` that run in a server's container.

A server has only its roles and their passwords. It gets those of its secret at its start. Members
share their roles, so a member that has been a standby does not apply its secret.
"""

import asyncio
import json
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from diegod.contracts.backend import ContainerSpec
from diegod.database_tools import layout
from diegod.models.databases.servers import tool_command
from diegod.v1.database_pb2 import DatabaseReport, ReplicationReport

if TYPE_CHECKING:
    from tests.sim.ring import Ring

#: A server does not start with this variable, and rejects a setting with this value.
BROKEN = "BROKEN"
SINGLE, MEMBER = tool_command("serve"), tool_command("members.serve")
_OUT_OF_ORDER = 75
_ELECTION_S, _CHECK_WAIT_S = 1.0, 20.0
#: The fraction of commands that are slow during the faults, and their delay.
_SLOW, _SLOW_S = 0.2, (2.0, 14.0)


class Servers:
    """All running servers."""

    def __init__(self, ring: "Ring") -> None:
        self.ring = ring
        self.by_handle: dict[str, Server] = {}
        #: Is called with a database's name after its roles have changed.
        self.on_change: Callable[[str], None] = lambda name: None
        self.member_roles: dict[str, dict[str, str]] = {}

    def running(self, name: str) -> list["Server"]:
        return [x for x in self.by_handle.values() if x.name == name and x.is_running()]

    def serving(self, name: str) -> list["Server"]:
        """Return the servers that accept logins. A replaced one can still run on a missing cell."""
        return [each for each in self.running(name) if each.is_primary.done()]

    def report(self, name: str) -> DatabaseReport:
        report = DatabaseReport()
        report.recovery.windows.add()
        for each in self.running(name):
            role = "PRIMARY" if each.is_primary.done() else "STANDBY"
            report.replication.members.add(role=ReplicationReport.Member.Role.Value(role))
        if len(report.replication.members) < layout.MEMBERS:
            report.replication.failover_obstacle = "a member is disconnected"
        return report


class Server:
    def __init__(
        self, servers: Servers, name: str, spec: ContainerSpec, is_running: Callable[[], bool]
    ) -> None:
        self.name, self.is_running, self.is_member = name, is_running, [*spec.argv] == MEMBER
        self.is_ready = False
        self.is_primary: asyncio.Future[None] = servers.ring.loop.create_future()
        self.roles = servers.member_roles.setdefault(name, {}) if self.is_member else {}
        self._servers, self._ring, self._spec = servers, servers.ring, spec
        self._chance = servers.ring.chance("servers")
        self._has_checked_role = False
        self._step, self._step_lock = 0, asyncio.Lock()

    async def serve(self) -> None:
        await asyncio.sleep(self._chance.uniform(0.1, 2.0))
        self.is_ready, has_current_secret = True, True
        while self.is_member and self.is_running() and self._has_primary():
            has_current_secret = False
            await asyncio.sleep(_ELECTION_S)
        if not self.is_running():
            return
        if has_current_secret:
            self.roles.clear()
            self.roles.update(self._stored_passwords())
        self.is_primary.set_result(None)
        self._servers.on_change(self.name)

    def _has_primary(self) -> bool:
        return any(each.is_member for each in self._servers.serving(self.name))

    def _stored_passwords(self) -> dict[str, str]:
        prefixes = tuple(f"{layout.SECRETS}/{x}" for x in (layout.ROLE_KEY, layout.READER_KEY))
        files = (each for each in self._spec.secret_files if each.path.startswith(prefixes))
        return {each.path.partition(".")[2]: each.content.decode() for each in files}

    async def passes(self, script: str) -> bool:
        """Run a health check. That of the primary waits for a change, like `waiting_check`."""
        if layout.PRIMARY_FILE not in script:
            return self.is_ready
        if self._has_checked_role and self.is_primary.done():
            await asyncio.sleep(_CHECK_WAIT_S)
        elif self._has_checked_role:
            await asyncio.wait([self.is_primary], timeout=_CHECK_WAIT_S)
        self._has_checked_role = True
        return self.is_primary.done()

    async def run(self, command: Sequence[str], given: str) -> tuple[int, str]:
        """Return the exit status and the output of a command."""
        is_slow = self._ring.loop.time() < self._ring.faults_end_s and self._chance.random() < _SLOW
        await asyncio.sleep(self._chance.uniform(*(_SLOW_S if is_slow else (0.01, 0.3))))
        if command[0] == "sh" and f"{layout.RUNTIME}/step" in command[2]:  # from `in_order`
            async with self._step_lock:
                if int(command[3]) < self._step:
                    self._ring.counts["commands out of order"] += 1
                    return _OUT_OF_ORDER, ""
                self._step = int(command[3])
                return await self._run_tool(command[4:], given)
        return await self._run_tool(command, given)

    async def _run_tool(self, command: Sequence[str], given: str) -> tuple[int, str]:
        await asyncio.sleep(self._chance.uniform(0.05, 0.3))
        if not self.is_running():
            return 137, ""
        if not self.is_primary.done():
            return 1, ""
        if command[0] == "sh":  # it marks a conversion
            return 0, ""
        tool = [command[3].rpartition(".")[2], *command[4:]]
        self._ring.note(f"{self.name} runs {' '.join(tool)}")
        match tool:
            case ["passwords"]:
                self.roles.update(json.loads(given))
            case ["roles", "add", role]:
                self.roles[role] = given
            case ["roles", "remove", role]:
                self.roles.pop(role, None)
            case ["overrides", "check", _]:
                return int(BROKEN in given), ""
            case ["wal_queue"]:
                return 0, f"{self._ring.right_time_s()}\n"
            case ["conversion"] | ["takeover"] | ["overrides", "finish" | "unrecorded"]:
                pass
            case _:
                self._ring.complain(f"the simulation lacks the tool {tool}")
        self._servers.on_change(self.name)
        return 0, ""

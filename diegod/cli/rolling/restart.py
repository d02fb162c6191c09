"""The steps before and after the restart of one machine, which keep the cluster available."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.rolling.primaries import PRIMARY_KIND, PrimaryMoves, unsaved_data_obstacles
from diegod.cli.rolling.rules import (
    UpgradeObstacle,
    needs_for_quorum,
    obstacles,
    unexpected_stops,
)
from diegod.cli.rolling.waiting import wait_until_stable
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.models.replication.directories import is_replicated
from diegod.rpc.methods.cluster import ClusterApi
from diegod.v1.cluster_pb2 import BbsMember, GetBbsStatusRequest, GetStatusReply
from diegod.v1.record_pb2 import ActualLrp
from diegod.views.cluster_health import ClusterHealth, read_health

if TYPE_CHECKING:
    from diegod.client import Client

_TRANSFER_ATTEMPTS, _TRANSFER_PAUSE_S = 5, 2.0


@dataclass(kw_only=True)
class RollingRestart:
    """The steps around each machine's restart. The methods raise CliError."""

    session: Session
    client: "Client"
    operation: str  # a noun for messages, such as "upgrade"
    cause: str  # the command, for the history of changed records
    ignored: Collection[str]
    stable_s: float
    wait_s: float
    restarts_containers: bool = False
    #: A line for each instance that has stopped unexpectedly.
    interrupted: list[str] = field(default_factory=list)

    async def require_health(self, health: ClusterHealth) -> None:
        """Require a healthy cluster. Call this before the first machine."""
        if found := obstacles(health, health, self.ignored):
            flags = " ".join(dict.fromkeys(f"--ignore {each.kind}" for each in found))
            message = f"the cluster is not healthy. Fix the problems above, or add: {flags}"
            raise CliError(message, FAILED, [*map(str, found)])
        if found := await unsaved_data_obstacles(
            self.client, self.ignored, all_volumes=self.restarts_containers
        ):
            message = f"the {self.operation} restarts these LRPs. Save their data, and then add:"
            raise CliError(f"{message} --ignore {found[0].kind}", FAILED, [*map(str, found)])

    async def restart(
        self,
        machine: MachineInstaller,
        action: Callable[[], Awaitable[object]],
        finished: Collection[str],
    ) -> list[str]:
        """Run an action that restarts a machine's units. Return the unexpected stops of instances.

        Replicated volumes preferably move to the `finished` machines.
        """
        name = machine.shell.node_id
        units = await machine.running_units()
        if not units:
            self.session.say(f"warning: {name} has no active diegod unit. Restart diegod manually")
        before = await self.begin(name)
        if PRIMARY_KIND not in self.ignored:
            moves = PrimaryMoves(self.session, self.client, self.wait_s, self.cause)
            await moves.move_off(name, finished)
        await self.release_member(name)
        exposed = await self._exposed_instances(name)
        await action()
        await self.verify(machine, before, units)
        stops = unexpected_stops(exposed, await self._instances_of(exposed))
        self.interrupted += stops
        for each in stops:
            self.session.say(f"warning: {each}")
        return stops

    async def begin(self, name: str) -> ClusterHealth:
        """Wait for health, and return it for `verify`."""
        await self._wait(f"before the {self.operation} of {name}", None, 0)
        await self._require_quorum_without(name)
        return await read_health(self.client)

    async def release_member(self, name: str) -> None:
        """Prepare the machine's BBS member for the restart.

        Call this just before it, because another member may have failed since `begin`.
        """
        status = await self._require_quorum_without(name)
        if sum(not each.learner for each in status.bbs.members) > 1:
            await self._move_leadership(name)

    async def verify(
        self, machine: MachineInstaller, before: ClusterHealth, units: Collection[str]
    ) -> None:
        """Wait until the cluster is stable. The machine's `units` must run all that time."""
        name, when = machine.shell.node_id, f"after the {self.operation}"
        started = await machine.running_units()
        member = next((x for x in before.status.bbs.members if x.member_id == name), None)
        await self._wait(f"{when} of {name}", before, self.stable_s, member)
        running = await machine.running_units()
        for unit in units:
            if unit not in running or running[unit] != started.get(unit):
                message = f"{name}: {unit} exited {when}"
                raise CliError(f"{message}. Read `journalctl -u {unit}` there", FAILED)

    def report(self, obstacle: UpgradeObstacle) -> None:
        self.session.say(f"waiting: {one_line(str(obstacle))}")

    async def _require_quorum_without(self, name: str) -> GetStatusReply:
        status = await self.client.status()
        if needs_for_quorum(status.bbs, name):
            message = f"the BBS would lose its quorum while {name} restarts"
            raise CliError(f"{message}. Start the other members first", FAILED)
        return status

    async def _move_leadership(self, name: str) -> None:
        """Transfer leadership. An election can interrupt the transfer, or make it unnecessary."""
        for retries_left in reversed(range(_TRANSFER_ATTEMPTS)):
            try:
                if (await self.client.status()).bbs.leader_id == name:
                    leader = await self.client.members.transfer()
                    self.session.say(f"{name}: moved leadership to {leader}")
            except DomainError:
                if not retries_left:
                    raise
                await asyncio.sleep(_TRANSFER_PAUSE_S)
            else:
                return

    async def _exposed_instances(self, name: str) -> list[ActualLrp]:
        """Return the instances on the machine, and those whose write lease can depend on it."""
        rows = await self.client.lrps.instances(cell_id=name)
        for status in await self.client.volumes.list():
            for guid in status.lrps if is_replicated(status.volume) else ():
                rows += await self.client.lrps.instances(process_guid=guid)
        return [*{row.instance_guid: row for row in rows}.values()]

    async def _instances_of(self, rows: Sequence[ActualLrp]) -> list[ActualLrp]:
        guids = sorted({row.process_guid for row in rows})
        return [
            row for guid in guids for row in await self.client.lrps.instances(process_guid=guid)
        ]

    async def _wait(
        self,
        when: str,
        before: ClusterHealth | None,
        stable_s: float,
        member: BbsMember | None = None,
    ) -> None:
        async def check() -> list[UpgradeObstacle]:
            health = await read_health(self.client)
            found = obstacles(health, before or health, self.ignored)
            return found or (await self._lag_of(member, before.status) if member and before else [])

        found = await wait_until_stable(check, self.report, stable_s=stable_s, wait_s=self.wait_s)
        if found:
            raise CliError(f"the cluster is not healthy {when}", FAILED, [*map(str, found)])

    async def _lag_of(self, member: BbsMember, before: GetStatusReply) -> list[UpgradeObstacle]:
        if await self._has_caught_up(member, before.bbs.commit_index):
            return []
        return [UpgradeObstacle("member_behind", f"{member.member_id} has not caught up")]

    async def _has_caught_up(self, member: BbsMember, index: int) -> bool:
        """Whether the member has caught up to this log index."""
        own = await ClusterApi.GET_BBS_STATUS.call(
            self.client.connection.member(member.address),
            GetBbsStatusRequest(),
            self.client.timeout_s,
        )
        return bool(own.leader_id and own.applied_index >= index)

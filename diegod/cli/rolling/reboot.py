"""Reboots one machine: drains its cell, waits for its return, and returns it to service."""

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Iterable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.rolling.drain_rules import has_other_cell, remaining_workloads, unmovable_instances
from diegod.cli.rolling.restart import RollingRestart
from diegod.cli.rolling.rules import UpgradeObstacle
from diegod.cli.rolling.waiting import wait_until_stable
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.deploy.waiting.drain import read_drain
from diegod.deploy.waiting.drain_progress import Look
from diegod.models.limits import DRAIN_DEADLINE_MS_MAX
from diegod.status.workload_texts import instance_ref
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.views.brain_view import read_rows

#: For --ignore.
_DRAIN_KIND = "drain"
#: `ufw limit ssh` blocks a client that connects six times in 30 s.
_SSH_POLL_S = 7.0
_REPORT_AFTER_S = 10.0
_UNCORDON_WAIT_S = 30.0


@dataclass(kw_only=True)
class RollingReboot(RollingRestart):
    operation: str = "reboot"
    cause: str = "diegod machine reboot"
    restarts_containers: bool = True
    #: The machines that have received the reboot command.
    rebooted: list[str] = field(default_factory=list)
    has_drained: bool = False

    async def reboot(self, machine: MachineInstaller) -> None:
        name = machine.shell.node_id
        before = await self.begin(name)
        boot_id, units = await machine.boot_state()
        async with self._drained(name):
            await self.release_member(name)
            self.session.say(f"{name}: rebooting")
            await machine.reboot()
            self.rebooted.append(name)
            await self._wait_for_boot(machine, boot_id, units)
        await self.verify(machine, before, units)
        self.session.say(f"{name}: rebooted and healthy")

    @asynccontextmanager
    async def _drained(self, name: str) -> AsyncIterator[None]:
        """Drain the cell for the duration of the block.

        It is uncordoned even after a failure, so that the machine serves whenever it returns.
        """
        snapshot = await read_rows(self.client)
        cell = snapshot.cells.get(name)
        unmovable = {row.process_guid for row in unmovable_instances(snapshot, name)}
        drains = cell is not None and not cell.cordoned and has_other_cell(snapshot, name)
        try:
            if drains:
                self.session.say(f"{name}: draining")
                self.has_drained = True
                # If this command is killed, no deadline may stop a database minutes later.
                await self._drain(name, DRAIN_DEADLINE_MS_MAX)
            if cell is not None:
                await self._wait_for_cell(name, lambda look: remaining_workloads(look, unmovable))
            if drains:
                await self._stop_remaining(name)
            yield
        finally:
            if drains:
                await asyncio.create_task(self._uncordon(name))

    async def _drain(self, name: str, deadline_ms: int) -> None:
        await self.client.cells.control(
            name, ControlCellRequest.DRAIN, deadline_ms=deadline_ms, cause=self.cause
        )

    async def _stop_remaining(self, name: str) -> None:
        """Stop the remaining instances by expiring the drain.

        Unlike a shutdown, this removes them from the routes first.
        """
        if rows := await self.client.lrps.instances(cell_id=name):
            names = ", ".join(sorted(map(instance_ref, rows)))
            self.session.say(f"{name}: stopping {names} until the machine has returned")
            await self._drain(name, deadline_ms=1)
            await self._wait_for_cell(name, lambda look: (f"{e} is stopping" for e in look.left))

    async def _wait_for_cell(self, name: str, remaining: Callable[[Look], Iterable[str]]) -> None:
        async def check() -> list[UpgradeObstacle]:
            look = await read_drain(self.client, name)
            return [UpgradeObstacle(_DRAIN_KIND, each) for each in remaining(look)]

        found = await wait_until_stable(
            check, self.report, stable_s=0, wait_s=self.wait_s, quiet_s=_REPORT_AFTER_S
        )
        if any(each.kind not in self.ignored for each in found):
            raise CliError(
                f"{name} still has workloads after {self.wait_s:g} s, and was not rebooted. To "
                f"stop them after --wait-timeout, add: --ignore {_DRAIN_KIND}",
                FAILED,
                [*map(str, found)],
            )

    async def _uncordon(self, name: str) -> None:
        """Uncordon the cell, with retries because the BBS may be electing a leader."""

        async def attempt() -> list[UpgradeObstacle]:
            await self.client.cells.control(name, ControlCellRequest.UNCORDON, cause=self.cause)
            return []

        if await wait_until_stable(attempt, self.report, stable_s=0, wait_s=_UNCORDON_WAIT_S):
            self.session.say(f"warning: {name} is still drained. Run: diegod cell uncordon {name}")

    async def _wait_for_boot(
        self, machine: MachineInstaller, old_boot_id: str, units: Collection[str]
    ) -> None:
        deadline = self.session.clock.monotonic() + self.wait_s
        while True:
            await asyncio.sleep(_SSH_POLL_S)
            problem = "it does not respond over SSH. Check its console"
            with suppress(CliError):
                boot_id, running = await machine.boot_state()
                if boot_id == old_boot_id:
                    problem = "it has not shut down. Run `systemctl list-jobs` there"
                elif unit := min(set(units) - running, default=""):
                    problem = f"{unit} has not started. Read `journalctl -b -u {unit}` there"
                else:
                    return
            if self.session.clock.monotonic() >= deadline:
                message = f"{machine.shell.node_id} did not return within {self.wait_s:g} s"
                raise CliError(f"{message}: {problem}", FAILED)

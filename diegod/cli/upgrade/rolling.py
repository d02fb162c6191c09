"""A rolling upgrade: checks all machines first, and then installs one at a time."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from diegod import __version__
from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.inventory import ClusterMachine, machines_of
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.upgrade.primaries import PRIMARY_KIND, PrimaryMoves
from diegod.cli.upgrade.rules import (
    UpgradeObstacle,
    in_order,
    needs_for_quorum,
    obstacles,
    unexpected_stops,
)
from diegod.cli.upgrade.waiting import wait_until_stable
from diegod.models.errors import DomainError
from diegod.models.hints.printable import one_line
from diegod.models.replication.directories import is_replicated
from diegod.status.health import ClusterHealth
from diegod.v1.cluster_pb2 import BbsMember, GetBbsStatusRequest, GetStatusReply
from diegod.v1.record_pb2 import ActualLrp
from diegod.views.cluster_health import read_health

if TYPE_CHECKING:
    from diegod.client import Client

_TRANSFER_ATTEMPTS, _TRANSFER_PAUSE_S = 5, 2.0


@dataclass(kw_only=True)
class RollingUpgrade:
    session: Session
    client: "Client"
    packages: Sequence[Path]
    ssh: SshFlags
    skipped: Collection[str]
    ignored: Collection[str]
    stable_s: float
    wait_s: float
    installers: dict[str, MachineInstaller] = field(default_factory=dict)
    upgraded: list[str] = field(default_factory=list)
    #: A line for each instance that has stopped unexpectedly.
    interrupted: list[str] = field(default_factory=list)
    _pending: dict[str, ClusterMachine] = field(default_factory=dict)

    async def prepare(self, health: ClusterHealth) -> list[ClusterMachine]:
        """Check the machines that are not yet checked. Return those to upgrade, in order."""
        cluster = (await self.client.version()).cluster_name
        leader = health.status.bbs.leader_id
        known = self.ssh.named_machines() | machines_of(health)
        for machine in in_order(known.values(), leader):
            name = machine.node_id
            if name not in self.installers and name not in self.skipped:
                installer = MachineInstaller(self.ssh.shell(machine, cluster), self.session.say)
                self.installers[name] = installer
                self.session.say(f"{name}: checking")
                await installer.prepare_upgrade(self.packages, cluster)
                if not installer.is_current:
                    self._pending[name] = machine
        return in_order(self._pending.values(), leader)

    async def run(self) -> None:
        """The leader can change, and a new leader can list routers that the old one did not."""
        while pending := await self.prepare(await read_health(self.client)):
            before = await self.client.status()
            await self._wait(f"before the upgrade of {pending[0].node_id}", before, 0)
            await self._upgrade(pending[0].node_id, await self.client.status())

    async def remove_copies(self) -> None:
        for installer in self.installers.values():
            try:
                await installer.remove_copy()
            except CliError as error:
                self.session.say(f"warning: /var/cache/diegod-upgrade remains: {error.message}")

    async def _upgrade(self, name: str, before: GetStatusReply) -> None:
        installer, bbs = self.installers[name], before.bbs
        if needs_for_quorum(bbs, name):
            message = f"the BBS would lose its quorum while {name} restarts"
            raise CliError(f"{message}. Start the other members first", FAILED)
        units = await installer.running_units()
        if not units:
            self.session.say(f"warning: {name} has no active diegod unit. Restart diegod manually")
        if PRIMARY_KIND not in self.ignored:
            current = self.installers.keys() - self._pending.keys()
            await PrimaryMoves(self.session, self.client, self.wait_s).move_off(name, current)
        if sum(not each.learner for each in bbs.members) > 1:
            await self._move_leadership(name)
        exposed = await self._exposed_instances(name)
        self.session.say(f"{name}: installing {__version__}")
        await installer.install_upgrade()
        del self._pending[name]
        self.upgraded.append(name)
        started = await installer.running_units()
        member = next((each for each in bbs.members if each.member_id == name), None)
        await self._wait(f"after the upgrade of {name}", before, self.stable_s, member)
        running = await installer.running_units()
        for unit in units:
            if unit not in running or running[unit] != started.get(unit):
                message = f"{name}: {unit} exited after the upgrade"
                raise CliError(f"{message}. Read `journalctl -u {unit}` there", FAILED)
        stops = unexpected_stops(exposed, await self._instances_of(exposed))
        self.interrupted += stops
        for each in stops:
            self.session.say(f"warning: {each}")
        result = ", but workloads stopped unexpectedly" if stops else " and healthy"
        self.session.say(f"{name}: upgraded{result}")

    async def _move_leadership(self, name: str) -> None:
        """An election can interrupt the transfer, or make it unnecessary."""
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
        """Return those on the machine, and those whose write lease can depend on it."""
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
        self, when: str, before: GetStatusReply, stable_s: float, member: BbsMember | None = None
    ) -> None:
        async def check() -> list[UpgradeObstacle]:
            found = obstacles(await read_health(self.client), before, self.ignored)
            return found or (await self._lag_of(member, before) if member else [])

        def report(obstacle: UpgradeObstacle) -> None:
            self.session.say(f"waiting: {one_line(str(obstacle))}")

        if found := await wait_until_stable(check, report, stable_s=stable_s, wait_s=self.wait_s):
            raise CliError(f"the cluster is not healthy {when}", FAILED, [*map(str, found)])

    async def _lag_of(self, member: BbsMember, before: GetStatusReply) -> list[UpgradeObstacle]:
        own = await self.client.connection.member(member.address).call(
            "diegod.v1.ClusterService/GetBbsStatus", GetBbsStatusRequest(), self.client.timeout_s
        )
        if own.leader_id and own.applied_index >= before.bbs.commit_index:
            return []
        return [UpgradeObstacle("member_behind", f"{member.member_id} has not caught up")]

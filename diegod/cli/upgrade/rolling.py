"""A rolling upgrade: checks all machines first, and then installs one at a time."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from diegod import __version__
from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.inventory import ClusterMachine, machines_of
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.rolling.restart import RollingRestart
from diegod.cli.rolling.rules import (
    in_order,
)
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.models.cluster.oldest_release import INSTALL_FIRST, TOO_OLD, is_old_version
from diegod.views.cluster_health import ClusterHealth, read_health


@dataclass(kw_only=True)
class RollingUpgrade(RollingRestart):
    operation: str = "upgrade"
    cause: str = "diegod upgrade run"
    packages: Sequence[Path]
    ssh: SshFlags
    skipped: Collection[str]
    installers: dict[str, MachineInstaller] = field(default_factory=dict)
    upgraded: list[str] = field(default_factory=list)
    _pending: dict[str, ClusterMachine] = field(default_factory=dict)

    async def prepare(self, health: ClusterHealth) -> list[ClusterMachine]:
        """Check the machines that are not yet checked. Return those to upgrade, in order."""
        cluster = (await self.client.version()).cluster_name
        leader = health.status.bbs.leader_id
        known = self.ssh.named_machines() | machines_of(health)
        for machine in in_order(known.values(), leader):
            name = machine.node_id
            if name not in self.installers and name not in self.skipped:
                shell = self.ssh.shell(machine, cluster, self.session.target.ssh)
                installer = MachineInstaller(shell, self.session.say)
                self.installers[name] = installer
                self.session.say(f"{name}: checking")
                await installer.prepare_upgrade(self.packages, cluster)
                if is_old_version(installer.version):  # such as one with only a standby brain
                    why = f"{name} has {installer.version}, which {TOO_OLD}"
                    raise CliError(f"{why}: {INSTALL_FIRST}", FAILED)
                if not installer.is_current:
                    self._pending[name] = machine
        return in_order(self._pending.values(), leader)

    async def run(self) -> None:
        """Upgrade the machines, listing them again after each one.

        The leader can change, and a new leader can list routers that the old one did not.
        """
        while pending := await self.prepare(await read_health(self.client)):
            await self._upgrade(pending[0].node_id)

    async def remove_copies(self) -> None:
        for installer in self.installers.values():
            try:
                await installer.remove_copy()
            except CliError as error:
                self.session.say(f"warning: /var/cache/diegod-upgrade remains: {error.message}")

    async def _upgrade(self, name: str) -> None:
        async def install() -> None:
            self.session.say(f"{name}: installing {__version__}")
            await self.installers[name].install_upgrade()
            del self._pending[name]
            self.upgraded.append(name)

        current = self.installers.keys() - self._pending.keys()
        stops = await self.restart(self.installers[name], install, current)
        result = ", but workloads stopped unexpectedly" if stops else " and healthy"
        self.session.say(f"{name}: upgraded{result}")

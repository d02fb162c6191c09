"""Installs diegod on one machine, from a Debian package or from this client's own source.

The steps that run on the machine are in `installer.sh`.
"""

import re
import tempfile
from collections.abc import Callable, Collection, Sequence
from importlib.resources import files
from pathlib import Path
from typing import Any

from diegod import __version__
from diegod.cli.remote.package_files import package_for
from diegod.cli.remote.requirements import Requirement, unmet_requirements
from diegod.cli.remote.settings import setting_rows
from diegod.cli.remote.shell import MachineShell
from diegod.cli.remote.source import pack_source
from diegod.cli.terminal.errors import FAILED, REFUSED, USAGE, CliError
from diegod.models.hints.printable import one_line
from diegod.node.setup.units import units_of
from diegod.world import SystemClock

#: A shell adds this to the number of the signal that killed a command.
_SIGNALLED = 128
_PYTHON_MIN = (3, 11)
_NEEDED_PYTHON = re.compile(r"python3 \(>= (\d+\.\d+)")
_SUPPORTED = "Use Debian 12, Debian 13, Ubuntu 24.04 or newer"


class MachineInstaller:
    """Installs diegod on one machine. Call `describe` first. The methods raise CliError."""

    def __init__(self, shell: MachineShell, say: Callable[[str], None]) -> None:
        self.shell = shell
        self.facts: dict[str, str] = {}  # see `describe` in the script
        self._say = say
        self._script = files("diegod.cli.remote").joinpath("installer.sh").read_text("utf-8")
        self._has_copy = False
        self._described_at = 0.0

    @property
    def version(self) -> str:
        """The Debian package's version before any installation, or "" if it was absent."""
        return _python_version(self.facts.get("version", ""))

    @property
    def is_current(self) -> bool:
        return self.version == __version__ and "is_installed" in self.facts

    @property
    def has_other_installation(self) -> bool:
        """Whether diegod was installed without the package, for example with pip."""
        return "has_command" in self.facts and not self.version

    async def describe(self) -> None:
        """Read the machine's facts, after cloud-init has enlarged its disk and configured apt."""
        await self._read_facts()
        if "is_initializing" in self.facts:
            name = self.shell.node_id
            self._say(f"{name}: waiting for cloud-init")
            await self.shell.run(self._script, "wait_for_cloud_init", as_root=False)
            await self._read_facts()
            if "is_initializing" in self.facts:
                self._say(f"warning: {name}: cloud-init still runs. See /var/log/cloud-init.log")

    async def _read_facts(self) -> None:
        output = await self.shell.run(self._script, "describe", _debian_version(), as_root=False)
        if output.status:
            raise CliError(f"{self.shell.node_id}: cannot run sh", FAILED, output.last_lines)
        self.facts, self._described_at = _variables(output.stdout), SystemClock().wall()

    def check_requirements(
        self, roles: Collection[str], packages: Sequence[Path], ignored: Collection[Requirement]
    ) -> None:
        """Check the machine's requirements.

        A machine that is in a cluster only gets warnings, so that it can always be repaired.
        """
        name, has_package = self.shell.node_id, bool(packages) or self.is_current
        found = unmet_requirements(self.facts, roles, self._described_at, has_package=has_package)
        blocking = [each for each in found if each.kind not in ignored]
        if blocking and "is_configured" not in self.facts:
            flags = " ".join(dict.fromkeys(f"--ignore {each.kind}" for each in blocking))
            raise CliError(
                f"{name} does not meet the requirements, so nothing was installed. Fix the "
                f"problems above, or add: {flags}",
                FAILED,
                [*map(str, blocking)],
            )
        for each in found:
            self._say(f"warning: {name}: {each.text}")

    async def step(self, failure: str, *arguments: str, stdin: Path | None = None) -> str:
        """Run a function of the script as root, and return its output."""
        return await self.shell.require(failure, self._script, *arguments, stdin=stdin)

    async def values(self, failure: str, *arguments: str) -> dict[str, str]:
        return _variables(await self.step(failure, *arguments))

    async def identity(self) -> tuple[str, str]:
        """Return the machine's node ID and the name of its cluster, or empty strings."""
        settings = await self._settings()
        return settings.get("node.id", ""), settings.get("cluster.name", "")

    async def require_identity(self, cluster: str) -> None:
        """Raise CliError unless SSH reached the expected machine of this cluster.

        A private address can belong to another machine in the client's own network.
        """
        name = self.shell.node_id
        if (found := await self.identity()) != (name, cluster):
            what = f"{found[0]} of cluster {found[1]}" if any(found) else "in no cluster"
            raise CliError(
                f"{self.shell.destination} is {what}, not {name} of {cluster}. Specify the right "
                f"destination with: --host {name}=USER@HOST",
                REFUSED,
            )

    async def start_units(self) -> None:
        """Enable and start the units of a configured machine's roles, and wait for them."""
        if units := units_of((await self._settings()).get("roles", ())):
            failure = "cannot start diegod. Read `journalctl -u 'diegod-*'` on that machine"
            if started := _units(await self.values(failure, "start_units", *units)):
                self._say(f"{self.shell.node_id}: enabled and started {', '.join(started)}")

    async def install_new(self, packages: Sequence[Path]) -> None:
        """Install diegod with its programs. The package of a cluster's machine is retained."""
        name = self.shell.node_id
        if "architecture" not in self.facts or "has_systemd" not in self.facts:
            raise CliError(f"{name} needs apt and systemd. {_SUPPORTED}", FAILED)
        if "is_installed" in self.facts and (
            self.is_current or "is_newer" in self.facts or any(await self.identity())
        ):
            self._say(f"{name}: diegod {self.version} is installed")
            return
        if "is_newer" in self.facts and "is_configured" in self.facts and not packages:
            message = f"{name} has the data of diegod {self.version}, but this client has"
            raise CliError(f"{message} {__version__}. Upgrade the client first", REFUSED)
        try:
            await self._provide_package(packages)
            self._say(f"{name}: installing diegod and its programs")
            await self._install("apt cannot install diegod and its programs", "install_new")
        except CliError:
            await self.remove_copy()
            raise
        await self.remove_copy()

    async def set_up(
        self,
        command: Sequence[str],
        context: str = "",
        *,
        stdin: str = "",
        is_packaged: bool = True,
    ) -> bool:
        """Run `diegod init` or `join`, and print its output. False: it has been done before.

        Without the package, the machine's paths are not known, so the command just runs.
        """
        name = self.shell.node_id
        script = (self._script, "set_up", context) if is_packaged else ('exec "$@" 2>&1',)
        with tempfile.TemporaryDirectory(prefix="diegod-") as scratch:
            (given := Path(scratch, "input")).write_text(stdin, "utf-8")
            output = await self.shell.run(*script, *command, stdin=given, as_root=is_packaged)
        if output.status:
            raise CliError(f"{name} failed to {command[1]}", FAILED, output.last_lines)
        if "is_set_up" in _variables(output.stdout):
            return False
        for line in output.last_lines:
            self._say(f"{name}: {line}")
        return True

    async def prepare_upgrade(self, packages: Sequence[Path], cluster: str) -> None:
        """Fail if the installation would. Changes only apt's lists and a cache directory."""
        name = self.shell.node_id
        await self.describe()
        if not self.version:
            message = f"{name} does not use the Debian package. Upgrade it manually"
            raise CliError(f"{message}, and add: --skip {name}", FAILED)
        if "has_command" not in self.facts:
            message = f"diegod was removed from {name}. To install it again, run:"
            raise CliError(f"{message} diegod machine add {self.shell.destination}", FAILED)
        await self.require_identity(cluster)
        if "is_newer" in self.facts:
            message = f"{name} has {self.version}, which is newer than {__version__}"
            raise CliError(f"{message}. This command does not downgrade", REFUSED)
        if packages or not self.is_current:
            version = await self._provide_package(packages)
            if version != __version__:
                raise CliError(
                    f"the package has version {version}, but this client has {__version__}. Upgrade"
                    " the client first, because only the new version can check the cluster",
                    USAGE,
                )
        if not self.is_current:
            failure = f"{__version__} cannot be installed until the problem above is fixed"
            await self.step(failure, "check_upgrade")

    async def install_upgrade(self) -> None:
        failure = "the installation failed. Read `journalctl -u 'diegod-*'` on that machine"
        await self._install(failure, "install_upgrade")

    async def running_units(self) -> dict[str, str]:
        """Return the active units, each with an ID that changes when it restarts."""
        return _units(await self.values("cannot list its units", "running_units"))

    async def prepare_reboot(self, cluster: str) -> None:
        """Fail if this is another machine, or if diegod would not start at boot."""
        await self.require_identity(cluster)
        message = f"{self.shell.node_id} would not start diegod after a reboot"
        if not await self.running_units():
            raise CliError(f"{message}: it has no active unit. Run diegod doctor there", FAILED)
        if units := _units(await self.values("cannot list its units", "disabled_units")):
            raise CliError(f"{message}. Run there: systemctl enable {' '.join(units)}", FAILED)

    async def boot_state(self) -> tuple[str, set[str]]:
        """Return an ID that changes at each boot, and the active units."""
        found = await self.values("cannot list its units", "boot_state")
        return found["boot_id"], set(_units(found))

    async def reboot(self) -> None:
        """Reboot the machine.

        The shutdown may close the connection or kill the command, so verify it with `boot_state`.
        """
        try:
            output = await self.shell.run(self._script, "reboot_machine")
        except CliError as error:
            if "is_rebooting" in _variables("\n".join(error.details)):
                return
            raise
        if 0 < output.status < _SIGNALLED:
            raise CliError(f"{self.shell.node_id}: cannot reboot", FAILED, output.last_lines)

    async def remove_copy(self) -> None:
        """Remove the uploaded copy, after waiting for any installation in progress."""
        if self._has_copy:
            await self.step("cannot remove the copy", "remove_copy")
            self._has_copy = False

    async def _settings(self) -> dict[str, Any]:
        output = await self.step("cannot read its diegod settings as root", "show_settings")
        return {row["key"]: row["value"] for row in setting_rows(output)}

    async def _install(self, failure: str, step: str) -> None:
        for line in re.findall(r"(?m)^plugin_error=(.+)", await self.step(failure, step)):
            self._say(f"warning: {self.shell.node_id}: {one_line(line)}")

    async def _provide_package(self, packages: Sequence[Path]) -> str:
        """Copy or build the package, and return its version."""
        name, self._has_copy = self.shell.node_id, True
        output = await self.shell.run(self._script, "update_lists")
        python = ".".join(re.findall(r"\d+", _variables(output.stdout).get("python", ""))[:2])
        if output.status or not python:
            raise CliError(f"{name}: cannot update apt's lists as root", FAILED, output.last_lines)
        if tuple(map(int, python.split("."))) < _PYTHON_MIN:
            raise CliError(f"{name} has Python {python}, which is too old. {_SUPPORTED}", FAILED)
        if packages:
            return await self._copy(packages, python)
        self._say(f"{name}: building diegod {__version__} for Python {python}")
        with tempfile.TemporaryDirectory(prefix="diegod-") as scratch:
            pack_source(archive := Path(scratch, "source.tar.gz"))
            failure = "cannot build the package. It needs apt's mirror and a Python package index"
            await self.step(failure, "build_package", stdin=archive)
        return __version__

    async def _copy(self, packages: Sequence[Path], python: str) -> str:
        name, architecture = self.shell.node_id, self.facts["architecture"]
        fix = f"Add diegod_VERSION_py{python}_{architecture}.deb, or specify no package"
        package = package_for(architecture, python, packages)
        if package is None:
            raise CliError(f"{name} has {architecture} and Python {python}. {fix}", USAGE)
        failure = f"cannot store or read {package.name} in /var/cache"
        copied = _variables(await self.step(failure, "receive_package", stdin=package))
        if copied["name"] != "diegod":
            raise CliError(f"{package} is not a diegod package (it is {copied['name']})", USAGE)
        if (needed := _NEEDED_PYTHON.search(copied["depends"])) and needed[1] != python:
            message = f"{package} is for Python {needed[1]}, but {name} has Python {python}"
            raise CliError(f"{message}. {fix}", USAGE)
        return _python_version(copied["version"])


def _variables(output: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in output.splitlines() if "=" in line)


def _units(variables: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in variables.items() if name.startswith("diegod-")}


def _python_version(debian: str) -> str:
    """Convert `0.3.0~dev0` to `0.3.0.dev0`, and `0.3.0~rc1` to `0.3.0rc1`."""
    return debian.replace("~dev", ".dev").replace("~", "")


def _debian_version() -> str:
    return re.sub(r"\.?(dev|a|b|rc)", r"~\1", __version__, count=1)

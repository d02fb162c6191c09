"""Copies the package to one machine, checks it there, and installs it."""

from collections.abc import Sequence
from pathlib import Path

from diegod import __version__
from diegod.cli.remote.settings import SHOW_SETTINGS, setting_rows
from diegod.cli.remote.shell import MachineShell
from diegod.cli.terminal.errors import REFUSED, USAGE, CliError
from diegod.cli.upgrade.packages import package_for

#: The directory has a fixed name, so the next run replaces what a killed run has left. Each script
#: holds the lock, and an installation retains it after the SSH connection is lost.
_PRELUDE = """
dir=/var/cache/diegod-upgrade
package=$dir/diegod.deb
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
exec 9>/run/diegod-upgrade.lock
flock 9
"""
_INSPECT = f"""
dpkg-query --show --showformat='\\nversion=${{Version}}\\nstate=${{db:Status-Status}}\\n' diegod
echo "architecture=$(dpkg --print-architecture)"
diegod {SHOW_SETTINGS}
"""
_COPY = """
rm -rf "$dir"
mkdir -m 755 "$dir"
cat >"$package"
chmod 644 "$package"
dpkg-deb --show --showformat='\\nname=${Package}\\nversion=${Version}\\n' "$package"
if dpkg --compare-versions "$(dpkg-deb --field "$package" Version)" lt "$1"; then echo older=1; fi
"""
_CHECK = """
apt-get install --simulate -qq --no-remove "$package"
trap 'rm -rf "$dir/new"' EXIT
dpkg-deb --extract "$package" "$dir/new"
cd "$dir"/new/opt/diegod/lib/python3*/site-packages
ls -d /opt/diegod/lib/python3*/site-packages >installed-before.pth
"$dir/new/opt/diegod/bin/python3" -I -m diegod upgrade check --machine-only
"""
#: dpkg runs in its own session and writes to a file, so that Ctrl-C or a lost connection cannot
#: leave the package half installed.
_INSTALL = """
setsid --fork --wait apt-get install -q -y --no-remove -o DPkg::Lock::Timeout=300 \\
    -o Dpkg::Use-Pty=0 "$package" >"$dir/log" 2>&1 || { cat "$dir/log"; exit 1; }
"""
_UNITS = """
echo
for unit in diegod-control diegod-cell diegod-router; do
    if systemctl is-active --quiet $unit; then
        echo "$unit=$(systemctl show --value --property InvocationID $unit)"
    fi
done
"""


class MachineInstaller:
    def __init__(self, shell: MachineShell) -> None:
        self.shell = shell
        self.version = ""  # the version that is installed before the upgrade
        self.is_current = False
        self._has_copy = False

    async def prepare(self, packages: Sequence[Path], cluster: str) -> None:
        """Raise CliError if the installation would fail. Changes only a cache directory."""
        name = self.shell.node_id
        output = await self.shell.require(
            "cannot read its diegod package and settings as root. If it does not use the Debian "
            f"package, upgrade it manually and add: --skip {name}",
            _PRELUDE + _INSPECT,
        )
        self._require_identity(output, cluster)
        installed = _variables(output)
        self.version = _python_version(installed["version"])
        self.is_current = self.version == __version__ and installed["state"] == "installed"
        package = package_for(installed["architecture"], packages)
        if package is None:
            wanted = f"diegod_VERSION_{installed['architecture']}.deb"
            raise CliError(f"{name} needs a package for its architecture: add {wanted}", USAGE)
        await self._copy(package, installed["version"])
        if not self.is_current:
            failure = f"{__version__} cannot be installed until the problem above is fixed"
            await self.shell.require(failure, _PRELUDE + _CHECK)

    async def install(self) -> None:
        await self.shell.require(
            "the installation failed. Read `journalctl -u 'diegod-*'` on that machine",
            _PRELUDE + _INSTALL,
        )

    async def running_units(self) -> dict[str, str]:
        """Return the active units, each with an ID that changes when it restarts."""
        found = _variables(await self.shell.require("cannot list its units", _UNITS))
        return {unit: run for unit, run in found.items() if unit.startswith("diegod-")}

    async def remove_copy(self) -> None:
        """Waits for an installation that is in progress."""
        if self._has_copy:
            await self.shell.require("cannot remove the copy", _PRELUDE + 'rm -rf "$dir"')
            self._has_copy = False

    def _require_identity(self, output: str, cluster: str) -> None:
        """A private address can belong to another machine in the client's own network."""
        name = self.shell.node_id
        settings = {row["key"]: row["value"] for row in setting_rows(output)}
        found = settings.get("node.id"), settings.get("cluster.name")
        if found != (name, cluster):
            raise CliError(
                f"{self.shell.destination} is {found[0]} of cluster {found[1]}, not {name} of "
                f"{cluster}. Specify the right destination with: --host {name}=USER@HOST",
                REFUSED,
            )

    async def _copy(self, package: Path, installed: str) -> None:
        self._has_copy = True
        failure = f"cannot store or read {package.name} in /var/cache"
        copied = _variables(
            await self.shell.require(failure, _PRELUDE + _COPY, installed, stdin=package)
        )
        version = _python_version(copied["version"])
        if copied["name"] != "diegod":
            raise CliError(f"{package} is not a diegod package (it is {copied['name']})", USAGE)
        if "older" in copied:
            message = f"{self.shell.node_id} has {self.version}, which is newer than {version}"
            raise CliError(f"{message}. This command does not downgrade", REFUSED)
        if version != __version__:
            raise CliError(
                f"{package} has version {version}, but this client has {__version__}. Upgrade "
                "the client first, because only the new version can check the cluster",
                USAGE,
            )


def _variables(output: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in output.splitlines() if "=" in line)


def _python_version(debian: str) -> str:
    """Convert `0.3.0~dev0` to `0.3.0.dev0`, and `0.3.0~rc1` to `0.3.0rc1`."""
    return debian.replace("~dev", ".dev").replace("~", "")

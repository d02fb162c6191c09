"""Calls a machine's plugin store (`node.plugin_store`), and copies plugins to a new machine."""

import base64
import hashlib
import json
import tempfile
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.inventory import machines_of
from diegod.cli.remote.shell import MachineShell
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.terminal.errors import FAILED, NO_ANSWER, CliError
from diegod.models.settings.keys import PLUGIN, SSH
from diegod.views.cluster_health import read_health

if TYPE_CHECKING:
    from diegod.client import Client

#: In its own session, a step finishes after Ctrl-C or a lost connection.
_STORE = """\
if [ ! -e /opt/diegod/lib/python3*/site-packages/diegod-plugins.pth ]; then
    echo "it needs the Debian package of diegod. Install that, or use --skip" >&2
    exit 1
fi
exec setsid --fork --wait /opt/diegod/bin/python3 -I -m diegod.node.plugin_store "$@"
"""


async def call_store(
    shell: MachineShell, *arguments: str, stdin: Path | None = None
) -> dict[str, Any]:
    """Return the result of a step. Raises CliError."""
    output = await shell.run(_STORE, *arguments, stdin=stdin)
    with suppress(ValueError, IndexError):
        if not output.status and isinstance(
            found := json.loads(output.stdout.splitlines()[-1]), dict
        ):
            return found
    *details, reason = output.last_lines or [f"exit status {output.status}"]
    raise CliError(f"{shell.node_id}: {reason}", FAILED, details)


async def stage_installation(machine: MachineInstaller, archive: Path) -> dict[str, Any]:
    await machine.step("apt cannot install pip (python3-pip-whl)", "install_pip")
    return await call_store(machine.shell, "stage-installation", stdin=archive)


async def cluster_plugins(client: "Client") -> dict[str, str]:
    """Return the digest of each plugin that new machines get. Only admins can set these."""
    rows = [row for row in await client.settings.list() if row.key.startswith(PLUGIN)]
    return {row.key.removeprefix(PLUGIN): row.values[0] for row in rows}


async def copy_plugins(
    client: "Client", machine: MachineInstaller, ssh: str, say: Callable[[str], None]
) -> None:
    """Install the cluster's plugins on a machine that has not joined yet."""
    digests, target = await cluster_plugins(client), machine.shell.destination
    if not digests or any(await machine.identity()):
        return
    # Used if the cluster has no stored destination.
    user = target.removeprefix("ssh://").rpartition("@")[0]
    cluster = (await client.version()).cluster_name
    others = [
        SshFlags(user="" if each.ssh else user, ssh=ssh).shell(each, cluster)
        for each in machines_of(await read_health(client)).values()
    ]
    with tempfile.TemporaryDirectory(prefix="diegod-") as scratch:
        archives = {name: Path(scratch, str(number)) for number, name in enumerate(digests)}
        for name, archive in archives.items():
            say(f"{target}: installing the plugin {name}")
            archive.write_bytes(await _download(others, name, digests[name]))
        await _install_all(machine, archives)


async def _download(shells: Iterable[MachineShell], name: str, digest: str) -> bytes:
    """Download a plugin's archive from any machine. The trusted digest comes from the cluster."""
    problems = []
    for shell in shells:
        try:
            reply = await call_store(shell, "source", name, digest)
        except CliError as error:
            fix = f"diegod config set {SSH}{shell.node_id} USER@HOST"
            unreachable = (
                f"cannot connect to {shell.destination}. To use another destination: {fix}"
            )
            problems.append(unreachable if error.status == NO_ANSWER else error.message)
            continue
        with suppress(ValueError):
            content = base64.b64decode(str(reply.get("archive")))
            if hashlib.sha256(content).hexdigest() == digest:
                return content
        problems.append(f"{shell.node_id}: its copy has been modified")
    message = f"no machine has supplied the plugin {name}. Fix that, or install the plugin again"
    raise CliError(f"{message}. {_without(name)}", FAILED, problems)


async def _install_all(machine: MachineInstaller, archives: Mapping[str, Path]) -> None:
    """A plugin can require another, so retry the failed ones while any succeeds."""
    failed: dict[str, Path] = {}
    for name, archive in archives.items():
        try:
            if staged := (await stage_installation(machine, archive)).get("set"):
                await call_store(machine.shell, "activate", staged)
        except CliError as error:
            failed[name] = archive
            if len(failed) == len(archives):
                message = f"cannot install the plugin {name}. {_without(name)}"
                raise CliError(message, error.status, [*error.details, error.message]) from None
    if failed:
        await _install_all(machine, failed)


def _without(name: str) -> str:
    return f"To add machines without it: diegod config unset {PLUGIN}{name}"

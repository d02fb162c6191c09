"""`diegod debug bundle`: writes an archive of diagnostic information."""

import os
import platform
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, BinaryIO

import typer

from diegod.cli.debug.bundle import DebugBundle
from diegod.cli.debug.cluster_files import collect_cluster, collect_dev_logs, collect_version
from diegod.cli.debug.machine_files import collect_machine
from diegod.cli.record.secret_paths import default_directory
from diegod.cli.remote.inventory import ClusterMachine, machines_of
from diegod.cli.remote.shell import MachineShell
from diegod.cli.remote.ssh_flags import SshFlags, local_node
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import EXPECTED, REFUSED, CliError, as_cli_error
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.config.default_file import DEFAULT_FILE
from diegod.models.hints.printable import one_line
from diegod.views.cluster_health import read_health

app = command_group("Collect diagnostic information for a bug report.")


@verb(app, "bundle")
async def bundle(
    session: Session,
    ssh: SshFlags,
    file: Annotated[
        Path | None,
        typer.Argument(
            metavar="[FILE]",
            help="Archive to create (default: diegod-debug-TIME.tar.gz, but never in a source "
            "directory).",
        ),
    ] = None,
    all_machines: Annotated[
        bool, typer.Option("--all-machines", help="Also collect from all machines, over SSH.")
    ] = False,
    hours: Annotated[
        int,
        duration_option(
            "--since", "Period of the journal to collect (default: 24h).", unit="h", least_ms=1
        ),
    ] = 24,
) -> None:
    """Collect status, versions, settings and logs.

    Writes a .tar.gz file with the cluster's status, and the settings and logs of this machine and
    of each --host. It omits keys, secrets, environment variables and container logs. It also works
    while the cluster is down, and lists what it could not collect.

    Examples:
        diegod debug bundle
        diegod debug bundle report.tar.gz --all-machines
    """
    named = ssh.named_machines()
    now = session.clock.wall()
    name = f"diegod-debug-{datetime.fromtimestamp(now, UTC):%Y%m%d-%H%M%S}"
    file = file or default_directory(session.environ) / f"{name}.tar.gz"
    contents = DebugBundle()
    with _new_private_file(file) as target:
        await collect_version(contents, session)
        cluster, known = await _collect_cluster(contents, session)
        machines = (known if all_machines else {}) | named
        saved = session.target.ssh if known else ()
        shells = {each.node_id: ssh.shell(each, cluster, saved) for each in machines.values()}
        for shell in (_local_shell() | shells).values():
            session.say(f"collecting from {shell.node_id}")
            with _recording_failure(contents, shell.node_id):
                await collect_machine(contents, shell, hours)
        contents.write(target, name, now)
    for line in contents.missing:
        session.say(f"not collected: {line}")
    session.say(f"wrote {file}. It contains names and addresses, so review it before you share it")


async def _collect_cluster(
    contents: DebugBundle, session: Session
) -> tuple[str, dict[str, ClusterMachine]]:
    """Return the cluster's name and its machines, as far as they are known."""
    with _recording_failure(contents, "the cluster's status"):
        if context := session.target.context:
            await collect_dev_logs(contents, session, context)
        async with session.client() as client:
            cluster = (await client.version()).cluster_name
            await collect_cluster(contents, session)
            return cluster, machines_of(await read_health(client))
    return "", {}


def _local_shell() -> dict[str, MachineShell]:
    if not DEFAULT_FILE.exists():
        return {}
    _, name = local_node() or ("", platform.node())
    return {name: MachineShell(name)}


@contextmanager
def _recording_failure(contents: DebugBundle, part: str) -> Iterator[None]:
    try:
        yield
    except EXPECTED as error:
        failure = as_cli_error(error)
        cause = f" ({failure.details[-1]})" if failure.details else ""
        contents.missing.append(one_line(f"{part}: {failure.message}{cause}"))


@contextmanager
def _new_private_file(file: Path) -> Iterator[BinaryIO]:
    """Create the file before the slow part, and remove it if that part fails."""
    try:
        target = open(file, "xb", opener=lambda path, flags: os.open(path, flags, 0o600))  # noqa: SIM115
    except FileExistsError:
        raise CliError(f"{file} already exists. Specify another file", REFUSED) from None
    try:
        with target:
            yield target
    except BaseException:
        file.unlink()
        raise

"""`diegod dev`: runs a local development cluster, and kills, pauses or starts its components."""

import asyncio
import os
import sys
from pathlib import Path
from typing import Annotated, Any

import typer

from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.render import TextTable
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import bare_group, verb

_ABOUT = """Run a local development cluster.

Without a subcommand, this starts the cluster and sets it as the current context. Each component
(BBS member, brain or cell) is a separate process that listens only on loopback.

Examples:
    # Run in the foreground until Ctrl-C
    diegod dev
    # Run a larger cluster in the background, then stop it
    diegod dev --members 3 --cells 4 --detach
    diegod dev stop
"""

app = bare_group(_ABOUT)

NameOption = Annotated[str, typer.Option("--name", help="Name of the dev cluster.")]
ClusterArgument = Annotated[
    str, typer.Argument(metavar="[NAME]", help="Name of the dev cluster (same as --name).")
]
PartArgument = Annotated[
    str,
    typer.Argument(
        metavar="COMPONENT", help="Component name from diegod dev ls, such as bbs-1 or cell-2."
    ),
]
DataOption = Annotated[
    Path | None,
    typer.Option("--data", help="Data directory (default: ~/.local/state/diegod/NAME)."),
]


def data_directory(name: str, data: Path | None) -> Path:
    from diegod.config.rules import cluster_name

    try:
        cluster_name(name)  # a directory name: "" or ".." would cover all clusters
    except ValueError as error:
        raise CliError(f"--name: {error}", USAGE) from None
    from diegod.dev import locate

    return locate.default_directory(name) if data is None else data.absolute()


def _named(cluster: str, name: str) -> str:
    """Return the cluster name from the argument or from --name. Reject a conflict."""
    if cluster and name not in (cluster, "dev"):
        raise CliError(
            f"conflicting cluster names: {cluster} and --name {name}. Specify only one", USAGE
        )
    return cluster or name


def _flags(name: str, data: Path | None) -> str:
    """Return the flags that select this cluster in a suggested command."""

    from diegod.dev import locate

    return locate.flags(name, data_directory(name, data))


@app.callback()
def dev(
    context: typer.Context,
    name: NameOption = "dev",
    data: DataOption = None,
    members: Annotated[
        int | None, typer.Option("--members", help="Number of BBS members: 1, 3 or 5 (default: 1).")
    ] = None,
    cells: Annotated[
        int | None,
        typer.Option(
            "--cells",
            min=1,
            max=16,
            help="Number of cells (default: 2). An existing cluster can only gain cells.",
        ),
    ] = None,
    backend: Annotated[
        str | None,
        typer.Option(
            "--backend",
            help="Container backend, such as runc, docker or exec, or several, such as "
            "runc,gvisor (default: auto, which is runc if this host supports it, otherwise exec).",
        ),
    ] = None,
    fresh: Annotated[
        bool,
        typer.Option("--fresh", help="Delete the cluster's containers and data before starting."),
    ] = False,
    detach: Annotated[
        bool, typer.Option("--detach", help="Run the cluster in the background.")
    ] = False,
) -> None:
    """Start a dev cluster, unless a subcommand was given."""
    if context.invoked_subcommand is not None:
        return
    if members not in (None, 1, 3, 5):
        raise typer.BadParameter(f"--members must be 1, 3 or 5, not {members}")
    from diegod.dev.foreground import DevOptions
    from diegod.raftbbs.store.environment import require_lmdb

    require_lmdb()
    options = DevOptions(name, data_directory(name, data), members, cells, backend, fresh)
    raise typer.Exit(_in_background(options) if detach else _in_foreground(options))


def _in_foreground(options: Any) -> int:
    from diegod.dev import foreground
    from diegod.process.statuses import PERMANENT_FAILURE, StartError
    from diegod.telemetry import logs
    from diegod.world import RandomIds, SystemClock

    logs.configure("console", "error")
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
    try:
        return asyncio.run(foreground.run(options, SystemClock(), RandomIds(), _say))
    except StartError as error:
        status = (
            FAILED if error.status == PERMANENT_FAILURE else error.status
        )  # no service manager here
        raise CliError(error.message, status) from None


def _in_background(options: Any) -> int:
    """Run the same command in a new session, and return when the cluster is ready."""
    import subprocess

    from diegod.dev.layout import BACKGROUND_LOG

    options.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    log = options.directory / BACKGROUND_LOG
    flags = ["--name", options.name, "--data", str(options.directory)]
    for flag in ("members", "cells", "backend"):
        if (value := getattr(options, flag)) is not None:
            flags += [f"--{flag}", str(value)]
    flags += ["--fresh"] if options.fresh else []
    with log.open("wb") as out:
        process = subprocess.Popen(
            [sys.executable, "-m", "diegod", "dev", *flags],
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=out,
            start_new_session=True,
        )
    named = _flags(options.name, options.directory)
    while True:
        written = log.read_text(errors="replace")
        if "Ctrl-C stops" in written:
            told = written.replace("Ctrl-C stops", f"`diegod dev stop{named}` stops")
            print(told.replace("In another terminal:", "Next:"), end="")
            return 0
        try:
            process.wait(0.1)
            break
        except subprocess.TimeoutExpired:
            continue
    lines = log.read_text(errors="replace").strip().splitlines()
    raise CliError(
        (lines or ["the dev cluster exited without any output"])[-1].removeprefix("diegod: "),
        FAILED,
    )


def _say(line: str) -> None:
    print(line, flush=True)


async def _ask(name: str, data: Path | None, request: dict[str, Any]) -> dict[str, Any]:
    from diegod.dev import control

    path = data_directory(name, data) / "run" / "control"
    try:
        reply = await control.ask(path, request)
    except control.NotRunningError as error:
        raise CliError(f"{error}. Start one with: diegod dev{_flags(name, data)}", FAILED) from None
    if "error" in reply:
        raise CliError(reply["error"], FAILED)
    return reply


@verb(app, "ls", aliases=["list"])
async def ls(
    session: Session,
    cluster: ClusterArgument = "",
    name: NameOption = "dev",
    data: DataOption = None,
) -> None:
    """List the components of a dev cluster."""
    name = _named(cluster, name)
    parts = (await _ask(name, data, {"verb": "ls"}))["parts"]
    if session.output is Output.JSON:
        import json

        for part in parts:
            print(json.dumps(part))
        return
    rows = [
        [part["part"], str(part["pid"] or "-"), _state(part), str(part["restarts"])]
        for part in parts
    ]
    TextTable(["COMPONENT", "PID", "STATE", "RESTARTS"], rows).print(colored=session.colored)


def _state(part: dict[str, Any]) -> str:
    if part["ready"]:
        return "ready"
    if part["held"]:
        return "killed"
    return f"exited, see: diegod dev logs {part['part']}" if part.get("ended") else "starting"


@verb(app, "kill")
async def kill(
    session: Session,
    part: Annotated[
        str,
        typer.Argument(
            metavar="COMPONENT",
            help="Component name, such as bbs-1, brain-1 or cell-2, or leader for the BBS leader.",
        ),
    ],
    machine: Annotated[
        bool, typer.Option("--machine", help="For a cell, also kill its containers.")
    ] = False,
    name: NameOption = "dev",
    data: DataOption = None,
) -> None:
    """Kill a component with SIGKILL to simulate a failure.

    With --machine, a cell is killed together with all its containers, as in a power failure.
    """
    reply = await _ask(name, data, {"verb": "kill", "part": part, "machine": machine})
    what = "and its containers " if machine else ""
    next_command = f"diegod dev start {reply['part']}{_flags(name, data)}"
    session.say(f"{reply['part']} (pid {reply['pid']}) {what}killed. To restart it: {next_command}")


@verb(app, "start")
async def start(
    session: Session, part: PartArgument, name: NameOption = "dev", data: DataOption = None
) -> None:
    """Start a killed component, or resume a paused one."""
    reply = await _ask(name, data, {"verb": "start", "part": part})
    session.say(f"{reply['part']} is ready (pid {reply['pid']})")


@verb(app, "pause")
async def pause(
    session: Session, part: PartArgument, name: NameOption = "dev", data: DataOption = None
) -> None:
    """Pause a component with SIGSTOP.

    Resume it with diegod dev start.
    """
    reply = await _ask(name, data, {"verb": "pause", "part": part})
    next_command = f"diegod dev start {reply['part']}{_flags(name, data)}"
    session.say(f"{reply['part']} (pid {reply['pid']}) paused. To resume it: {next_command}")


@verb(app, "stop")
async def stop(
    session: Session,
    cluster: ClusterArgument = "",
    name: NameOption = "dev",
    data: DataOption = None,
) -> None:
    """Stop a dev cluster and remove its containers.

    Its data is retained for the next start.
    """
    from diegod.dev.removal import wait_stopped

    name = _named(cluster, name)
    await _ask(name, data, {"verb": "stop"})
    await wait_stopped(data_directory(name, data))
    again = f"diegod dev{_flags(name, data)}"
    session.say(f'dev cluster "{name}" has stopped. To start it again: {again}')


@verb(app, "rm")
async def rm(
    session: Session,
    cluster: ClusterArgument = "",
    name: NameOption = "dev",
    data: DataOption = None,
) -> None:
    """Delete a stopped dev cluster's data and context."""
    from diegod.dev.removal import remove
    from diegod.process.statuses import StartError

    name = _named(cluster, name)
    try:
        await remove(name, data_directory(name, data))
    except StartError as error:
        raise CliError(error.message, error.status) from None
    session.say(f'dev cluster "{name}" removed')


@verb(app, "logs")
async def logs(
    session: Session, part: PartArgument, name: NameOption = "dev", data: DataOption = None
) -> None:
    """Print a component's log."""
    path = data_directory(name, data) / "parts" / part / "log"
    if not path.exists():
        raise CliError(f'no log found for component "{part}" ({path} does not exist)', FAILED)
    sys.stdout.buffer.write(path.read_bytes())

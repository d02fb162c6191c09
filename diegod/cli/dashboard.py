"""`diegod dashboard`: serves the page on loopback until Ctrl-C, and opens it in a browser."""

import asyncio
import os
import sys
import webbrowser
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.load import load_settings
from diegod.dashboard.auth import Admission
from diegod.dashboard.board import Board
from diegod.dashboard.following import ClusterFollower
from diegod.models.network.host_port import join_host_port, split_host_port
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.dashboard.server import DashboardServer

app = single()

_HOST = "127.0.0.1"
#: Without any of these a browser would be one of text, in the terminal that we print to.
_SCREENS = ("DISPLAY", "WAYLAND_DISPLAY")


@verb(app, "dashboard")
async def dashboard(
    session: Session,
    port: Annotated[
        int | None,
        typer.Option(
            "--port",
            metavar="PORT",
            min=1,
            max=65535,
            help="Local port to listen on (default: a free port).",
        ),
    ] = None,
    print_url: Annotated[
        bool, typer.Option("--print-url", help="Print the URL without opening a browser.")
    ] = False,
) -> None:
    """Open a live web dashboard for monitoring the cluster.

    Shows cells, services, Compose projects, routes, certificates, volumes, backups, tasks,
    schedules and alarms, with live CPU, memory and request charts. The dashboard is reachable only
    from this machine and is read-only: for each action it shows the command to run.

    Each link works once. Press Enter for a new link, and Ctrl-C to exit.

    Examples:
        diegod dashboard
        # Use a fixed port for an SSH tunnel, and only print the link
        diegod dashboard --port 8900 --print-url
    """
    from diegod.dashboard.server import DashboardServer  # takes a moment to import
    from diegod.dashboard.views import PageViews

    host, port = (_HOST, port) if port else _listen(session.environ)
    admission, board = Admission(RandomIds()), Board()
    async with session.client() as client:
        follower = ClusterFollower(client, board, session.clock, session.context)
        views = PageViews(client, board, session.clock, session.context, client.connection.user)
        server = DashboardServer(client, board, admission, session.clock, session.context, views)
        async with follower.following() as end, _served(server, host, port) as place:

            def link() -> str:
                return f"http://{place}/?token={admission.new_token()}"

            _show(session, link(), is_opened=not print_url and _has_screen(session.environ))
            _on_enter(lambda: print(link(), flush=True))
            await end


@asynccontextmanager
async def _served(server: "DashboardServer", host: str, port: int) -> AsyncIterator[str]:
    """HOST:PORT, as a URL has it."""
    try:
        runner, port = await server.start(host, port)
    except OSError as error:
        why = os.strerror(error.errno).lower() if error.errno else str(error)
        address = join_host_port(host, port)
        what = f"cannot listen on {address} ({why}). Choose another port with --port N"
        raise CliError(what, FAILED) from None
    try:
        yield join_host_port(host, port)
    finally:
        await runner.cleanup()


def _listen(environ: Mapping[str, str]) -> tuple[str, int]:
    """As the settings of this machine say, if it has any: a client needs none."""
    named = environ.get("DIEGOD_CONFIG")
    if named or os.access(DEFAULT_FILE, os.R_OK):
        settings = load_settings(Path(named) if named else None, environ).settings
        if settings.dashboard.listen:
            return split_host_port(settings.dashboard.listen)
    return _HOST, 0


def _has_screen(environ: Mapping[str, str]) -> bool:
    return sys.platform != "linux" or any(environ.get(name) for name in _SCREENS)


def _show(session: Session, link: str, *, is_opened: bool) -> None:
    """Print the link alone on stdout, so that a script can read it."""
    session.say(
        "Open the dashboard with this one-time link. Press Enter for a new link, or Ctrl-C to exit."
    )
    print(link, flush=True)
    if is_opened:
        with suppress(webbrowser.Error):
            webbrowser.open(link)


def _on_enter(then: Callable[[], None]) -> None:
    """Where a person sits at a terminal."""
    if not (sys.stdin.isatty() and sys.stdout.isatty() and hasattr(os, "tcgetpgrp")):
        return
    loop, keyboard = asyncio.get_running_loop(), sys.stdin.fileno()

    def typed() -> None:
        if os.tcgetpgrp(keyboard) == os.getpgrp() and os.read(keyboard, 1024):
            then()
        else:
            loop.remove_reader(keyboard)  # in the background now, or there is no more

    loop.add_reader(keyboard, typed)

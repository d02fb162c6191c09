"""`diegod version`: prints the versions of the client and the server."""

import asyncio
from typing import Any

from diegod import __version__
from diegod.cli.terminal.errors import EXPECTED, CliError
from diegod.cli.terminal.render import print_fields, print_row
from diegod.cli.terminal.session import Output, Session, open_client
from diegod.cli.terminal.verbs import single, verb
from diegod.config.errors import ContextError
from diegod.contracts import INTERFACE_VERSION
from diegod.raftbbs.store.envelope import FORMAT
from diegod.specs.json_form import json_form
from diegod.views.tables import RecordView

app = single()

API_VERSION = "v1"
_SERVER_S = 2.0


@verb(app, "version")
async def version(session: Session) -> None:
    """Show the client and server versions.

    The server version is shown only if the cluster responds.
    """
    form: dict[str, Any] = {
        "client": __version__,
        "api": f"diegod.{API_VERSION}",
        "plugin_interface": INTERFACE_VERSION,
        "store_format": FORMAT,
        "server": await _server(session),
    }
    if session.output in (Output.TABLE, Output.WIDE):
        server = form["server"]
        print_fields(
            [
                ("diegod", __version__),
                ("API", form["api"]),
                ("plugin interface", str(INTERFACE_VERSION)),
                ("store format", str(FORMAT)),
                ("server", f"{server['version']} ({server['cluster_name']})" if server else "none"),
            ]
        )
    else:
        view: RecordView[dict[str, Any]] = RecordView(
            [], lambda row: row["client"], lambda row: row
        )
        print_row(session, view, form)


async def _server(session: Session) -> dict[str, Any] | None:
    """Return the cluster's version, or None if it does not respond quickly."""
    try:
        client = open_client(session.target, _SERVER_S)
    except (ContextError, CliError):
        return None
    try:
        async with client:
            if tunnel := client.connection.tunnel:
                await tunnel.address()
            async with asyncio.timeout(_SERVER_S):
                return json_form(await client.version())
    except (*EXPECTED, TimeoutError):
        return None

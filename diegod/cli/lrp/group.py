"""The `diegod lrp` group, and the arguments and lookups that its subcommands share.

The subcommands are in `apply.py` (definitions), `queries.py`, `rollout.py` (versions) and
`end.py` (rm).
"""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group
from diegod.deploy.waiting.addresses import report_urls
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.v1.record_pb2 import DesiredLrp
from diegod.views.records import lrp_view

if TYPE_CHECKING:
    from diegod.client import Client

ABOUT = """Run, scale, update and roll back services (LRPs).

An LRP (long-running process) is a replicated service: diegod keeps the requested number of
instances running. `diegod service` is an alias of `diegod lrp`.

`scale` changes the number of instances, and `update` changes the fields that you pass as flags.
To replace the whole definition from a file, use `diegod apply`. For logs, use `diegod logs`.
"""

app = command_group(ABOUT)

#: For read-only commands, which accept a prefix.
RefArgument = Annotated[
    str, typer.Argument(metavar="NAME", help="LRP name, or a unique prefix of it.")
]
NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Name of the LRP (service).")]
DetachOption = Annotated[
    bool, typer.Option("--detach", help="Do not wait until the instances are running.")
]
DetachStopOption = Annotated[
    bool, typer.Option("--detach", help="Do not wait until the instances have stopped.")
]


def print_changed(session: Session, lrps: list[DesiredLrp]) -> None:
    """Print the records for machine-readable formats. Table output has only messages."""
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, lrp_view(0), lrps)


async def wait_and_print(
    session: Session, client: "Client", stored: list[DesiredLrp], *, detach: bool
) -> None:
    if not detach:
        await wait_for_workloads(session, client, stored)
        await report_urls(session, client, stored)
    print_changed(session, stored)

"""`diegod image pull`: makes cells pull an image before a container needs it."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.image.cached import CellOption
from diegod.cli.image.group import app
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.images.pulling import pull_on_cells
from diegod.models.definitions.image_reference import from_flag
from diegod.specs.json_form import json_form
from diegod.v1.image_pb2 import PullImageReply
from diegod.views.tables import RecordView

if TYPE_CHECKING:
    pass

_VIEW: RecordView[PullImageReply] = RecordView(
    columns=[], name=lambda reply: reply.cell_id, form=json_form
)


@verb(app, "pull")
async def pull(
    session: Session,
    image: Annotated[str, typer.Argument(metavar="IMAGE", help="Image name, such as nginx:1.27.")],
    cell: CellOption = "",
    domain: Annotated[
        str,
        typer.Option("--domain", "-d", metavar="NAME", help="Use this domain's imported images."),
    ] = "",
) -> None:
    """Pull an image onto cells in advance.

    All cells pull in parallel. Press Ctrl-C to cancel.
    """
    async with session.client() as client:
        ended = await pull_on_cells(session, client, from_flag(image), cell=cell, domain=domain)
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, _VIEW, sorted(ended, key=lambda reply: reply.cell_id))
    failed = sum(bool(reply.error) for reply in ended)
    if failed:
        raise CliError(f"the pull failed on {failed} of {len(ended)} cells", FAILED)

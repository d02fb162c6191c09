"""`diegod apply FILE...`: stores documents of any kind, in the order of their dependencies."""

from typing import TYPE_CHECKING

from diegod.cli.definition.files import SpecFilesArgument
from diegod.cli.lrp.group import DetachOption, print_changed
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.documents.apply import apply_documents
from diegod.deploy.documents.files import read_documents

if TYPE_CHECKING:
    pass

app = single()


@verb(app, "apply")
async def apply(
    session: Session,
    file: SpecFilesArgument,
    detach: DetachOption = False,
) -> None:
    """Create or update resources from spec files.

    Stores tasks, LRPs, task schedules, volumes, databases and domains, dependencies first, then
    waits until the LRPs are running and the tasks that they depend on have completed. Nothing is
    stored if any document is invalid or would be rejected in the cluster's current state.

    Examples:
        # Preview the changes, then apply them
        diegod plan shop.yaml
        diegod apply shop.yaml

        # Apply several files without waiting
        diegod apply db.yaml web.yaml --detach
    """
    lrps = await apply_documents(session, read_documents(file), wait=not detach)
    print_changed(session, lrps)

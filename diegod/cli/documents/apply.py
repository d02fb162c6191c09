"""`diegod apply FILE...`: stores documents of any kind, in the order of their dependencies."""

from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.cli.definition.files import SpecFilesArgument, read_documents
from diegod.cli.definition.grant_check import require_grants
from diegod.cli.definition.plans import refuse
from diegod.cli.documents.job_records import record_jobs, without_succeeded
from diegod.cli.documents.kinds import apply_one, ordered, plans_of, refused
from diegod.cli.documents.volume_documents import volume_obstacles
from diegod.cli.documents.volume_placement import place_volumes_together
from diegod.cli.lrp.group import DetachOption
from diegod.cli.lrp.job_wait import jobs_of
from diegod.cli.lrp.store import report_progress, watched
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.models.errors import DomainError, Reason
from diegod.specs.apply_order import Document, ref_of
from diegod.v1.definition_pb2 import VolumeDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

app = single()

#: What another definition, or another attempt, would cure; a lost connection is told as such.
_OF_THE_DOCUMENT = (
    Reason.INVALID_REQUEST,
    Reason.RESOURCE_EXISTS,
    Reason.RESOURCE_CONFLICT,
    Reason.INVALID_STATE_TRANSITION,
    Reason.PERMISSION_DENIED,
)


@verb(app, "apply")
async def apply(
    session: Session,
    file: SpecFilesArgument,
    detach: DetachOption = False,
) -> None:
    """Create or update resources from spec files.

    Stores tasks, LRPs, task schedules, volumes and domains, dependencies first, then waits until
    the LRPs are running and the tasks that they depend on have completed. Nothing is stored if any
    document is invalid or would be rejected in the cluster's current state.

    Examples:
        # Preview the changes, then apply them
        diegod plan shop.yaml
        diegod apply shop.yaml

        # Apply several files without waiting
        diegod apply db.yaml web.yaml --detach
    """
    documents = ordered(read_documents(file))
    async with session.client() as client:
        documents = await without_succeeded(session, client, documents)
        refuse(
            await plans_of(session, client, documents), await volume_obstacles(client, documents)
        )
        await require_grants(client, documents)
        await record_jobs(client, documents, "diegod apply")
        lrps = await stored(session, client, documents)
        jobs = [each for each in jobs_of(documents) if each.must_complete]
        await watched(session, client, lrps, detach=detach, jobs=jobs)


async def stored(
    session: Session,
    client: "Client",
    documents: list[Document],
    cause: str = "diegod apply",
    *,
    quiet: bool = False,
) -> list[DesiredLrp]:
    """Store the documents in order, and return the LRPs. `quiet`: report only a failure."""
    reporting = replace(session, quiet=True) if quiet else session
    lrps, client = [], session.patient(client)
    ends = (n for n, each in enumerate(documents, 1) if isinstance(each, VolumeDefinition))
    after_volumes = max(ends, default=0)
    for number, document in enumerate(documents):
        if number == after_volumes:
            await place_volumes_together(client, documents, cause)
        try:
            lrp = await apply_one(reporting, client, document, cause)
        except DomainError as error:
            if error.reason in _OF_THE_DOCUMENT:
                raise refused(error, document, number, len(documents)) from error
            report_progress(session, " ".join(ref_of(document)), number, len(documents))
            raise
        if lrp is not None:
            lrps.append(lrp)
    return lrps

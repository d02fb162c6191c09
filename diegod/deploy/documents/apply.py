"""Applies documents of any kind: checks all of them, stores them in order, and waits."""

from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.cli.terminal.session import Session
from diegod.deploy.documents.kinds import apply_one, refused
from diegod.deploy.documents.lrps import report_progress
from diegod.deploy.documents.volume_placement import place_volumes_together
from diegod.models.errors import DomainError, Reason
from diegod.specs.apply_order import Document, ref_of
from diegod.v1.definition_pb2 import VolumeDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

#: What another definition, or another attempt, would cure; a lost connection is told as such.
_OF_THE_DOCUMENT = (
    Reason.INVALID_REQUEST,
    Reason.RESOURCE_EXISTS,
    Reason.RESOURCE_CONFLICT,
    Reason.INVALID_STATE_TRANSITION,
    Reason.PERMISSION_DENIED,
)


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

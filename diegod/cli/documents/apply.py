"""`diegod apply FILE...`: stores documents of any kind, in the order of their dependencies."""

from typing import TYPE_CHECKING

from diegod.cli.definition.files import SpecFilesArgument
from diegod.cli.lrp.group import DetachOption
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.documents.apply import stored
from diegod.deploy.documents.files import read_documents
from diegod.deploy.documents.job_records import record_jobs, without_succeeded
from diegod.deploy.documents.kinds import ordered, plans_of, refuse
from diegod.deploy.documents.lrps import watched
from diegod.deploy.documents.volumes import volume_obstacles
from diegod.deploy.waiting.jobs import jobs_of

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

"""Finds the containers that have the logs of an app or of a group of LRPs."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.errors import DeployError
from diegod.deploy.logs.previous import earlier_of
from diegod.deploy.lookup.workloads import or_none
from diegod.models.errors import Reason
from diegod.v1.record_pb2 import ActualLrp, App, DesiredLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client

Labelled = list[tuple[str, ActualLrp]]
#: Each index costs a request. For the others, there is `diegod logs --previous`.
_PREVIOUS_INDEXES_MAX = 20


async def last_task(client: "Client", row: App, *, build: bool) -> Task:
    """Return the app's last build, or its last release command. Raises DeployError."""
    guid = row.staging_task_guid if build else row.release_task_guid
    what = "build" if build else "release command"
    why = f"app {row.name} has not run a {what} in the cluster"
    if guid:
        if task := await or_none(client.tasks.get(guid, in_domain=row.domain)):
            return task
        why = f"the last {what} of app {row.name} is no longer retained"
    raise DeployError(Reason.RESOURCE_NOT_FOUND, why)


async def logged_instances(
    client: "Client",
    lrps: Sequence[DesiredLrp],
    label_of: Callable[[DesiredLrp], str],
    *,
    depth: int | None = 1,
    indexes: Sequence[int] = (),
) -> tuple[Labelled, Labelled]:
    """Return the instances that have a log, and those that they replaced.

    `depth`: how many replaced instances of each index. None: all that its story has.
    `indexes`: those whose replaced instances are returned. Empty: the first of the desired ones.
    """
    current, previous = [], []
    for lrp in lrps:
        rows, name = await client.lrps.instances(process_guid=lrp.process_guid), label_of(lrp)
        current += [(f"{name}/{row.index}", row) for row in rows if row.cell_id or row.last_cell_id]
        known = {row.instance_guid for row in rows}
        for index in indexes or range(min(max(lrp.instances, 1), _PREVIOUS_INDEXES_MAX)):
            story = await or_none(client.stories.of_instance(lrp.process_guid, index)) or []
            for row in [e for e in earlier_of(story) if e.instance_guid not in known][:depth]:
                row.process_guid, row.index = lrp.process_guid, index
                previous.append((f"{name}/{index} (previous)", row))
    return current, previous

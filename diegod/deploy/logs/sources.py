"""Describes whose logs are read, and how their lines are labelled: an LRP, an app or tasks."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.deploy.logs.scopes import AppScope, LogScope, LrpScope
from diegod.deploy.lookup.apps import process_type
from diegod.deploy.lookup.workloads import or_none
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.v1.app_pb2 import GetAppReply
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import App, Task
from diegod.v1.stream_pb2 import LogOwner

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class WorkloadLogs:
    domain: str = ""  # empty: it has only tasks
    lrps: Sequence[GetLrpReply] = ()
    scopes: Sequence[LogScope] = ()
    #: Returns "" for an LRP that does not belong to the source.
    label_of: Callable[[LogOwner], str] = lambda owner: f"{owner.process_guid}/{owner.index}"
    tasks: Sequence[tuple[str, Task]] = ()
    index: int | None = None  # None: all instances
    lrp_name: str = ""  # this and `app` limit what the cells list
    app: str = ""


def lrp_source(found: GetLrpReply, index: int | None = None) -> WorkloadLogs:
    lrp = found.desired_lrp
    scopes = [LrpScope(lrp.process_guid, index)]
    return WorkloadLogs(lrp.domain, [found], scopes, index=index, lrp_name=name_of(lrp))


async def app_source(client: "Client", found: GetAppReply, process: str = "") -> WorkloadLogs:
    """Return an app's log source. `process` selects one type, which a release may have removed."""

    def label_of(owner: LogOwner) -> str:
        kind = process_type(owner)
        return f"{kind}/{owner.index}" if process in ("", kind) else ""

    app, lrps = found.app, []
    for lrp in found.lrps:
        if process in ("", process_type(lrp)):
            rows = await client.lrps.instances(process_guid=lrp.process_guid)
            lrps.append(GetLrpReply(desired_lrp=lrp, instances=rows))
    scopes = [AppScope(app.name, app.domain, process)]
    return WorkloadLogs(app.domain, lrps, scopes, label_of, app=app.name)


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

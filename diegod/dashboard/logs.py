"""Follows or searches the logs of a page: an app, a build, a project, an LRP or a task."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from diegod.dashboard.log_lines import LineBuffer, LineWriter
from diegod.dashboard.page_caller import PageCaller
from diegod.deploy.compose.deployed import deployed_project, service_of
from diegod.deploy.logs.containers import last_task, logged_instances
from diegod.deploy.logs.follower import LogFollower
from diegod.deploy.logs.scopes import AppScope, LogScope, LrpScope
from diegod.deploy.lookup.apps import process_type
from diegod.deploy.lookup.refs import split_instance
from diegod.models import limits
from diegod.models.errors import DomainError, Reason
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

KINDS = ("app", "build", "release", "project", "lrp", "task")
_TAIL_LINES = 200
_CONCURRENT_READS_MAX = 8


@dataclass(frozen=True)
class _Source:
    lrps: Sequence[DesiredLrp] = ()
    scopes: Sequence[LogScope] = ()
    tasks: Sequence[tuple[str, Task]] = ()
    label_of: Callable[[DesiredLrp], str] = lambda lrp: lrp.process_guid
    index: int | None = None  # None: all instances


async def read_logs(
    client: "Client", clock: Clock, kind: str, ref: str, buffer: LineBuffer
) -> None:
    """Return when the search is complete, or no container can log any more. Raises DomainError."""
    source, is_search = await _source(client, kind, ref), bool(buffer.search)
    depth = None if is_search else 1
    every = range(limits.DASHBOARD_LOG_INDEXES_MAX) if is_search else ()
    indexes = every if source.index is None else [source.index]
    current, previous = await logged_instances(
        client, source.lrps, source.label_of, depth=depth, indexes=indexes
    )
    wanted = [e for e in (*previous, *current) if source.index in (None, e[1].index)]
    if source.index is None and len(current) > limits.DASHBOARD_LOG_INSTANCES_MAX:
        why = f"it has more than {limits.DASHBOARD_LOG_INSTANCES_MAX} instances. Open one of them"
        raise DomainError(Reason.RESOURCE_EXHAUSTED, why)
    caller, tail = PageCaller(client, clock, buffer.note), None if is_search else _TAIL_LINES
    follower = LogFollower(caller, client, partial(LineWriter, buffer), tail)
    if is_search:
        await _read_each(follower, [*wanted, *(each for each in source.tasks if each[1].cell_id)])
        return
    await _read_each(follower, [each for each in wanted if each in previous])
    await follower.follow(source.scopes, source.tasks)


async def _read_each(
    follower: LogFollower, containers: Sequence[tuple[str, ActualLrp | Task]]
) -> None:
    """The buffer orders the lines, so the follower need not store the logs to merge them."""
    for start in range(0, len(containers), _CONCURRENT_READS_MAX):
        batch = containers[start : start + _CONCURRENT_READS_MAX]
        await asyncio.gather(*(follower.read([each]) for each in batch))


async def _source(client: "Client", kind: str, ref: str) -> _Source:
    """Each branch starts with a request that the BBS rejects for a user of another domain."""
    if kind == "task":
        return _Source(tasks=[("", await client.tasks.get(ref))])
    if kind == "lrp":
        guid, index = split_instance(ref)
        lrp = (await client.lrps.get(guid)).desired_lrp
        return _Source([lrp], [LrpScope(guid, index)], index=index)
    if kind == "project":
        project = await deployed_project(client, ref)
        lrps = [each.desired_lrp for each in project.lrps]
        scopes = [_ServiceScope(each.process_guid, service=service_of(each)) for each in lrps]
        return _Source(lrps, scopes, [(service_of(job), job) for job in project.jobs], service_of)
    domain, _, name = ref.partition("/")
    found = await client.apps.get(name, domain=domain)
    if kind == "app":
        return _Source(found.lrps, [AppScope(name, domain)], label_of=process_type)
    return _Source(tasks=[("", await last_task(client, found.app, build=kind == "build"))])


@dataclass
class _ServiceScope(LrpScope):
    """It continues after a stop, and numbers the instances as the other pages do."""

    service: str = ""

    def name_of(self, row: ActualLrp) -> str:
        return f"{self.service}/{row.index}"

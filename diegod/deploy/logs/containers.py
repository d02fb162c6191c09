"""Finds the containers that have the logs of a source, and describes the logs that are missing.

The cells list the logs of a period. The stories of the instances, which have only their last
transitions, are the fallback for a cell that cannot list its logs.
"""

from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.deploy.logs.previous import earlier_of
from diegod.deploy.logs.selection import LogSelection
from diegod.deploy.logs.sources import WorkloadLogs
from diegod.deploy.lookup.workloads import or_none
from diegod.models import limits
from diegod.models.logs.owners import log_owner
from diegod.models.logs.period import ALL_TIME, LogPeriod
from diegod.models.timestamps import nanoseconds
from diegod.status.workload_texts import instances_in_order
from diegod.v1.record_pb2 import ActualLrp, Task
from diegod.v1.stream_pb2 import ListLogsReply, RetainedLog

if TYPE_CHECKING:
    from diegod.client import Client

LoggedContainer = ActualLrp | Task | RetainedLog
Labelled = list[tuple[str, LoggedContainer]]

_NOTICES = {
    ListLogsReply.UNREACHABLE: "is missing or does not respond, so any logs on it are omitted",
    ListLogsReply.EARLIER_RELEASE: (
        "stored logs with an earlier release of diegod, so lines of replaced instances may be "
        "missing"
    ),
}


@dataclass
class FoundLogs:
    source: WorkloadLogs
    current: Labelled = field(default_factory=list)
    replaced: Labelled = field(default_factory=list)
    notices: list[str] = field(default_factory=list)

    @property
    def labels(self) -> set[str]:
        return {label for label, _ in (*self.replaced, *self.current)}


async def find_logs(
    client: "Client", source: WorkloadLogs, selection: LogSelection, *, previous: int = 0
) -> FoundLogs:
    """Return all logs of a search, and otherwise those of the latest instances.

    `previous`: how many replaced instances of each index are among the latest. Unless it is 0, the
    labels of replaced instances are marked.
    """
    found = FoundLogs(source)
    found.current += [each for each in source.tasks if _ran_in(each[1], selection.period)]
    if selection.is_search and source.domain:
        await _search(client, found, selection)
    else:
        found.current += _current_instances(source)
        if previous:
            found.replaced += [each async for each in replaced_instances(client, source, previous)]
    if previous:
        found.replaced = [(f"{label} (previous)", each) for label, each in found.replaced]
    return found


async def replaced_instances(
    client: "Client", source: WorkloadLogs, depth: int | None, period: LogPeriod = ALL_TIME
) -> AsyncIterator[tuple[str, ActualLrp]]:
    """Yield the last `depth` replaced instances in the story of each index. None: all."""
    for each in source.lrps:
        lrp, current = each.desired_lrp, {row.instance_guid for row in each.instances}
        indexes = range(limits.LOG_STORY_INDEXES_MAX) if source.index is None else [source.index]
        for index in indexes:
            is_surplus = source.index is None and index >= max(lrp.instances, 1)
            if is_surplus and depth is not None:
                break
            story = await or_none(client.stories.of_instance(lrp.process_guid, index)) or []
            if is_surplus and not story:
                break
            for row in [e for e in earlier_of(story, period) if e.instance_guid not in current][
                :depth
            ]:
                row.process_guid, row.index = lrp.process_guid, index
                yield source.label_of(log_owner(lrp, index)), row


def _current_instances(source: WorkloadLogs) -> Iterator[tuple[str, ActualLrp]]:
    for lrp in source.lrps:
        for row in instances_in_order([*lrp.instances]):
            if source.index in (None, row.index) and (row.cell_id or row.last_cell_id):
                yield source.label_of(log_owner(lrp.desired_lrp, row.index)), row


def _ran_in(task: Task, period: LogPeriod) -> bool:
    """Whether the task may have logged during the period.

    A cancelled task writes output after it has completed, so only its creation is checked.
    """
    return bool(task.cell_id) and period.overlaps(nanoseconds(task.created_at))


async def _search(client: "Client", found: FoundLogs, selection: LogSelection) -> None:
    source = found.source
    current = [*_current_instances(source)]
    replaced = [each async for each in replaced_instances(client, source, None, selection.period)]
    replies = await client.list_logs(
        source.domain,
        lrp_name=source.lrp_name,
        app=source.app,
        since=selection.since,
        until=selection.until,
    )
    coverage = {reply.cell_id: reply.coverage for reply in replies}
    found.notices += [
        f"cell {cell} {_NOTICES[each]}" for cell, each in coverage.items() if each in _NOTICES
    ]
    logs = [log for reply in replies for log in reply.logs]
    _add_listed(found, logs, {row.instance_guid for _, row in current})
    listed = {log.instance_guid for log in logs}
    for target, rows in ((found.current, current), (found.replaced, replaced)):
        for label, row in rows:
            cell = row.cell_id or row.last_cell_id
            may_be_unlisted = coverage.get(cell) in _NOTICES or row.presence == ActualLrp.SUSPECT
            if cell not in coverage:
                found.notices.append(
                    f"{label}: its logs on cell {cell} are lost: the cell was removed"
                )
            elif may_be_unlisted and row.instance_guid not in listed:
                target.append((label, row))


def _add_listed(found: FoundLogs, logs: Sequence[RetainedLog], current: set[str]) -> None:
    for log in sorted(logs, key=lambda log: nanoseconds(log.first_at)):
        label = found.source.label_of(log.owner)
        if not label or found.source.index not in (None, log.owner.index):
            continue
        if log.deleted:
            found.notices.append(
                f"{label}: cell {log.cell_id} has deleted output up to "
                f"{log.last_at.ToDatetime():%Y-%m-%dT%H:%M:%SZ}. To retain more, "
                "raise cell.kept_output_days or cell.kept_output_mb"
            )
        else:
            (found.current if log.instance_guid in current else found.replaced).append((label, log))

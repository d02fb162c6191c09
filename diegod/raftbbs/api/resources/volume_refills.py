"""Validates a request for a refill, and reports the tasks of refills to their cells."""

import re
from collections.abc import Iterable, Iterator

from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.raftbbs.store.state import StateView
from diegod.v1.record_pb2 import VolumeRefill
from diegod.v1.volume_pb2 import VolumeStatus

_SNAPSHOT_ID = re.compile(r"[0-9a-f]{0,64}")


def refill_problems(refill: VolumeRefill) -> Iterator[Problem]:
    yield from rules.domain("refill.cell_id", refill.cell_id)
    if refill.task_guid:
        yield from rules.guid("refill.task_guid", refill.task_guid)
    if refill.source:
        yield from rules.guid("refill.source", refill.source)
        if not (refill.snapshot_id or refill.task_guid):
            yield Problem("refill.snapshot_id", "is required with a source")
    if not _SNAPSHOT_ID.fullmatch(refill.snapshot_id):
        yield Problem("refill.snapshot_id", "must have at most 64 hexadecimal digits")


def add_refill_tasks(state: StateView, statuses: Iterable[VolumeStatus], cell_id: str) -> None:
    for status in statuses:
        for refill in (folder.refill for folder in status.volume.folders):
            is_wanted = refill.task_guid and refill.cell_id == cell_id
            task = state.task(refill.task_guid) if is_wanted else None
            if task is not None and task.domain == status.volume.domain:
                status.refill_tasks.append(task)

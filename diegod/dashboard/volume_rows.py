"""Builds the rows of the pages for volumes and backups. Pure.

Backups are tasks, so a backup is listed for as long as the cluster retains its task.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from diegod.dashboard.cards import schedule_card, task_outcome
from diegod.models.definitions.volume_locations import LOCAL
from diegod.models.timestamps import seconds
from diegod.specs.volume_backups import folder_of
from diegod.status.replicas import used_mb
from diegod.status.workload_texts import task_result
from diegod.v1.record_pb2 import LocalBackups, Task, TaskSchedule, VolumeFolder
from diegod.v1.volume_pb2 import VolumeStatus

_Row = Mapping[str, Any]
_BACKUPS_LISTED = 20


def backed_up_volume(task: Task) -> str:
    """Return the volume that the task backs up, or "".

    A restore mounts the volume too, but writes to it.
    """
    folder = folder_of(task.needs)
    return folder[0] if folder and not task.needs.volumes[0].written else ""


def volume_row(
    status: VolumeStatus, schedules: Iterable[TaskSchedule], backups: Iterable[Task], now: float
) -> _Row:
    """Return a volume's row, without driver options.

    `schedules` and `backups` are those that match the volume's name.
    """
    volume = status.volume
    created = seconds(volume.created_at)
    # An earlier volume may have had the same name.
    own = [each for each in backups if seconds(each.created_at) >= created]
    runs = [_backup(each) for each in sorted(own, key=lambda each: -seconds(each.created_at))]
    return {
        "name": volume.name,
        "domain": volume.domain,
        "driver": volume.driver or LOCAL,
        "shared": volume.shared,
        "replicated_by": volume.replicated_by,
        "size_mb": volume.size_mb,
        "used_mb": sum(used_mb(status, folder) for folder in volume.folders),
        "cell": volume.cell_id,
        "directories": [
            _directory(folder, status) for folder in sorted(volume.folders, key=lambda f: f.index)
        ],
        "removing": volume.removing,
        "created": created,
        "lrps": list(status.lrps),
        "tasks": list(status.tasks),
        "schedules": [schedule_card(each, now) for each in schedules],
        "backups": runs[:_BACKUPS_LISTED],
        "local_backups": [_local_backups(each) for each in volume.local_backups],
        "offsite_backups": [
            _offsite_backup(each, status)
            for each in volume.folders
            if status.has_offsite_repository
        ],
        **_latest(runs),
    }


def _offsite_backup(folder: VolumeFolder, status: VolumeStatus) -> _Row:
    backup, doubt = folder.backup, ""
    if backup.inconsistency:
        doubt = f"It is not crash-consistent: {backup.inconsistency}"
    elif backup.snapshot_id and folder.index not in status.backed_up_indexes:
        doubt = "It is damaged, in a former repository, or on the BBS leader's disk"
    return {
        "index": folder.index,
        "taken": seconds(backup.taken_at),
        "doubt": doubt,
        "attempted": seconds(backup.attempted_at),
        "problem": backup.problem,
    }


def _local_backups(backups: LocalBackups) -> _Row:
    return {
        "cell": backups.cell_id,
        "count": backups.count,
        "oldest": seconds(backups.oldest_at),
        "newest": seconds(backups.newest_at),
        "size_mb": backups.size_mb,
        "problem": backups.problem,
    }


def _latest(runs: Sequence[_Row]) -> _Row:
    """Summarize the latest backups.

    A successful backup of one directory must not hide the failed backup of another.
    """
    finished = [each for each in runs if each["ended"]]
    last_by_index = {
        each["index"]: each for each in reversed(finished) if each["state"] != "cancelled"
    }
    return {
        "last_success": next((each for each in finished if each["state"] == "succeeded"), None),
        "failure": next((e for e in last_by_index.values() if e["state"] == "failed"), None),
        "is_running": len(finished) < len(runs),
    }


def _directory(folder: VolumeFolder, status: VolumeStatus) -> _Row:
    problem = "lost" if folder.lost else "missing" if folder.cell_id in status.absent_cells else ""
    return {
        "index": folder.index,
        "cell": folder.cell_id,
        "used_mb": used_mb(status, folder),
        "since": seconds(folder.since),
        "problem": problem,
        "moving_to": folder.moving_to,
        "move_problem": folder.move_problem,
    }


def _backup(task: Task) -> _Row:
    return {
        "task": task.task_guid,
        "index": task.needs.volumes[0].index,
        "state": task_outcome(task),
        "created": seconds(task.created_at),
        "ended": seconds(task.completed_at),
        "reason": task_result(task) if task.state == Task.PENDING else task.failure_reason,
        **_size(task.result),
    }


def _size(result: str) -> Mapping[str, int]:
    """Parse a backup's file and byte counts.

    The result file is a container's output, so it may contain anything.
    """
    try:
        found = json.loads(result)
    except (ValueError, RecursionError):
        return {}
    known = found if isinstance(found, dict) else {}
    return {name: known[name] for name in ("files", "bytes") if isinstance(known.get(name), int)}

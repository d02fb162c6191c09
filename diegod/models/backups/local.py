"""Decides when a cell backs up a volume to its own disk, and how much space that may use."""

from collections.abc import Collection, Sequence

from diegod.models.backups.thinning import DAY_S, HOUR_S, WEEK_S, thinned
from diegod.models.backups.volumes import FIRST_BACKUP_S
from diegod.models.cluster.disk_reserves import build_reserve_bytes, warning_bytes
from diegod.models.databases.names import database_of
from diegod.models.timestamps import seconds
from diegod.v1.record_pb2 import Volume, VolumeFolder
from diegod.v1.volume_pb2 import VolumeBackup

#: A backup within these limits is cheap enough for every hour.
HOURLY_BYTES_MAX, HOURLY_ENTRIES_MAX, HOURLY_PAUSE_S_MAX = 512 << 20, 20_000, 0.5
#: How many requested backups of one directory are exempt from thinning.
PINNED_MAX = 50
_MARGIN_BYTES = 256 << 20
_FIRST_OF_DATABASE_S, _RETRY_S = 30.0, 600.0


def first_due_at(volume: Volume, folder: VolumeFolder, agent_started_at: float) -> float:
    """A directory that is older than its agent waits until the cell's workloads have started."""
    if (since := seconds(folder.since)) < agent_started_at:
        return agent_started_at + FIRST_BACKUP_S
    return since + _first_backup_s(volume)


def _first_backup_s(volume: Volume) -> float:
    """Return the age of a directory at its first backup. A database is ready within seconds."""
    return _FIRST_OF_DATABASE_S if database_of(volume) else FIRST_BACKUP_S


def interval_s(size_bytes: int, entries: int, pause_s: float) -> float:
    """Return the time until a directory's next backup, from the cost of its last one."""
    is_small = size_bytes <= HOURLY_BYTES_MAX and entries <= HOURLY_ENTRIES_MAX
    return HOUR_S if is_small and pause_s <= HOURLY_PAUSE_S_MAX else DAY_S


def due_at(volume: Volume, folder: VolumeFolder, now_s: float, usual_s: float) -> float:
    """A new directory gets most of its data early, so its interval is at most its age."""
    age_s = now_s - seconds(folder.since)
    return now_s + min(usual_s, max(_first_backup_s(volume), age_s))


def retry_s(took_s: float) -> float:
    """Return the time until the next attempt, so that failures take at most 1% of the time."""
    return min(max(_RETRY_S, 100 * took_s), DAY_S)


def floor_bytes(min_free_mb: int) -> int:
    """Return the free space below which no local backup stays. It is above every other reserve."""
    return build_reserve_bytes(min_free_mb) + _MARGIN_BYTES


def spare_bytes(total_bytes: int, available_bytes: int, min_free_mb: int) -> int:
    """Return the space for the local backups and the temporary copy of a new one.

    `available_bytes` is the free space without them. They leave so much of it that no database
    warns about its disk. A large disk warns early, so a quarter of the space is always allowed.
    """
    above_floor = available_bytes - floor_bytes(min_free_mb)
    above_warning = available_bytes - warning_bytes(total_bytes) - _MARGIN_BYTES
    return max(0, min(above_floor, max(above_warning, above_floor // 4)))


def expired(backups: Sequence[VolumeBackup], pinned: Collection[str], now_s: float) -> set[str]:
    """Return the ids that thinning deletes. An inconsistent backup displaces no consistent one."""
    times = {each.id: seconds(each.taken_at) for each in backups}
    consistent = {each.id: times[each.id] for each in backups if each.consistent}
    old = {*thinned(consistent, now_s), *(set(thinned(times, now_s)) - consistent.keys())}
    return {each for each in old if each not in pinned or now_s - times[each] >= WEEK_S}


def shed_count(count: int, size_bytes: int, excess_bytes: int) -> int:
    """Return how many of a repository's oldest backups to delete, to free `excess_bytes`.

    Backups share their data, so this is an estimate. The newest goes only if all must go.
    """
    if excess_bytes >= size_bytes or count <= 1:
        return count
    return max(1, (count - 1) * excess_bytes // size_bytes)

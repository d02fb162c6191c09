"""Validates the size and the replication options of a volume."""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.record_pb2 import Volume

#: The size of a replicated volume, or of a volume in a file, that specifies none.
DEFAULT_VOLUME_MB = 1024


def option_problems(size_mb: int, replicas: int, max_loss_ms: int) -> Iterator[Problem]:
    """A value of 0 is not set."""
    yield from rules.between("size_mb", size_mb or 1, 1, limits.DISK_MB_MAX)
    yield from rules.between("replicas", replicas or 1, 1, limits.VOLUME_REPLICAS_MAX)
    if max_loss_ms and (problem := max_loss_problem(max_loss_ms)):
        yield Problem("max_loss_ms", problem)


def max_loss_problem(max_loss_ms: int) -> str:
    if max_loss_ms < limits.VOLUME_MAX_LOSS_MS_MIN:
        return (
            f"must be at least {limits.VOLUME_MAX_LOSS_MS_MIN // 1000}s, because an unreachable "
            "primary accepts writes until its lease expires"
        )
    if max_loss_ms > limits.VOLUME_MAX_LOSS_MS_MAX:
        return f"must be at most {limits.VOLUME_MAX_LOSS_MS_MAX // 3_600_000}h"
    return ""


def conversion_size_problem(volume: Volume) -> str:
    """A plain volume can exceed its size, which a conversion starts to enforce."""
    used_mb = max((f.used_mb for f in volume.folders if not f.replication.active), default=0)
    if used_mb <= volume.size_mb:
        return ""
    return (
        f"volume {volume.name} uses {used_mb} MB, and replication would limit it to its size of "
        f"{volume.size_mb} MB"
    )

"""Validates the size and the replication options of a volume."""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.definitions.volume_locations import LOCAL
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import VolumeDefinition
from diegod.v1.record_pb2 import Volume

#: The size of a replicated volume, or of a volume in a file, that specifies none.
DEFAULT_VOLUME_MB = 1024


def volume_problems(volume: VolumeDefinition) -> Iterator[Problem]:
    yield from rules.guid("name", volume.name)
    yield from rules.domain("domain", volume.domain)
    yield from option_problems(volume.size_mb, volume.replicas, volume.max_loss_ms)
    if volume.max_loss_ms and volume.replicas < 2:
        yield Problem("max_loss_ms", "requires `replicas` of 2 or more")
    yield from rules.domain("cell_id", volume.cell_id)
    yield from rules.plugin_name("driver", volume.driver)
    is_local = volume.driver in ("", LOCAL)
    if volume.replicas > 1 and not is_local:
        yield Problem("driver", "must be omitted: only local volumes can be replicated")
    if volume.driver_options and is_local:
        yield Problem("driver_options", "requires a `driver` other than local")


def option_problems(size_mb: int, replicas: int, max_loss_ms: int) -> Iterator[Problem]:
    """Validate the size and the replication options. A value of 0 means that it is not set."""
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
    """Return an error if an unreplicated volume holds more data than its size, otherwise "".

    Such a volume cannot be converted, because replication enforces the size.
    """
    used_mb = max((f.used_mb for f in volume.folders if not f.replication.active), default=0)
    if used_mb <= volume.size_mb:
        return ""
    return (
        f"volume {volume.name} used {used_mb} MB at its last measurement, and replication would "
        f"limit it to its size of {volume.size_mb} MB"
    )

"""Converts a service's memory limit and reservation. As in Docker, it has no limit by default."""

from diegod.models import limits
from diegod.models.definitions.resource_limits import OOM_SCORE_ADJ_MAX
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, ComposePart
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

#: The reservation of a service that sets neither a limit nor a reservation.
RESERVED_MB = 64
#: The limit of such a service where it must have one. The digests of jobs contain it.
FALLBACK_LIMIT_MB = 512
#: Marks an LRP that keeps the limit that an earlier release gave it.
KEPT_LIMIT_TAG = "compose.kept_limit"


def limit(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.container.memory_limit_mb = _size_mb(part)


def reservation(service: ComposeService, part: ComposePart, path: str) -> None:
    if size_mb := _size_mb(part):
        service.definition.memory_mb = size_mb


def _size_mb(part: ComposePart) -> int:
    size_mb = values.size_mb(part)
    return size_mb and max(limits.MEMORY_MB_MIN, size_mb)


def complete_memory(service: ComposeService) -> None:
    """Complete the memory settings after the fields are read.

    Without a reservation, the limit is reserved.
    """
    definition = service.definition
    limit_mb = definition.container.memory_limit_mb
    if limit_mb and definition.memory_mb in (0, limit_mb):
        set_fixed_limit(definition, limit_mb)
    else:
        definition.container.memory_limit_mb = limit_mb
        definition.memory_mb = definition.memory_mb or RESERVED_MB
    if not definition.HasField("max_pids"):
        definition.max_pids = 0


def set_fixed_limit(definition: LrpDefinition | TaskDefinition, limit_mb: int) -> None:
    """Make one value both the limit and the reservation."""
    definition.memory_mb = limit_mb
    definition.container.ClearField("memory_limit_mb")
    if not definition.container.ByteSize():
        definition.ClearField("container")


def fallback_limit_mb(definition: LrpDefinition | TaskDefinition) -> int:
    """Return the one value that is both the limit and the reservation, where they cannot differ."""
    if not definition.container.HasField("memory_limit_mb"):
        return definition.memory_mb
    return definition.container.memory_limit_mb or max(FALLBACK_LIMIT_MB, definition.memory_mb)


def limit_part(service: ComposeService) -> ComposePart | None:
    """Return the part of the file that sets the service's limit, even to 0."""
    found: ComposePart | None = service.fields
    for key in ("deploy", "resources", "limits", "memory"):
        found = found.get(key) if isinstance(found, ComposeMap) else None
    return found or service.fields.get("mem_limit")


def swap(service: ComposeService, part: ComposePart, path: str) -> None:
    """Read `memswap_limit`, the sum of memory and swap. -1 is unlimited, and 0 means unset."""
    if values.text(part).strip() == "-1":
        service.definition.container.swap_mb = limits.MEMORY_MB_MAX
        return
    total_mb, given = values.size_mb(part), limit_part(service)
    if not total_mb:
        return
    if given is None or not values.size_mb(given):
        service.left_out(part, path, "it has no effect without `mem_limit`")
    elif total_mb < values.size_mb(given):
        raise ComposeError("must not be less than mem_limit", part.place)
    else:
        service.definition.container.swap_mb = total_mb - values.size_mb(given)


def oom_score_adj(service: ComposeService, part: ComposePart, path: str) -> None:
    value = values.number(part)
    if abs(value) > OOM_SCORE_ADJ_MAX:
        raise ComposeError(f"{value} is not between -1000 and 1000", part.place)
    service.definition.container.oom_score_adj = value


MEMORY_FIELDS: dict[str, ServiceFieldReader] = {
    "mem_limit": limit,
    "mem_reservation": reservation,
    "memswap_limit": swap,
    "oom_score_adj": oom_score_adj,
}

"""Computes a container's memory limit and OOM score. The limit may differ from the reservation.

A container without a memory limit may use all the memory that its cell offers to containers. The
backend also limits the sum of all containers to that amount (`cellruntime.memory_ceiling`).
"""

from diegod.models.definitions.actions import memory_mb
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

Definition = TaskDefinition | LrpDefinition

#: Added for a container that may exceed its reservation. When a cell runs out of memory, the kernel
#: then kills such a container before one that stays within its reservation.
_OOM_SCORE_ABOVE_RESERVATION = 900
OOM_SCORE_ADJ_MAX = 1000


def may_exceed_reservation(definition: Definition) -> bool:
    options = definition.container
    return options.HasField("memory_limit_mb") and options.memory_limit_mb != definition.memory_mb


def memory_limit_mb(definition: Definition, cell_mb: int, quota_mb: int = 0) -> int:
    """Return the container's effective memory limit. `quota_mb` is its domain's quota, or 0."""
    reserved_mb = memory_mb(definition)
    if not may_exceed_reservation(definition):
        return reserved_mb
    own_mb = definition.container.memory_limit_mb
    with_sidecars_mb = own_mb and own_mb + reserved_mb - definition.memory_mb
    bounds = (each for each in (with_sidecars_mb, cell_mb, quota_mb) if each)
    return max(reserved_mb, min(bounds, default=0))


def oom_score_adj(definition: Definition) -> int:
    """Return the container's OOM score adjustment.

    The value is never negative, so no container is protected from the OOM killer like the host's
    own processes.
    """
    base = _OOM_SCORE_ABOVE_RESERVATION if may_exceed_reservation(definition) else 0
    return max(0, min(OOM_SCORE_ADJ_MAX, base + definition.container.oom_score_adj))

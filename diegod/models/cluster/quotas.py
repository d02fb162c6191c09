"""Checks tasks and LRPs against the quota of their domain.

All desired instances of an LRP count, whether they run or not. An LRP that exceeds the quota is
rejected when it is submitted. The quota never delays an admitted LRP, even during an update or
after cells are lost. A task that exceeds the quota instead waits until other tasks finish. A task
is rejected only if it could never fit, or if the maximum number of tasks is already pending.
"""

from collections.abc import Iterable
from typing import NamedTuple

from diegod.v1.definition_pb2 import DomainQuota, LrpDefinition
from diegod.v1.record_pb2 import Cell, DesiredLrp, PlacementNeeds

_PREVIEWS_MB_MAX = 8192


class LrpUse(NamedTuple):
    """The quota usage of one LRP, or of all LRPs of a domain."""

    memory_mb: int = 0
    instances: int = 0

    def plus(self, other: "LrpUse", sign: int = 1) -> "LrpUse":
        return LrpUse(
            self.memory_mb + sign * other.memory_mb, self.instances + sign * other.instances
        )


NO_USE = LrpUse()


def use_of(desired: DesiredLrp) -> LrpUse:
    """Return the quota usage of an LRP, which is zero while it is stopped or being removed.

    A global LRP counts as one instance, because its domain does not control the number of cells.
    """
    if desired.stopped or desired.removing:
        return NO_USE
    count = 1 if desired.mode == LrpDefinition.GLOBAL else desired.instances
    return LrpUse(count * desired.needs.resources.memory_mb, count)


def effective_quota(own: DomainQuota | None, default: DomainQuota) -> DomainQuota:
    """Return a domain's own limits, with the cluster's default for each limit that is not set."""
    found = DomainQuota()
    found.CopyFrom(default)
    if own is not None:
        found.MergeFrom(own)
    return found


def preview_budget_mb(cells: Iterable[Cell]) -> int:
    """Return the default memory of all previews from Git together."""
    usable = (x for x in cells if "docker" in x.rootfs_providers and not x.placement_tags)
    return min(sum(each.capacity.memory_mb for each in usable) // 2, _PREVIEWS_MB_MAX)


def lrp_quota_error(domain: str, quota: DomainQuota, used: LrpUse, more: LrpUse) -> str:
    """Return why adding `more` would exceed the domain's quota, or "" if it fits.

    Scaling down is always allowed.
    """
    found = []
    if quota.memory_mb and more.memory_mb > 0 < used.memory_mb + more.memory_mb - quota.memory_mb:
        found.append(
            f"{used.memory_mb} of {quota.memory_mb} MB are in use, and {more.memory_mb} MB more "
            "were requested"
        )
    if quota.instances and more.instances > 0 < used.instances + more.instances - quota.instances:
        found.append(
            f"{used.instances} of {quota.instances} instances are in use, and "
            f"{more.instances} more would be added"
        )
    return _exceeded_message(domain, "; ".join(found)) if found else ""


def task_quota_error(domain: str, quota: DomainQuota, pending: int, memory_mb: int) -> str:
    """Return why the domain's quota rejects a task, or "" if the task is accepted."""
    if quota.memory_mb and memory_mb > quota.memory_mb:
        return _exceeded_message(
            domain, f"the task needs {memory_mb} MB, but the limit is {quota.memory_mb} MB"
        )
    if quota.tasks_pending and pending >= quota.tasks_pending:
        return _exceeded_message(
            domain, f"the limit of {quota.tasks_pending} pending tasks is reached"
        )
    return ""


def memory_limit_error(domain: str, quota: DomainQuota, needs: PlacementNeeds) -> str:
    """Return an error if the domain has a memory quota and the workload may exceed its memory
    reservation. Otherwise, return "".
    """
    if not (quota.memory_mb and needs.may_exceed_memory):
        return ""
    return (
        f"domain {domain} has a memory quota, so a container's limit must equal its reservation: "
        "remove container.memory_limit_mb (--memory-limit), and set memory_mb (-m). For an app, "
        "push again, or run diegod app scale with -m"
    )


def task_wait_reason(domain: str, quota: DomainQuota, used_mb: int, memory_mb: int) -> str:
    """Return why a task must wait for other tasks of its domain to finish, or "" if it fits."""
    if not quota.memory_mb or used_mb + memory_mb <= quota.memory_mb:
        return ""
    return (
        f"waiting for quota in domain {domain}: {used_mb} of {quota.memory_mb} MB are in use, and "
        f"the task needs {memory_mb} MB"
    )


def _exceeded_message(domain: str, detail: str) -> str:
    return f"the quota of domain {domain} would be exceeded: {detail}"

"""Validates the update policy (`update`) of an LRP.

A policy that could never make progress is rejected too. The brain carries out the updates.
"""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.models.validation.defaults import max_unavailable_default
from diegod.v1.definition_pb2 import UpdatePolicy

_ENUMS = (
    ("strategy", UpdatePolicy.Strategy),
    ("order", UpdatePolicy.Order),
    ("on_failure", UpdatePolicy.OnFailure),
)


def update_policy(path: str, update: UpdatePolicy) -> Iterator[Problem]:
    for name, enum in _ENUMS:
        value = getattr(update, name)
        if value not in enum.values():
            yield Problem(f"{path}.{name}", f"{value} is not one of {', '.join(enum.keys())}")
    if update.HasField("max_in_flight"):
        most = limits.INSTANCES_MAX
        yield from rules.between(f"{path}.max_in_flight", update.max_in_flight, 1, most)
    yield from _unavailable(f"{path}.max_unavailable", update)
    yield from _canaries(f"{path}.canaries", update)
    yield from _canary_percent(f"{path}.canary_percent", update)
    longest = limits.MIN_HEALTHY_MS_MAX
    yield from rules.between(f"{path}.min_healthy_ms", update.min_healthy_ms, 0, longest)
    yield from _progress_deadline(path, update)


def _unavailable(path: str, update: UpdatePolicy) -> Iterator[Problem]:
    if not update.HasField("max_unavailable"):
        return
    yield from rules.between(path, update.max_unavailable, 0, limits.INSTANCES_MAX)
    is_needed = max_unavailable_default(update) > 0
    if is_needed and update.max_unavailable == 0:
        yield Problem(
            path, "must be at least 1 with order STOP_FIRST, or no instance could be replaced"
        )


def _canaries(path: str, update: UpdatePolicy) -> Iterator[Problem]:
    """Validate `canaries`. It may exceed `instances`, so that scaling down cannot invalidate it."""
    if update.canaries and update.strategy == UpdatePolicy.RECREATE:
        yield Problem(
            path, "cannot be used with strategy RECREATE, which stops all instances first"
        )
    yield from rules.between(path, update.canaries, 0, limits.INSTANCES_MAX)


def _canary_percent(path: str, update: UpdatePolicy) -> Iterator[Problem]:
    if update.HasField("canary_percent") and not update.canaries:
        yield Problem(path, "requires canaries: set canaries (--canaries) to at least 1")
    yield from rules.between(path, update.canary_percent, 0, 100)


def _progress_deadline(path: str, update: UpdatePolicy) -> Iterator[Problem]:
    """Validate `progress_deadline_ms`, which must be at least `min_healthy_ms`."""
    if not update.HasField("progress_deadline_ms"):
        return
    lowest = max(limits.PROGRESS_DEADLINE_MS_MIN, min(update.min_healthy_ms, _LONGEST))
    value = update.progress_deadline_ms
    yield from rules.between(f"{path}.progress_deadline_ms", value, lowest, _LONGEST)


_LONGEST = limits.PROGRESS_DEADLINE_MS_MAX

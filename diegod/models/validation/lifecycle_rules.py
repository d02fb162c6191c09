"""Validates a status check, and a memory limit that is separate from the reservation."""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.models.validation.defaults import DEFAULT_MEMORY_MB
from diegod.v1.definition_pb2 import LrpDefinition, StatusCheck, TaskDefinition


def status_check(path: str, check: StatusCheck) -> Iterator[Problem]:
    if check.command:
        yield from rules.required(f"{path}.command[0]", check.command[0])
        yield from rules.arguments(f"{path}.command", check.command)
    shortest, longest = limits.CHECK_INTERVAL_MS_MIN, limits.CHECK_INTERVAL_MS_MAX
    for name, value, lowest, highest in (
        ("interval_ms", check.interval_ms, shortest, longest),
        ("start_interval_ms", check.start_interval_ms, shortest, longest),
        ("timeout_ms", check.timeout_ms, 1, limits.CHECK_TIMEOUT_MS_MAX),
        ("start_period_ms", check.start_period_ms, 1, limits.START_TIMEOUT_MS_MAX),
    ):
        if value:
            yield from rules.between(f"{path}.{name}", value, lowest, highest)


def memory_limit(path: str, definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    limit_mb = definition.container.memory_limit_mb
    reserved_mb = definition.memory_mb or DEFAULT_MEMORY_MB
    yield from rules.between(path, limit_mb, 0, limits.MEMORY_MB_MAX)
    if 0 < limit_mb < reserved_mb:
        why = f"{limit_mb} is less than the reservation of {reserved_mb} MB: lower memory_mb"
        yield Problem(path, why)

"""Decides whether and when a crashed instance is restarted, with the same back-off as Diego.

| crash_count | wait (defaults) |
|-------------|-----------------|
| 1, 2        | none            |
| 3           | 30 s            |
| 4 … 7       | 60 … 480 s, doubled each time |
| 8 … 199     | 960 s           |
| 200 …       | never again     |

The BBS increments `crash_count` when a cell reports a crash.
"""

from dataclasses import dataclass
from typing import TypeAlias

from diegod.models.validation.defaults import value_of
from diegod.v1.definition_pb2 import CrashPolicy
from diegod.v1.record_pb2 import DesiredLrp

#: After this many doublings, even a delay of 1 ms exceeds every allowed maximum.
_DOUBLINGS_MAX = 64


@dataclass(frozen=True)
class RestartNow:
    """The decision to restart the instance now, because its back-off has elapsed."""


@dataclass(frozen=True)
class RestartAt:
    """The decision to restart the instance at a later time."""

    at: float


@dataclass(frozen=True)
class NeverAgain:
    """The decision not to restart the instance, because it has reached `max_restarts`."""


Restart: TypeAlias = RestartNow | RestartAt | NeverAgain


def restart(policy: CrashPolicy, crash_count: int, crashed_at: float, now: float) -> Restart:
    """Decide whether and when to restart an instance after its `crash_count`th crash."""
    max_restarts = value_of(policy, "max_restarts")
    if max_restarts and crash_count >= max_restarts:
        return NeverAgain()
    at = crashed_at + backoff_s(policy, crash_count)
    return RestartNow() if now >= at else RestartAt(at)


def fails_update(desired: DesiredLrp, crash_count: int) -> bool:
    """Return whether a new instance has crashed so often that its update has failed."""
    policy = desired.crash_policy
    if not desired.update.max_crashes:
        return crash_count > immediate_restarts(policy)
    has_given_up = 0 < value_of(policy, "max_restarts") <= crash_count
    return has_given_up or crash_count >= desired.update.max_crashes


def backoff_s(policy: CrashPolicy, crash_count: int) -> float:
    """Return the delay before the restart that follows this crash."""
    doublings = crash_count - immediate_restarts(policy) - 1
    if doublings < 0:
        return 0.0
    backoff_ms = value_of(policy, "backoff_ms") << min(doublings, _DOUBLINGS_MAX)
    return min(backoff_ms, value_of(policy, "max_backoff_ms")) / 1000


def immediate_restarts(policy: CrashPolicy) -> int:
    """Return the number of crashes after which the instance restarts without a delay."""
    return value_of(policy, "immediate_restarts")

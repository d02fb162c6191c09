"""Converts Docker's restart policies, such as `on-failure:3`, to a crash policy."""

from diegod.models import limits
from diegod.v1.definition_pb2 import CrashPolicy, LrpDefinition

POLICIES = ("no", "always", "unless-stopped", "on-failure")
#: The delays before this crash add up to 25 s, enough for a database dependency to start.
_CRASHES_PER_UPDATE = 9


def parse_restart(text: str) -> tuple[str, int]:
    """Parse POLICY[:COUNT] into the policy and the maximum number of restarts (0 for no limit).

    Raise ValueError if the text is invalid.
    """
    policy, colon, count = text.partition(":")
    if policy not in POLICIES:
        raise ValueError(f'"{policy}" is not one of {", ".join(POLICIES)}')
    if colon and not (count.isascii() and count.isdecimal() and len(count) < 19):
        raise ValueError(f'"{count}" is not a valid number of restarts')
    return policy, int(count or 0)


def set_restart(definition: LrpDefinition, policy: str, restarts: int = 0) -> None:
    """Set the crash policy that corresponds to one of Docker's restart policies.

    Docker's restart delay doubles from 100 ms to a minute, and is reset after a run of 10 s.
    `restarts` is the maximum number of restarts, and Docker never resets the restart counter. An
    instance whose cell is lost is replaced under every policy.
    """
    is_always = policy in ("always", "unless-stopped")
    crashes = 1 if policy == "no" else restarts and min(restarts + 1, limits.RESTARTS_MAX)
    definition.crash_policy.CopyFrom(
        CrashPolicy(
            on_success=CrashPolicy.RESTART if is_always else CrashPolicy.FINISH,
            backoff_ms=400,  # the third delay; the first two restarts are immediate
            max_backoff_ms=limits.MINUTE_MS,
            max_restarts=crashes,
            reset_after_ms=limits.RESET_AFTER_MS_MAX if restarts else 10_000,
        )
    )
    definition.update.max_crashes = _CRASHES_PER_UPDATE

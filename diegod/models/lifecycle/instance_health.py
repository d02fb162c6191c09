"""Interprets `ActualLrp.finished` and `ActualLrp.health`.

A finished instance exited with status 0 and is not restarted (`CrashPolicy.on_success`). Its state
is CRASHED, because clients of earlier releases fail on a state that they do not know.

`health` is the result of a status check (`StatusCheck`).
"""

from diegod.v1.record_pb2 import ActualLrp

#: The label of a finished instance, as in `docker ps`.
EXITED = "exited (0)"


def has_crashed(row: ActualLrp) -> bool:
    return row.state == ActualLrp.CRASHED and not row.finished


def state_name(row: ActualLrp) -> str:
    """Return the name of the instance's state, which is EXITED for a finished instance."""
    return "EXITED" if row.finished else ActualLrp.State.Name(row.state)


def passes_status_check(row: ActualLrp) -> bool:
    """Return whether the instance passes its status check, or has no status check."""
    return row.health in (ActualLrp.UNCHECKED, ActualLrp.HEALTHY)


def health_label(row: ActualLrp) -> str:
    """Return "starting", "healthy" or "unhealthy", or "" if the instance has no status check."""
    return ActualLrp.Health.Name(row.health).lower() if row.health else ""

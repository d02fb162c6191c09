"""Standbys: instances that are healthy but not ready, in an LRP with `update.allow_standbys`.

Updates, drains and commands that wait for the LRP treat a standby like a ready instance. The LRP as
a whole is up only if at least one instance is ready. A standby never receives traffic through the
service's address.
"""

from collections.abc import Iterable

from diegod.models.databases.members import is_database_member
from diegod.models.lifecycle.instance_health import passes_status_check
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp

#: The feature of a brain that applies `update.allow_standbys`.
STANDBYS = "standbys"


def is_standby(row: ActualLrp, desired: DesiredLrp) -> bool:
    if not desired.update.allow_standbys or row.routable or row.unhealthy_reason:
        return False
    if is_database_member(row) and not passes_status_check(row):
        return False  # it has not caught up
    return row.state == ActualLrp.RUNNING and not row.stopping


def is_ready_or_standby(row: ActualLrp, desired: DesiredLrp) -> bool:
    return row.routable or is_standby(row, desired)


def are_all_standbys(rows: Iterable[ActualLrp]) -> bool:
    """Return whether the instances include a standby but no ready instance.

    Each instance in `rows` must be ready, a standby or finished.
    """
    return {row.routable for row in rows if not row.finished} == {False}

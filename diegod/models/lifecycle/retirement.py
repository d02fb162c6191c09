"""Decides whether an instance may be stopped. The brain, the BBS and `status` use these rules.

- An EVACUATING instance serves until its replacement is ready. Diego also stops it when the
  replacement has crashed. In diegod it keeps serving, because the update may still fail, and the
  rollback then needs the instance.
- A SUSPECT instance, whose cell is missing, may still be serving.
- An ORDINARY instance that receives traffic may stop only if its LRP can spare it. A standby (see
  `standbys`) counts as an instance that receives traffic.
- If an instance passes its status check or listens on a port, its replacement must do so too.

The brain checks these rules before it retires an instance, and the BBS checks them again in
`apply`. The brain's convergence decides which instances should be stopped.
"""

from collections.abc import Callable, Collection
from typing import NamedTuple

from diegod.models.lifecycle.instance_health import passes_status_check
from diegod.models.lifecycle.listening import missing_ports
from diegod.models.lifecycle.standbys import is_ready_or_standby
from diegod.models.timestamps import NS_PER_S, nanoseconds
from diegod.models.validation.defaults import value_of
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.record_pb2 import ActualLrp, Cell, DesiredLrp

CellOf = Callable[[str], Cell | None]
_NS_PER_MS = NS_PER_S // 1000
_HTTP_PORTS = (80, 443)


class Permission(NamedTuple):
    """The decision whether an instance may be stopped now, with the reason.

    `why` is empty if the instance may be stopped for any reason that its LRP allows.
    """

    granted: bool
    why: str = ""
    at_ns: int = 0  # when it will be granted even if nothing else changes; 0: never


_GRANTED = Permission(True)
_REPLACEMENT_FINISHED = Permission(True, "its replacement has finished")


def is_wanted(desired: DesiredLrp | None, index: int) -> bool:
    """Return whether the LRP should have an instance with this index."""
    if desired is None or desired.removing or desired.stopped:
        return False
    return desired.mode == LrpDefinition.GLOBAL or index < desired.instances


def starts_first(desired: DesiredLrp) -> bool:
    """Return whether an instance and its replacement may run at the same time."""
    return desired.update.order == UpdatePolicy.START_FIRST and not why_exclusive(desired)


def why_exclusive(desired: DesiredLrp) -> str:
    """Return why an old instance must stop first whatever the update order, or ""."""
    needs = desired.needs
    if desired.update.strategy != UpdatePolicy.ROLLING:
        return "the strategy is RECREATE"
    if desired.mode == LrpDefinition.GLOBAL:
        return "a cell runs only one instance of a global service"
    if writes_volume(desired):
        return "an instance and its replacement must not write to the same volume"
    if needs.host_ports or needs.published_ports or needs.host_network or needs.network_of:
        return "the replacement needs the ports of the old instance"
    return ""


def ignored_start_first(desired: DesiredLrp) -> str:
    """Return the note for a user who has specified the order start-first, or "" if it applies."""
    why = why_exclusive(desired)
    return why and f"has no effect: each old instance stops first, because {why}"


def writes_volume(desired: DesiredLrp | ActualLrp) -> bool:
    """Return whether the LRP writes to a volume or a host path.

    Such an LRP must not run two instances with the same index at once, because each instance
    assumes exclusive access.
    """
    return desired.needs.writes_host_path or any(use.written for use in desired.needs.volumes)


def max_unavailable(desired: DesiredLrp) -> int:
    """Return how many of the desired instances may be unavailable while they are replaced."""
    given = desired.update.max_unavailable
    return given if starts_first(desired) else max(1, given)


def must_listen_first(row: ActualLrp, desired: DesiredLrp, open_ports: Collection[int]) -> bool:
    """Return whether the instance `row` must open more ports before it replaces another instance.

    `open_ports` are the ports on which the old instance listens. An LRP that allows standbys is
    exempt, because a standby might not open its ports until the old instance has exited.
    """
    return not desired.update.allow_standbys and bool(missing_ports(row.listening, open_ports))


def may_finish_requests(row: ActualLrp, desired: DesiredLrp | None) -> bool:
    """Return whether a stopping instance can finish its requests without prolonging an outage.

    An unhealthy instance is unlikely to finish its requests. An instance that writes to a volume
    may be the only one that can serve its data. If such an instance has no HTTP route, it is
    probably a database, which is often stopped only to be started again.
    """
    if row.state != ActualLrp.RUNNING or row.unhealthy_reason:
        return False
    if desired is None or starts_first(desired):
        return True
    if not is_wanted(desired, row.index):
        return not writes_volume(desired) or bool(desired.routes.http)
    if writes_volume(desired) or _blocks_recreate(row, desired):
        return False
    return desired.mode == LrpDefinition.GLOBAL or desired.instances > max_unavailable(desired)


def pauses_requests(row: ActualLrp, desired: DesiredLrp | None) -> bool:
    """Return whether routers hold new HTTP requests until a stopping instance is replaced.

    Its running requests then finish too, but each second of that is added to the pause.
    """
    if desired is None or row.state != ActualLrp.RUNNING or row.unhealthy_reason:
        return False
    return serves_http(desired) and not may_finish_requests(row, desired)


def serves_http(desired: DesiredLrp) -> bool:
    """Return whether a router may send it HTTP requests. A TCP route can have an HTTP port."""
    is_published = any(each.external_port in _HTTP_PORTS for each in desired.routes.tcp)
    return bool(desired.routes.http) or desired.automatic_hostname or is_published


def may_stop(
    row: ActualLrp,
    desired: DesiredLrp | None,
    same_index: Collection[ActualLrp],
    cell_of: CellOf,
    at_ns: int,
    unserved: int = 0,
) -> Permission:
    """Decide whether the instance `row` may be stopped at `at_ns`, on the BBS's replicated clock.

    `same_index` are the LRP's instances with the same index as `row`. `unserved` is the number of
    the LRP's other indexes at which no instance receives traffic. The brain passes the real number.
    The BBS passes 0, because it would otherwise have to read all instances for each instance that
    it retires.
    """
    if row.stopping or desired is None or not is_wanted(desired, row.index):
        return _GRANTED
    cell = cell_of(row.cell_id)
    if cell is None:
        return Permission(True, f"cell {row.cell_id} was removed")
    if row.presence == ActualLrp.SUSPECT:
        return _judge_suspect(row, desired, same_index, cell_of)
    if cell.state == Cell.MISSING:
        return Permission(True, f"cell {row.cell_id} is missing")
    drained_at_ns = nanoseconds(cell.drain.deadline_at) if cell.HasField("drain") else 0
    if drained_at_ns and at_ns >= drained_at_ns:
        return Permission(True, f"the drain deadline of cell {row.cell_id} has passed")
    if row.presence == ActualLrp.EVACUATING:
        found = _judge_evacuating(row, desired, same_index, cell_of, at_ns, unserved)
    else:
        found = _judge_ordinary(row, desired, same_index, cell_of, unserved)
    if found.granted or not drained_at_ns:
        return found
    return found._replace(at_ns=min(found.at_ns or drained_at_ns, drained_at_ns))


def _judge_suspect(
    row: ActualLrp, desired: DesiredLrp, same_index: Collection[ActualLrp], cell_of: CellOf
) -> Permission:
    if any(_is_ordinary(other) and _runs(other, cell_of) for other in same_index):
        return Permission(True, "its replacement is running")
    if any(other.finished for other in same_index):
        return _REPLACEMENT_FINISHED
    if desired.mode == LrpDefinition.GLOBAL:
        return _GRANTED  # only its own cell can replace a global instance
    return Permission(False, f"{row.process_guid}/{row.index} has no other running instance")


def _judge_evacuating(
    row: ActualLrp,
    desired: DesiredLrp,
    same_index: Collection[ActualLrp],
    cell_of: CellOf,
    at_ns: int,
    unserved: int,
) -> Permission:
    """Keep an evacuating instance until its replacement has been healthy for long enough."""
    if _blocks_recreate(row, desired):
        return Permission(True, "all old instances are stopped before new ones are created")
    if not starts_first(desired) and unserved < max_unavailable(desired):
        return Permission(True, "its LRP stops an instance before creating its replacement")
    if any(other.finished for other in same_index):
        return _REPLACEMENT_FINISHED
    min_healthy_ns = value_of(desired.update, "min_healthy_ms") * _NS_PER_MS
    healthy_at_ns = [
        nanoseconds(other.since) + min_healthy_ns
        for other in same_index
        if _is_ordinary(other) and _is_available(other, desired, cell_of)
        if passes_status_check(other) or not passes_status_check(row)
        if not must_listen_first(other, desired, row.listening.open_ports)
    ]
    if not healthy_at_ns:
        return Permission(False, f"{row.process_guid}/{row.index} has no other ready instance")
    if at_ns >= min(healthy_at_ns):
        return Permission(True, "its replacement is running")
    return Permission(
        False, "its replacement has not been healthy for long enough", min(healthy_at_ns)
    )


def _judge_ordinary(
    row: ActualLrp,
    desired: DesiredLrp,
    same_index: Collection[ActualLrp],
    cell_of: CellOf,
    unserved: int,
) -> Permission:
    """Allow the stop if the instance receives no traffic, or its LRP can spare it."""
    if not _is_available(row, desired, cell_of):
        return _GRANTED
    others = (other for other in same_index if other.instance_guid != row.instance_guid)
    if any(_is_available(other, desired, cell_of) for other in others):
        return _GRANTED
    if _blocks_recreate(row, desired):
        return _GRANTED
    if not starts_first(desired) and unserved < max_unavailable(desired):
        return _GRANTED
    if row.unhealthy_reason and unserved < max(1, max_unavailable(desired)):
        return _GRANTED  # it cannot recover otherwise, so allow one even if max_unavailable is 0
    return Permission(False, f"{row.process_guid}/{row.index} is still needed to serve traffic")


def _blocks_recreate(row: ActualLrp, desired: DesiredLrp) -> bool:
    """Return whether this is an old instance that RECREATE must stop before it starts new ones."""
    is_old = row.definition_revision != desired.definition_revision
    return is_old and desired.update.strategy == UpdatePolicy.RECREATE


def _is_ordinary(row: ActualLrp) -> bool:
    return row.presence == ActualLrp.ORDINARY


def _runs(row: ActualLrp, cell_of: CellOf) -> bool:
    if row.state != ActualLrp.RUNNING or row.stopping:
        return False
    cell = cell_of(row.cell_id)
    return cell is not None and cell.state == Cell.PRESENT


def _is_available(row: ActualLrp, desired: DesiredLrp, cell_of: CellOf) -> bool:
    return is_ready_or_standby(row, desired) and _runs(row, cell_of)

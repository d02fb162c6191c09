"""The alarms of `diegod status` for volumes whose data is unavailable or at risk."""

from collections.abc import Sequence
from contextlib import suppress

from diegod.internal.v1.volume_replication_pb2 import ListObstaclesRequest
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.errors import DomainError
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.store.state import StateView
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import FailoverCheckApi
from diegod.security.identity import Principal
from diegod.status.quorum import cells_needed_for_quorum
from diegod.status.volume_alarms import Obstacles, alarms_of, can_fail_over
from diegod.v1.cluster_pb2 import Alarm, BbsMember, FailoverReadiness
from diegod.v1.record_pb2 import Cell, Lock, Volume

_KIND = "volume"
_ALARMS_MAX, _NAMES_MAX = 10, 100
_TIMEOUT_S = 1.0  # shorter than a client waits for one member


async def read_obstacles(handle: MemberHandle, dialer: Dialer | None) -> Obstacles | None:
    """Query the active brain. Return None if there is none, or it does not respond."""
    with handle.state() as state:
        if not any(each.replicas > 1 for each in state.scan(Volume)):
            return {}
        address = (state.lock(BRAIN_LOCK) or Lock()).brain.address
    with suppress(DomainError):
        if dialer is not None and address:
            reply = await dialer.call(
                address, FailoverCheckApi.LIST_OBSTACLES, ListObstaclesRequest(), _TIMEOUT_S
            )
            return {(each.folder_id, each.cell_id): each.reason for each in reply.obstacles}
    return None


def failover_readiness(
    state: StateView, caller: Principal, members: Sequence[BbsMember], obstacles: Obstacles
) -> FailoverReadiness | None:
    volumes = [
        v for v in visible_volumes(state, caller) if v.replicas > 1 and v.folders and not v.removing
    ]
    if not volumes:
        return None
    present = {cell.cell_id: cell for cell in state.scan(Cell) if cell.state == Cell.PRESENT}
    needed = cells_needed_for_quorum(members, present.values())
    unready = [
        volume.name
        for volume in volumes
        if not all(
            can_fail_over(f, present.__contains__, needed, obstacles) for f in volume.folders
        )
    ]
    return FailoverReadiness(ready=len(volumes) - len(unready), unready=unready[:_NAMES_MAX])


def visible_volumes(state: StateView, caller: Principal) -> list[Volume]:
    """Filter the volumes to the user's domains, if the user is limited to some."""
    user = state.user(caller.id)
    domains = user.domains if user is not None else ()
    return [each for each in state.scan(Volume) if not domains or each.domain in domains]


def volume_alarms(
    state: StateView,
    volumes: Sequence[Volume],
    now: float,
    members: Sequence[BbsMember] = (),
    obstacles: Obstacles | None = None,
) -> list[Alarm]:
    needed = cells_needed_for_quorum(members, state.scan(Cell) if volumes else ())
    return [
        x for each in volumes for x in alarms_of(each, state.cell, now, needed, obstacles or {})
    ]


def shortened_alarms(found: Sequence[Alarm]) -> list[Alarm]:
    ordered = sorted(found, key=lambda alarm: alarm.is_warning)
    alarms, rest = ordered[:_ALARMS_MAX], ordered[_ALARMS_MAX:]
    if rest:
        what = f"{len(rest)} more alarms about volumes are not shown; see diegod volume ls"
        alarms.append(Alarm(kind=_KIND, what=what, is_warning=all(a.is_warning for a in rest)))
    return alarms

"""The alarms of `diegod status` for volumes whose data is unavailable or at risk."""

from collections.abc import Sequence

from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal
from diegod.status.quorum import cells_needed_for_quorum
from diegod.status.volume_alarms import alarms_of
from diegod.v1.cluster_pb2 import Alarm, BbsMember
from diegod.v1.record_pb2 import Cell, Volume

_KIND = "volume"
_ALARMS_MAX = 10


def volume_alarms(
    state: StateView, caller: Principal, now: float, members: Sequence[BbsMember] = ()
) -> list[Alarm]:
    """A user who is limited to some domains gets only the alarms of those."""
    user, needed = state.user(caller.id), cells_needed_for_quorum(members, state.scan(Cell))
    found = (
        alarm
        for volume in state.scan(Volume)
        if user is None or not user.domains or volume.domain in user.domains
        for _, alarm in alarms_of(volume, state.cell, now, needed)
    )
    ordered = sorted(found, key=lambda alarm: alarm.is_warning)
    alarms, rest = ordered[:_ALARMS_MAX], ordered[_ALARMS_MAX:]
    if rest:
        what = f"{len(rest)} more alarms about volumes are not shown; see diegod volume ls"
        alarms.append(Alarm(kind=_KIND, what=what, is_warning=all(a.is_warning for a in rest)))
    return alarms

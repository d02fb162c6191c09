"""The alarms of `diegod status` for volumes whose data is unavailable or at risk."""

from collections.abc import Iterator

from diegod.models.definitions.volume_places import recover_command, refill_state
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal
from diegod.specs.volume_backups import name_of
from diegod.status.replication_alarms import directory_alarms, set_aside_alarms
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Cell, Volume, VolumeFolder

_KIND = "volume"
_ALARMS_MAX = 10


def volume_alarms(state: StateView, caller: Principal, now: float) -> list[Alarm]:
    """A user who is limited to some domains gets only the alarms of those."""
    user = state.user(caller.id)
    found = (
        alarm
        for volume in state.scan(Volume)
        if user is None or not user.domains or volume.domain in user.domains
        for alarm in _of_volume(state, volume, now)
    )
    ordered = sorted(found, key=lambda alarm: alarm.is_warning)
    alarms, rest = ordered[:_ALARMS_MAX], ordered[_ALARMS_MAX:]
    if rest:
        what = f"{len(rest)} more alarms about volumes are not shown; see diegod volume ls"
        alarms.append(Alarm(kind=_KIND, what=what, is_warning=all(a.is_warning for a in rest)))
    return alarms


def _of_volume(state: StateView, volume: Volume, now: float) -> Iterator[Alarm]:
    def is_present(cell_id: str) -> bool:
        return (cell := state.cell(cell_id)) is not None and cell.state == Cell.PRESENT

    for folder in () if volume.shared or volume.removing else volume.folders:
        if folder.HasField("refill") or not folder.replication.active:
            yield from _alarms(state, volume, folder)
        yield from directory_alarms(volume, folder, is_present, now)
    yield from set_aside_alarms(volume)


def _alarms(state: StateView, volume: Volume, folder: VolumeFolder) -> Iterator[Alarm]:
    about, cell = f"volume {name_of(volume.name, folder.index)}", state.cell(folder.cell_id)
    if folder.HasField("refill"):
        what = f"{about} {refill_state(folder)}"
        yield Alarm(kind=_KIND, about=about, what=what, is_warning=folder.refill.replace)
        return
    alarm = Alarm(kind=_KIND, about=about, command=recover_command(volume, folder.index))
    if cell is None:
        alarm.what = f"{about} is on cell {folder.cell_id}, which was removed"
    elif cell.state != Cell.PRESENT:
        alarm.what = f"{about} is on cell {folder.cell_id}, which is missing"
        alarm.fix = "start that machine, or restore a backup if it is permanently lost"
    elif folder.lost:
        alarm.what = f"cell {folder.cell_id} cannot find the data of {about}"
        alarm.fix = "mount the disk that holds it, or restore a backup"
    else:
        return
    yield alarm

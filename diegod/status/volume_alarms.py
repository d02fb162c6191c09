"""Finds the problems of a volume, for `diegod status`, notifications and metrics."""

from collections.abc import Callable, Collection, Iterator, Mapping
from enum import StrEnum
from types import MappingProxyType

from diegod.models.definitions.volume_locations import UNFILLED, recover_command, refill_state
from diegod.models.quantities import seconds_text
from diegod.models.replication.directories import is_failing_over
from diegod.models.replication.promotion import FailoverStage, judge_promotion
from diegod.models.timestamps import seconds
from diegod.status.quorum import QUORUM_FIX, quorum_risk
from diegod.status.replicas import (
    IsPresent,
    complete_replicas,
    current_copies,
    failover_command,
    failover_text,
    promotion_text,
)
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.record_pb2 import Cell, Volume, VolumeFolder, VolumeReplica

#: How long `status` reports a completed failover.
RECENT_FAILOVER_S = 24 * 3600.0
_NEARLY_FULL_SHARE = 0.85
LOCAL_BACKUPS_KIND = "volume_local_backups"
#: From the brain, by directory id and cell: why the volume's LRPs could not start on that cell.
Obstacles = Mapping[tuple[str, str], str]
_NONE: Obstacles = MappingProxyType({})


class ReplicationAlarm(StrEnum):
    """The values of `Alarm.kind`. Scripts depend on them."""

    FAILING_OVER = "volume_failing_over"
    FAILOVER_WAITING = "volume_failover_waiting"
    LAG = "volume_lag"
    COPIES = "volume_copies"
    CONVERSION = "volume_conversion"
    COPYING = "volume_copying"
    FAILED_OVER = "volume_failed_over"
    NEARLY_FULL = "volume_nearly_full"
    SET_ASIDE = "volume_set_aside"
    ROLLED_BACK = "volume_rolled_back"
    NO_FAILOVER = "volume_no_failover"
    NO_QUORUM = "volume_needs_member"
    MOVE = "volume_move"
    UNAVAILABLE = "volume"


_WARNING_KINDS = (
    ReplicationAlarm.COPYING,
    ReplicationAlarm.NEARLY_FULL,
    ReplicationAlarm.FAILED_OVER,
    ReplicationAlarm.SET_ASIDE,
    ReplicationAlarm.NO_QUORUM,
)
#: The loss of a cell causes these, and so does its restart.
AFTER_LOSS = (ReplicationAlarm.FAILING_OVER, ReplicationAlarm.COPIES, ReplicationAlarm.UNAVAILABLE)


def alarms_of(
    volume: Volume,
    cell_of: Callable[[str], Cell | None],
    now: float,
    needed_cells: Collection[str] = (),
    obstacles: Obstacles = _NONE,
) -> Iterator[Alarm]:
    """Yield a volume's alarms. `needed_cells`: see `status.quorum`."""

    def is_present(cell_id: str) -> bool:
        return (cell := cell_of(cell_id)) is not None and cell.state == Cell.PRESENT

    alarms = []
    for folder in () if volume.shared or volume.removing else volume.folders:
        found = [*directory_alarms(volume, folder, is_present, now, obstacles)]
        if folder.HasField("refill") or not folder.replication.active:
            found[:0] = _of_plain(volume, folder, cell_of(folder.cell_id))
        elif needed := [each for each in _cells_of(folder) if each in needed_cells]:
            about = _subject(volume, folder)
            what = f"{about} is at risk: {quorum_risk(needed)}"
            kind = ReplicationAlarm.NO_QUORUM
            found.append(Alarm(kind=kind, about=about, what=what, fix=QUORUM_FIX, is_warning=True))
        cells = filter(None, map(cell_of, (folder.cell_id, *_cells_of(folder))))
        lost_at = [each.since for each in cells if each.state == Cell.MISSING]
        for alarm in (x for x in found if lost_at and x.kind in AFTER_LOSS):
            alarm.since.CopyFrom(max((*lost_at, folder.replication.failover.since), key=seconds))
        alarms += found
    for alarm in (*alarms, *set_aside_alarms(volume), *local_backup_alarms(volume)):
        alarm.subject, alarm.subject_domain = f"volume/{volume.name}", volume.domain
        yield alarm


def local_backup_alarms(volume: Volume) -> Iterator[Alarm]:
    for each in () if volume.removing else volume.local_backups:
        about = _subject(volume, VolumeFolder(index=each.index))
        alarm = Alarm(kind=LOCAL_BACKUPS_KIND, about=about, is_warning=True)
        alarm.subject, alarm.subject_domain = f"volume/{volume.name}", volume.domain
        oldest = f"{each.oldest_at.ToDatetime():%Y-%m-%d %H:%M} UTC"
        # A former cell can have stopped before it has withdrawn its failure.
        is_current = any((x.cell_id, x.index) == (each.cell_id, each.index) for x in volume.folders)
        if each.HasField("failing_since") and is_current:
            alarm.what = f"{about} gets no local backups, because they fail: {each.problem}"
            index = f" --index {each.index}" if each.index else ""
            alarm.fix, alarm.is_warning = "remove the cause", False
            alarm.command = f"diegod volume backup {volume.name}{index}"
            alarm.since.CopyFrom(each.failing_since)
        elif each.problem and is_current:
            alarm.what = f"{about} is not fully protected by local backups: {each.problem}"
        elif each.HasField("shortened_at"):
            left = f"The oldest one is from {oldest}" if each.count else "None is left"
            alarm.what = (
                f"cell {each.cell_id} has deleted local backups of {about} early, for lack of "
                f"disk space. {left}"
            )
            alarm.fix, alarm.command = "free disk space, or enlarge the disk", "diegod df"
            alarm.since.CopyFrom(each.shortened_at)
        else:
            continue
        yield alarm


def can_fail_over(
    folder: VolumeFolder, is_present: IsPresent, needed: Collection[str], obstacles: Obstacles
) -> bool:
    """Whether the directory's workloads would run again if its primary's machine were lost now."""
    has_target = bool(ready_replicas(folder, is_present, obstacles))
    return has_target and not lacks_primary(folder, is_present) and folder.cell_id not in needed


def ready_replicas(
    folder: VolumeFolder, is_present: IsPresent, obstacles: Obstacles = _NONE
) -> list[str]:
    """Return the cells that have a current copy, and on which the workloads could start."""
    return [
        each.cell_id
        for each in folder.replication.replicas
        if each.state == VolumeReplica.CURRENT and is_present(each.cell_id)
        if not (each.problem or (folder.folder_id, each.cell_id) in obstacles)
    ]


def directory_alarms(
    volume: Volume,
    folder: VolumeFolder,
    is_present: IsPresent,
    now: float,
    obstacles: Obstacles = _NONE,
) -> Iterator[Alarm]:
    if volume.removing or folder.HasField("refill"):
        return
    about = _subject(volume, folder)
    for alarm in _without_subject(volume, folder, is_present, now, obstacles):
        alarm.about, alarm.what = about, f"{about} {alarm.what}"
        alarm.is_warning = alarm.kind in _WARNING_KINDS
        yield alarm


def set_aside_alarms(volume: Volume) -> Iterator[Alarm]:
    about = f"volume {volume.name}"
    for each in volume.set_aside:
        if not (each.discarding or volume.removing):
            kind, what = ReplicationAlarm.SET_ASIDE, "has set-aside data with unreplicated writes"
            if each.is_rollback:
                kind = ReplicationAlarm.ROLLED_BACK
                what = "has lost writes: its primary's disk was rolled back. They are set aside"
            yield Alarm(
                kind=kind,
                about=about,
                what=f"{about} {what} on {each.cell_id}",
                fix=f"copy what you need from {each.path}, then delete it",
                command=f"diegod volume discard {volume.name} {each.id}",
                is_warning=kind in _WARNING_KINDS,
            )


def lacks_primary(folder: VolumeFolder, is_present: IsPresent) -> bool:
    return is_failing_over(folder) or folder.lost or not is_present(folder.cell_id)


def _subject(volume: Volume, folder: VolumeFolder) -> str:
    return f"volume {volume.name}/{folder.index}" if folder.index else f"volume {volume.name}"


def _cells_of(folder: VolumeFolder) -> list[str]:
    """Return the cells of the primary and its replicas, or none if it has no replica.

    Without a replica, the write lease does not depend on the BBS.
    """
    replicas = [each.cell_id for each in folder.replication.replicas]
    return [folder.cell_id, *replicas] if replicas else []


def _of_plain(volume: Volume, folder: VolumeFolder, cell: Cell | None) -> Iterator[Alarm]:
    about, command = _subject(volume, folder), recover_command(volume, folder.index)
    alarm = Alarm(kind=ReplicationAlarm.UNAVAILABLE, about=about, command=command)
    recover = "replace its member" if volume.replicated_by else "restore a backup"
    if folder.HasField("refill"):
        alarm.what, alarm.command = f"{about} {refill_state(folder)}", ""
        alarm.is_warning = folder.refill.replace or folder.folder_id == UNFILLED
    elif cell is None:
        alarm.what = f"{about} is on cell {folder.cell_id}, which was removed"
    elif cell.state != Cell.PRESENT:
        alarm.what = f"{about} is on cell {folder.cell_id}, which is missing"
        alarm.fix = f"start that machine, or {recover} if it is permanently lost"
    elif folder.lost:
        alarm.what = f"cell {folder.cell_id} cannot find the data of {about}"
        alarm.fix = f"mount the disk that holds it, or {recover}"
    elif folder.moving_to and folder.move_problem:
        alarm.kind, alarm.is_warning = ReplicationAlarm.MOVE, True
        alarm.what = f"{about} is waiting to move to {folder.moving_to}: {folder.move_problem}"
        index = f" --index {folder.index}" if folder.index else ""
        alarm.fix = "remove the cause, or cancel the move"
        alarm.command = f"diegod volume move {volume.name} {folder.cell_id}{index}"
    else:
        return
    yield alarm


def _without_subject(
    volume: Volume, folder: VolumeFolder, is_present: IsPresent, now: float, obstacles: Obstacles
) -> Iterator[Alarm]:
    state = folder.replication
    if not state.active:
        if state.problem and volume.replicas > 1:
            yield Alarm(
                kind=ReplicationAlarm.CONVERSION,
                what=f"has no replicas: its conversion on {folder.cell_id} failed: {state.problem}",
                fix="remove the cause, then retry",
                command=f"diegod volume update {volume.name} --replicas {volume.replicas}",
            )
        return
    if lacks_primary(folder, is_present):
        yield _of_failover(volume, folder, is_present, now)
    elif volume.replicas > 1:
        yield from _of_replicas(volume, folder, is_present)
        if not ready_replicas(folder, is_present, obstacles):
            yield from _of_unready(folder, is_present, obstacles)
    if folder.used_mb > volume.size_mb * _NEARLY_FULL_SHARE:
        yield Alarm(
            kind=ReplicationAlarm.NEARLY_FULL,
            what=f"uses {folder.used_mb} of {volume.size_mb} MB, and writes fail at that limit",
            command=f"diegod volume update {volume.name} --size {2 * volume.size_mb}",
        )
    last = state.last_failover
    if last.HasField("at") and now - seconds(last.at) < RECENT_FAILOVER_S:
        yield Alarm(kind=ReplicationAlarm.FAILED_OVER, what=promotion_text(last), since=last.at)


def _of_failover(volume: Volume, folder: VolumeFolder, is_present: IsPresent, now: float) -> Alarm:
    verdict = judge_promotion(volume, folder, is_present, now)
    alarm = Alarm(kind=ReplicationAlarm.FAILING_OVER, what=failover_text(volume, folder, verdict))
    revive = f"mount the disk of {folder.cell_id}" if folder.lost else f"start {folder.cell_id}"
    if verdict.stage is FailoverStage.NO_REPLICA:
        others = "".join(f", or start {each.cell_id}" for each in complete_replicas(folder))
        alarm.kind = ReplicationAlarm.FAILOVER_WAITING
        alarm.fix = f"{revive}{others}, or restore a backup"
        alarm.command = recover_command(volume, folder.index)
    elif verdict.stage is FailoverStage.LOSS_TOO_HIGH:
        alarm.kind, alarm.fix = ReplicationAlarm.FAILOVER_WAITING, f"{revive}, or accept the loss"
        alarm.command = f"{failover_command(volume, folder.index)} --accept-loss"
    elif not is_failing_over(folder):
        alarm.what = f"is waiting for the brain to start its failover from {folder.cell_id}"
    return alarm


def _of_replicas(volume: Volume, folder: VolumeFolder, is_present: IsPresent) -> Iterator[Alarm]:
    replicas = folder.replication.replicas
    present = [each for each in replicas if is_present(each.cell_id)]
    lagging = [each for each in present if each.state == VolumeReplica.LAGGING]
    new = [each for each in present if each.state == VolumeReplica.COPYING]
    for each in lagging:
        limit = f"its maximum loss of {seconds_text(volume.max_loss_ms)}"
        why = f": {each.problem}" if each.problem else ""
        yield Alarm(
            kind=ReplicationAlarm.LAG,
            what=f"has a replica on {each.cell_id} whose lag exceeds {limit}{why}",
            fix=f"check the disk of {each.cell_id} and its connection to {folder.cell_id}",
        )
    current = current_copies(folder, is_present)
    lacking = volume.replicas - current - len(lagging)
    if lacking <= 0:
        return
    count = f"has {current} of {volume.replicas} copies"
    copying = [each.cell_id for each in new if not each.problem]
    if len(copying) >= lacking:
        what = f"{count}: it is being copied to {', '.join(copying)}"
        yield Alarm(kind=ReplicationAlarm.COPYING, what=what)
        return
    reasons = [f"cell {each.cell_id} is missing" for each in replicas if each not in present]
    reasons += [f"the copy to {each.cell_id} fails: {each.problem}" for each in new if each.problem]
    add = "add a cell that has btrfs and can run the volume's workloads"
    yield Alarm(
        kind=ReplicationAlarm.COPIES,
        what=f"{count}: {'; '.join(reasons) or 'no other cell can store a replica'}",
        fix=f"repair that cell, or {add}" if reasons else add,
    )


def _of_unready(
    folder: VolumeFolder, is_present: IsPresent, obstacles: Obstacles
) -> Iterator[Alarm]:
    """Yield an alarm if current replicas could not take over.

    The other alarms report replicas that are missing, lagging or incomplete.
    """
    reasons = [
        f"the replica on {each.cell_id} fails: {each.problem}"
        if each.problem
        else f"cell {each.cell_id} {obstacles[folder.folder_id, each.cell_id]}"
        for each in folder.replication.replicas
        if each.state == VolumeReplica.CURRENT and is_present(each.cell_id)
    ]
    if reasons:
        yield Alarm(
            kind=ReplicationAlarm.NO_FAILOVER,
            what=f"could not fail over now: {'; '.join(reasons)}",
            fix="remove the cause, or add a cell and cordon this one, so that the replica moves",
        )

"""Restores the lost directory of a single server from its newest backup."""

from contextlib import suppress

from diegod.models.definitions.volume_locations import lost_directories, refill_state
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, blocked, call, pages
from diegod.raftbbs.controllers.databases.steps.capacity import fit_task
from diegod.raftbbs.controllers.databases.steps.tasks import desire_task, discard_task, run_task
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.resources import VolumeApi
from diegod.rpc.methods.workloads import LogApi, TaskApi
from diegod.specs import volume_backups, volume_recovery, volume_snapshots
from diegod.specs.volume_backups import Repository
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import VolumeFolder, VolumeRefill
from diegod.v1.stream_pb2 import LogChunk, ReadLogsRequest
from diegod.v1.task_pb2 import DesireTaskRequest
from diegod.v1.volume_pb2 import ListVolumesRequest, RecoverVolumeRequest


def backup_source(work: DatabaseWork, folder: VolumeFolder) -> Steps[Repository | str]:
    """Return a schedule's repository, or the ID of an off-site backup. Raises DeployError."""
    reply, status = (yield from call(VolumeApi.LIST, ListVolumesRequest())), work.database.volume
    status.has_offsite_repository = any(each.has_offsite_repository for each in reply.volumes)
    if not volume_recovery.has_offsite_backup(status, folder) and (own := _scheduled(work)):
        return own
    return volume_recovery.offsite_snapshot_id(status, folder)


def is_being_restored(work: DatabaseWork, folder: VolumeFolder) -> bool:
    guid = folder.refill.task_guid
    has_task = not guid or guid.startswith(_task_prefix(work)) or work.state.task(guid) is not None
    return volume_recovery.is_refilling(folder) and has_task


def request_refill(work: DatabaseWork, folder: VolumeFolder) -> Steps[None]:
    source = yield from backup_source(work, folder)
    if isinstance(source, str):
        yield from _request(work, VolumeRefill(snapshot_id=source))
    else:
        snapshot_id = yield from _newest_snapshot_id(work, folder, source)
        yield from _request_with_task(work, folder, snapshot_id)


def await_refill(work: DatabaseWork) -> Steps[None]:
    """The brain chooses the cell. A schedule's repository is then read by a task on that cell."""
    while folders := [x for x in work.database.volume.volume.folders if x.HasField("refill")]:
        folder, refill = folders[0], folders[0].refill
        if refill.cell_id and refill.task_guid.startswith(_task_prefix(work)):
            if (task := work.state.task(refill.task_guid)) is None:
                yield from _start_task(work, folder)
            elif task.needs.cell_id != refill.cell_id:  # its first cell was lost
                yield from discard_task(work, task.task_guid)
                yield from _request_with_task(work, folder, refill.snapshot_id)
                continue
        why = f"the volume of {work.name} {refill_state(folder)}"
        problem = DeployError(Reason.FAILED, why)
        yield blocked(problem, is_stuck=True) if refill.problem else Wait(why)


def _scheduled(work: DatabaseWork) -> Repository | None:
    """The request names no repository, so it can use only what its domain has already stored."""
    for schedule in [*work.state.task_schedules("")]:
        folder = volume_backups.folder_of(schedule.task.needs)
        if (schedule.domain, folder) == (work.domain, (work.database.volume_name, 0)):
            encoded = work.state.schedule_task_definition(schedule.name) or b""
            if found := volume_recovery.repository_of(TaskDefinition.FromString(encoded)):
                secret, host_folder = found
                keys = work.secret_values(secret).keys()
                return volume_recovery.checked_repository(secret, keys, host_folder)
    return None


def _newest_snapshot_id(
    work: DatabaseWork, folder: VolumeFolder, repository: Repository
) -> Steps[str]:
    def start() -> Steps[None]:
        listing = volume_backups.listing(work.database.volume_name, work.domain, repository)
        yield from _fit(listing)
        yield from desire_task(work, listing, f"backups-{work.name}-")

    guid = (yield from run_task(work, "the task that lists the backups", start)).task_guid
    replies = yield from pages(LogApi.READ, ReadLogsRequest(task_guid=guid))
    yield from discard_task(work, guid)
    output = (x.data for each in replies for x in each.chunks if x.stream == LogChunk.STDOUT)
    try:
        snapshots = volume_snapshots.parse(b"".join(output))
    except ValueError as error:
        raise DeployError(Reason.FAILED, f"cannot read the repository: {error}") from None
    volume = work.database.volume.volume
    return volume_recovery.newest_snapshot(snapshots, volume, folder, repository.secret).id


def _task_prefix(work: DatabaseWork) -> str:
    return f"recover-{work.name}-{work.password('refill')[-8:]}-"


def _request_with_task(work: DatabaseWork, folder: VolumeFolder, snapshot_id: str) -> Steps[None]:
    guid = f"{_task_prefix(work)}{folder.move:x}"  # `move` identifies the previous attempt
    yield from _request(work, VolumeRefill(snapshot_id=snapshot_id, task_guid=guid))


def _request(work: DatabaseWork, refill: VolumeRefill) -> Steps[None]:
    """The machine can have returned, or a replica can have taken over."""
    if lost_directories(work.database.volume):
        request = RecoverVolumeRequest(name=work.database.volume_name, refill=refill)
        yield from call(VolumeApi.RECOVER, request)


def _start_task(work: DatabaseWork, folder: VolumeFolder) -> Steps[None]:
    if (repository := _scheduled(work)) is None:
        raise DeployError(Reason.FAILED, f"the backup schedule of {work.name} was removed")
    refill = folder.refill
    task = volume_backups.refill(work.database.volume.volume, 0, repository, refill.snapshot_id)
    yield from _fit(task, refill.cell_id)
    task.task_guid, task.placement.cell_id = refill.task_guid, refill.cell_id
    yield from call(TaskApi.DESIRE, DesireTaskRequest(definition=task))


def _fit(task: TaskDefinition, cell_id: str = "") -> Steps[None]:
    with suppress(DeployError):  # the cells are full, so the task waits
        yield from fit_task(task, "the task", cell_id)

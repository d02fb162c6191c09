"""Restores a moment of a database as a new one: from its archive, or else from a backup."""

from contextlib import suppress
from datetime import UTC, datetime

from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.replication.directories import is_replicated
from diegod.raftbbs.controllers.databases.actions import Steps, call
from diegod.raftbbs.controllers.databases.steps import backup_restores, removal
from diegod.raftbbs.controllers.databases.steps.capacity import fit_task
from diegod.raftbbs.controllers.databases.steps.images import engine_image
from diegod.raftbbs.controllers.databases.steps.programs import run_in_server, running_server
from diegod.raftbbs.controllers.databases.steps.secrets import set_keys
from diegod.raftbbs.controllers.databases.steps.tasks import await_task
from diegod.raftbbs.controllers.databases.work import DatabaseWork, ManagedDatabase
from diegod.rpc.methods.workloads import TaskApi
from diegod.specs.databases.configuration import lost_settings_warning, unknown_settings_note
from diegod.specs.databases.restores import restore_guid, restore_task
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.v1.task_pb2 import DesireTaskRequest


def target_of(operation: DatabaseOperation) -> datetime | None:
    return operation.moment.ToDatetime(UTC) if operation.HasField("moment") else None


def restore_of(work: DatabaseWork) -> Task | None:
    """Return the task that restores into the database's volume."""
    volume = work.database.parts.volume
    return work.state.task(restore_guid(volume)) if volume else None


def has_usable_task(work: DatabaseWork) -> bool:
    """Whether an earlier attempt has a task for the same request, which has not failed."""
    if (task := restore_of(work)) is None or task.failed or not target_of(work.operation):
        return False
    definition = TaskDefinition.FromString(work.state.task_definition(task.task_guid) or b"")
    return definition.annotation == _annotation(work.operation)


def _annotation(operation: DatabaseOperation) -> str:
    return f"restore of {operation.source} to {target_of(operation) or 'its newest state'}"


def restored_moment(output: str) -> datetime:
    """Parse the first line of a tool's output or result, which has seconds since 1970."""
    return datetime.fromtimestamp(float(output.partition("\n")[0]), UTC)


def mounts_source(source: ManagedDatabase, cell_id: str) -> bool:
    """Whether the source's volume can be mounted. If not, the source needs its own repository."""
    volume = source.volume.volume
    if source.parts.has_members:
        return False
    if not source.parts.has_data:
        obstacle = "has no data"
    elif is_replicated(volume):
        fix = source.command("db update", "--repository", "ADDRESS")
        obstacle = f"is replicated, so a restore cannot mount it. For later restores, run: {fix}"
    elif source.volume.absent_cells or volume.folders[0].HasField("refill"):
        obstacle = f"is unavailable. If its machine is lost: diegod volume recover {volume.name}"
    elif cell_id not in ("", source.parts.cell_id):
        obstacle = f"is on cell {source.parts.cell_id}. Omit --cell"
    else:
        return True
    if source.has_key(REPOSITORY_KEY):
        return False
    why = f"the repository of {source.name} is in its volume, which {obstacle}"
    raise DeployError(Reason.RESOURCE_CONFLICT, why)


def restore_cell(source: ManagedDatabase, given: str) -> str:
    """Return the cell that restores an archive, or "" for any."""
    return source.parts.cell_id if mounts_source(source, given) else given


def discard_earlier_attempt(work: DatabaseWork) -> Steps[None]:
    database = work.database
    if database.parts.volume and database.has_key(RESTORING_KEY) and not has_usable_task(work):
        yield from removal.remove_restores(work)
        yield from removal.delete_volume(work)


def choose_image(work: DatabaseWork) -> Steps[None]:
    source, given = work.other(work.operation.source), work.change.cell_id
    cell_id = work.stored.refill.cell_id or restore_cell(source, given)
    is_beside = cell_id == backup_restores.data_cell(source) != ""
    has_image = not given if source.parts.has_members else is_beside
    is_same = work.engine == work.engine_of(source.record).with_extensions(source.record.extensions)
    if source.parts.server and has_image and is_same:
        image = source.record.image
    else:
        image = yield from engine_image(work, work.engine, cell_id)
    work.stored.image.CopyFrom(image)


def archive_source(work: DatabaseWork) -> Steps[None]:
    """Let a running source archive its newest commits, and choose the moment to restore."""
    source, moment = work.other(work.operation.source), target_of(work.operation)
    if not work.engine.has_archive or restore_of(work) or not running_server(work, source):
        return
    if source.parts.has_members:  # the restore would regard the copy's timeline as a failover
        yield from run_in_server(work, "be restored", tool_command("takeover"), name=source.name)
    try:
        command, what = tool_command("wal_queue"), "archive its WAL"
        now = restored_moment(
            (yield from run_in_server(work, what, command, name=source.name, is_long=True))
        )
    except DeployError as error:
        if moment is None:
            hint = f"Add --to with a time that {source.command('db show')} lists"
            raise DeployError(error.reason, error.message, [*error.details, hint]) from None
        work.warn(str(error))
        return
    if moment and moment > now:
        raise DeployError(
            Reason.INVALID_REQUEST, f"{moment} is in the future: the server's time is {now}"
        )
    work.operation.moment.FromDatetime(moment or now)


def restore_files(work: DatabaseWork) -> Steps[None]:
    restore = _restore_archive if work.engine.has_archive else backup_restores.refill_volume
    try:
        yield from restore(work)
    except DeployError as error:
        why = f"{work.name} was not created: {error.message}"
        raise DeployError(error.reason, why, error.details) from None
    yield from set_keys(work, {}, [RESTORING_KEY])


def _restore_archive(work: DatabaseWork) -> Steps[None]:
    operation, volume, cell_id = work.operation, work.database.volume.volume, work.change.cell_id
    source, moment = work.other(operation.source), target_of(operation)
    work.announce(f"Restoring {source.name} to {moment or 'the end of its archive'}")
    if restore_of(work) is None and work.database.has_key(RESTORING_KEY):
        rootfs, is_mounted = work.stored.image.rootfs, mounts_source(source, cell_id)
        task = restore_task(source.name, volume, rootfs, moment, mounts_source=is_mounted)
        task.annotation = _annotation(operation)
        yield from fit_task(task, "the restore", restore_cell(source, cell_id))
        yield from call(TaskApi.DESIRE, DesireTaskRequest(definition=task))
    result = (yield from await_task(work, restore_guid(volume), "the restore")).result
    for line in result.splitlines()[1:]:
        work.warn(f"warning: {one_line(line)}")
    operation.restored_at.FromDatetime(restored_moment(result))


def report_differences(work: DatabaseWork) -> Steps[None]:
    """Report the protection and the settings of the source that the new database lacks."""
    source, new = work.other(work.operation.source), work.database
    unlike = f"unlike {source.name}, {new.name}"
    is_local = not (new.has_key(REPOSITORY_KEY) or work.stored.repository.address)
    if source.has_key(REPOSITORY_KEY) and is_local:
        fix = new.command("db update", "--repository", "ADDRESS")
        work.warn(f"{unlike} has only a local repository. To change that: {fix}")
    if source.parts.has_members and work.change.replicas != MEMBERS:
        fix = new.command("db update", "--replicas 3")
        work.warn(f"{unlike} is a single server. To change that: {fix}")
    if (replicas := source.volume.volume.replicas) > max(1, new.volume.volume.replicas):
        fix = f"diegod volume update {new.volume_name} --replicas {replicas}"
        work.warn(f"{unlike} has no replica of its volume. To change that: {fix}")
    if not work.engine.has_archive:  # its other settings do not even last through a restart
        return
    listed, command = list[str](), tool_command("overrides", "unrecorded")
    with suppress(DeployError):
        for each in (x for x in (source, new) if running_server(work, x)):
            listed.append(
                (yield from run_in_server(work, "list its settings", command, name=each.name))
            )
    if len(listed) < 2:
        work.note(unknown_settings_note(source.name, new.name))
    elif warning := lost_settings_warning(source.name, new.record, *listed):
        work.warn(warning)

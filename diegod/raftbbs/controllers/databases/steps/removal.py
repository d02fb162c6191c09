"""Removes a database. Its secret goes last, because the record is removed with it."""

from diegod.database_tools.layout import RESTORING_KEY
from diegod.internal.v1.command_pb2 import StoredSecret
from diegod.models.databases.names import binding_secret, trial_name
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.apps import is_locked
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.api.resources.secrets import secret_users
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, blocked, call, ignoring
from diegod.raftbbs.controllers.databases.steps.capacity import listed_tasks
from diegod.raftbbs.controllers.databases.steps.repositories import remove_check
from diegod.raftbbs.controllers.databases.steps.secrets import drop_secret, set_keys
from diegod.raftbbs.controllers.databases.steps.tasks import discard_task
from diegod.raftbbs.controllers.databases.steps.valkey_repair import save_transactions
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.raftbbs.core.apps.records import find_app
from diegod.raftbbs.core.databases.lookup import bound_apps
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.core.resources.secrets import secret_key
from diegod.rpc.methods.resources import VolumeApi
from diegod.rpc.methods.workloads import LrpApi, TaskScheduleApi
from diegod.specs.databases.credentials import Binding, binding_keys, binding_of
from diegod.specs.databases.restores import restore_guid
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.lrp_pb2 import RemoveLrpRequest
from diegod.v1.record_pb2 import TaskSchedule
from diegod.v1.task_pb2 import ControlScheduleRequest, ListTasksRequest
from diegod.v1.volume_pb2 import RemoveVolumeRequest


def stored_bindings(work: DatabaseWork) -> list[Binding]:
    """Return the bindings that have a secret. Their apps can be removed."""
    prefix = secret_key(work.domain, binding_secret(work.name, ""))
    found = (binding_of(x.versions[-1].secret.name) for x in work.state.scan(StoredSecret, prefix))
    return [each for each in found if each.database]


def require_unbound(work: DatabaseWork) -> Steps[None]:
    """Raise DeployError if a workload uses the database, or is being deployed with it."""
    database = work.database
    if apps := sorted({*bound_apps(work.state, database.record)}):
        why = f"database {work.name} is bound to {', '.join(apps)}"
        fix = f"Unbind each first: {database.command('db unbind', apps[0])}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")
    for each in stored_bindings(work):
        app = find_app(work.state, work.domain, each.name)
        user = next(filter(None, secret_users(work.state, work.domain, each.secret)), "")
        if app and is_locked(app, work.now):
            user = f"the {app.lock.purpose} of app {app.name} by {app.lock.by}"
        if user:
            why = f"database {work.name} is not removed, because {user} uses it"
            raise DeployError(
                Reason.RESOURCE_CONFLICT, f"{why}. See: {database.command('db show')}"
            )
    yield from ()


def remove_credentials(work: DatabaseWork) -> Steps[None]:
    """Remove the secrets and passwords of all bindings, and the tasks that use the database."""
    work.announce(f"Removing {work.name}")
    for each in stored_bindings(work):
        yield from drop_secret(work, each.secret)
    yield from set_keys(work, {}, sorted(binding_keys(work.database.parts.secret.keys)))
    yield from remove_check(work)


def remove_restores(work: DatabaseWork) -> Steps[None]:
    """Remove the trial's schedule, its tasks, and the task that restores into this database."""
    name, volume = trial_name(work.domain, work.name), work.database.parts.volume
    if (work.state.task_schedule(name) or TaskSchedule()).domain == work.domain:
        request = ControlScheduleRequest(name=name, verb=ControlScheduleRequest.REMOVE)
        yield from ignoring(call(TaskScheduleApi.CONTROL, request), Reason.RESOURCE_NOT_FOUND)
    for task in (yield from listed_tasks(ListTasksRequest(domain=work.domain))):
        if task.schedule_name == name or (volume and task.task_guid == restore_guid(volume)):
            yield from discard_task(work, task.task_guid)


def remove_server(work: DatabaseWork) -> Steps[None]:
    if work.operation.kind == DatabaseOperation.REMOVE:
        yield from save_transactions(work)
    yield from remove_restores(work)
    if server := work.database.parts.server:
        request = RemoveLrpRequest(process_guid=server.process_guid)
        yield from ignoring(call(LrpApi.REMOVE, request), Reason.RESOURCE_NOT_FOUND)
    while (lrp := lrp_in(work.state, work.domain, work.name)) and lrp.removing:
        missing = work.database.volume.missing_cells
        why = f"{name_of(lrp)} is stopping, but cell {' and '.join(missing)} is missing"
        yield (
            blocked(DomainError(Reason.CELL_MISSING, why))
            if missing
            else Wait(f"{work.name} is stopping")
        )


def delete_volume(work: DatabaseWork) -> Steps[None]:
    while work.database.parts.has_volume:
        try:
            yield from call(VolumeApi.REMOVE, RemoveVolumeRequest(name=work.database.volume_name))
        except DomainError as error:
            why = f"the server of {work.name} is removed, but not its data"
            hints = [_loss_hint(work)] if work.database.volume.absent_cells else []
            problem = DeployError(error.reason, why, [error.message, *hints])
            yield blocked(problem, is_stuck=error.reason is Reason.RESOURCE_CONFLICT)
    yield from await_deleted_volume(work)


def await_deleted_volume(work: DatabaseWork) -> Steps[None]:
    """Wait until the cells have deleted the data, which frees the volume's name."""
    while work.database.volume.volume.removing:
        why = f"volume {work.database.volume_name} is still being deleted"
        yield Wait(why, DeployError(Reason.RESOURCE_CONFLICT, why, [_loss_hint(work)]))


def _loss_hint(work: DatabaseWork) -> str:
    command = f"diegod volume rm {work.database.volume_name} --accept-loss"
    return f"If its machine or disk is gone: {command}"


def remove_secret(work: DatabaseWork) -> Steps[None]:
    while work.database.exists:
        try:
            yield from drop_secret(work, work.database.secret_name)
        except DomainError as error:  # a user's workload refers to it
            yield blocked(error, is_stuck=True)


def discard_unfinished(work: DatabaseWork) -> Steps[None]:
    """After a failure, remove a new database that never had its data."""
    yield from remove_check(work)
    parts = work.database.parts
    is_empty = work.stored.is_new and not (parts.server or parts.has_data)
    is_restore = work.operation.kind == DatabaseOperation.RESTORE
    if is_empty or (is_restore and work.database.has_key(RESTORING_KEY)):
        yield from remove_restores(work)
        yield from delete_volume(work)
        yield from remove_secret(work)

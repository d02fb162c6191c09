"""Defines the task of an app's schedule, from the release and the LRP that the app has now.

The leader does this for each run and puts the result into the command. So the replicated rules do
not depend on how a release becomes a definition.
"""

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions import host_access
from diegod.models.definitions.backend_choice import chosen_backend
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.apps import lrp_name
from diegod.models.network.workload_names import name_of
from diegod.models.validation import admission
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.core.apps import records
from diegod.raftbbs.core.tasks.rows import shortened
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.tick import SUBMISSION_BYTES_MAX
from diegod.specs.apps.definitions import scheduled_task
from diegod.v1.app_pb2 import Release
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import App, TaskSchedule
from diegod.v1.user_pb2 import User


def fill_app_schedule(state: StateView, schedule: TaskSchedule) -> int:
    """Set the schedule's `definition` and `task` for a run now. Return the release's number."""
    app = records.find_app(state, schedule.domain, schedule.app) or App()
    release = records.release_of(state, app, app.current_release) or Release()
    lrps = {name_of(each): each for each in records.lrps_of(state, app) if not each.removing}
    names = (lrp_name(app.name, each.type) for each in release.config.processes)
    lrp, like = next(filter(None, map(lrps.get, names)), None), None
    if lrp is not None:
        stored = state.lrp_definition(lrp.process_guid, lrp.definition_revision)
        like = LrpDefinition.FromString(stored or b"")
    definition = schedule.definition
    definition.name, definition.domain = schedule.name, schedule.domain
    definition.cron, definition.time_zone = schedule.cron, schedule.time_zone
    definition.task.CopyFrom(scheduled_task(release, schedule.app_schedule.command, like=like))
    if schedule.app_schedule.timeout_ms:
        definition.task.execution_timeout_ms = schedule.app_schedule.timeout_ms
    definition.task.ClearField("app")  # only its tasks have it
    admission.fill_defaults(definition)
    if admission.problems(definition):
        return release.number  # a run reports them
    schedule.task.CopyFrom(admission.task_row(definition.task))
    is_by_admins = _is_admin(state, release.by) and _is_admin(state, schedule.app_schedule_by)
    if not is_by_admins or (lrp is not None and lrp.needs.restricted_domain):
        host_access.restrict(schedule.task.needs, definition.task, state.domain(schedule.domain))
    return release.number


def inherit_backend(state: StateView, task: TaskDefinition) -> None:
    """Give a task that runs its app's image the app's backend, which may be a sandbox."""
    app = records.find_app(state, task.domain or DEFAULT_DOMAIN, task.app) or App()
    for number in filter(None, (app.pending_release, app.current_release)):
        release = records.release_of(state, app, number) or Release()
        if release.image == task.rootfs:
            if backend := chosen_backend(release.config.backend):
                task.container.backend = backend
            return


async def add_app_task(handle: MemberHandle, command: c.Command) -> None:
    """Complete the brain's command that fires a schedule, if an app owns that schedule."""
    fire = command.fire_schedule
    fire.ClearField("app_task")
    with handle.state() as state:
        schedule = state.task_schedule(fire.name)
        if schedule is None or not schedule.app:
            return
        fire.app_release = fill_app_schedule(state, schedule)
    try:
        await handle.admit(schedule.definition)
    except DomainError as error:
        if error.reason is not Reason.INVALID_REQUEST:
            raise
        fire.app_problem = shortened(error.message)
        return
    schedule.task.app = schedule.definition.task.app = schedule.app
    fire.app_task.task.CopyFrom(schedule.task)
    fire.app_task.definition = schedule.definition.task.SerializeToString(deterministic=True)
    if command.ByteSize() > SUBMISSION_BYTES_MAX:
        fire.ClearField("app_task")
        fire.app_problem = "the variables and files of the app are too large for a task"


def _is_admin(state: StateView, by: str) -> bool:
    """Whether the user is an admin.

    A removed user is not. In a cluster without users, every client is.
    """
    user = state.user(by.partition("/")[2])
    return user.role == User.ADMIN if user is not None else not state.users()

"""Converts a single server to three members, and waits until they could fail over."""

from diegod.database_tools.layout import CONVERTING_FILE, MEMBERS
from diegod.models.databases.names import trial_name
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, call
from diegod.raftbbs.controllers.databases.steps import servers
from diegod.raftbbs.controllers.databases.steps.images import engine_image
from diegod.raftbbs.controllers.databases.steps.programs import run_in_server
from diegod.raftbbs.controllers.databases.steps.rollouts import await_rollout
from diegod.raftbbs.controllers.databases.steps.settings import reported_status
from diegod.raftbbs.controllers.databases.steps.tasks import run_task
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.cluster import ClusterApi
from diegod.rpc.methods.workloads import TaskScheduleApi
from diegod.status.database_notes import failover_obstacle
from diegod.status.quorum import cells_needed_for_quorum
from diegod.v1.cluster_pb2 import GetBbsStatusRequest
from diegod.v1.task_pb2 import DispatchTaskRequest

_PROTECTED_WITHIN_S = 180


def _is_unconverted(work: DatabaseWork) -> bool:
    return work.change.replicas == MEMBERS and not work.database.parts.has_members


def build_member_image(work: DatabaseWork) -> Steps[None]:
    if _is_unconverted(work):
        engine, cell_id = work.engine.for_members(), work.database.parts.cell_id
        work.stored.image.CopyFrom((yield from engine_image(work, engine, cell_id)))


def back_up(work: DatabaseWork) -> Steps[None]:
    if _is_unconverted(work):
        work.announce(f"Taking a backup of {work.name}")
        yield from run_in_server(work, "be converted", tool_command("conversion"), is_long=True)


def verify_backup(work: DatabaseWork) -> Steps[None]:
    def start() -> Steps[None]:
        # The trial uses the new image, so the restart does not wait for its download.
        yield from servers.schedule_trial(work, replicas=MEMBERS)
        request = DispatchTaskRequest(name=trial_name(work.domain, work.name))
        request.request_id = work.password(f"trial after {work.stored.task_guid}")
        work.stored.task_guid = (yield from call(TaskScheduleApi.DISPATCH, request)).task.task_guid

    if _is_unconverted(work):
        work.announce("Verifying the backup with a trial restore")
        yield from run_task(work, "the trial restore", start)


def start_first_member(work: DatabaseWork) -> Steps[None]:
    """Restart the server as the only member. If that fails, the brain rolls it back."""
    if _is_unconverted(work):
        yield from servers.store_certificate(work)
        mark = ["sh", "-ec", 'touch "$0"; sync -f "$0"', CONVERTING_FILE]
        yield from run_in_server(work, "prepare its conversion", mark)
        work.announce(f"Restarting {work.name} under Patroni")
        yield from servers.start_server(work, replicas=MEMBERS, is_first_member=True)
    elif work.database.parts.has_members and work.database.require_server().instances == 1:
        yield from await_rollout(work, work.database.require_server())
    if _is_unconverted(work):
        why = f"{work.name} was rolled back to a single server"
        raise DeployError(Reason.FAILED, f"{why}. See: {work.database.command('lrp history')}")


def start_members(work: DatabaseWork) -> Steps[None]:
    if work.database.parts.has_members:
        if work.database.require_server().instances == 1:
            work.announce("Copying it to two standbys. It accepts writes meanwhile")
        else:
            work.announce(f"Updating the members of {work.name}")
        yield from servers.start_server(work, replicas=MEMBERS)


def await_protection(work: DatabaseWork) -> Steps[None]:
    """Wait until the running members could fail over. A large database's backup can take longer."""
    deadline = work.now + _PROTECTED_WITHIN_S
    while work.database.parts.has_members and not work.database.require_server().stopped:
        status = yield from reported_status(work)
        bbs = yield from call(ClusterApi.GET_BBS_STATUS, GetBbsStatusRequest())
        cells = filter(None, (work.state.cell(each.cell_id) for each in status.volume.folders))
        needed, report = cells_needed_for_quorum(bbs.members, cells), status.database.report
        obstacle, recovery = failover_obstacle(status, report.replication, needed), report.recovery
        is_restorable = recovery.windows and not (recovery.archive_error or recovery.is_unchecked)
        if not obstacle and (is_restorable or status.database.alarms or work.now > deadline):
            return
        why = f"{work.name} could not fail over now: {obstacle}"
        if needed and sum(bool(each.role) for each in report.replication.members) == MEMBERS:
            work.warn(f"warning: {why}")
            return
        if work.now > deadline:
            raise DeployError(Reason.FAILED, f"{why}. See: {work.database.command('logs')}")
        yield Wait(why if obstacle else f"{work.name} takes its first backup", pause_s=1.0)

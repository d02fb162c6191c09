"""Replaces the directories of a database's lost machines."""

from diegod.database_tools.layout import MEMBERS
from diegod.models.definitions.volume_locations import intact_directories, lost_directories
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.timestamps import seconds
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, call
from diegod.raftbbs.controllers.databases.steps import refills
from diegod.raftbbs.controllers.databases.steps.programs import running_server
from diegod.raftbbs.controllers.databases.steps.rollouts import await_rollout
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.resources import VolumeApi
from diegod.rpc.methods.workloads import LrpApi
from diegod.v1.lrp_pb2 import ControlLrpRequest, RetireInstanceRequest
from diegod.v1.record_pb2 import Rollout
from diegod.v1.volume_pb2 import GiveUpVolumeFolderRequest


def require_survivors(work: DatabaseWork) -> None:
    """Require a primary for a new member to copy, and a majority in etcd to admit it."""
    database, lost = work.database, lost_directories(work.database.volume)
    count = len(database.volume.volume.folders) - len(lost)
    if lost and (count == 1 or (count and not running_server(work, database))):
        raise DeployError(
            Reason.RESOURCE_CONFLICT,
            f"{work.name} lacks a primary or a standby, so its last commits can be only on "
            f"{' and '.join(each.cell_id for each in lost)}. Wait for the failover, or start a "
            "lost machine. To restore the archived commits instead: "
            f"{database.command('db restore', '--as', 'NEW')}",
        )


def _has_members(work: DatabaseWork) -> bool:
    return bool(work.database.volume.volume.replicated_by)


def stop_lost_members(work: DatabaseWork) -> Steps[None]:
    """If all are lost, no member may start yet. Its empty directory would count as a survivor."""
    work.announce(f"Recovering {work.name}")
    if _has_members(work):
        require_survivors(work)
        if not intact_directories(work.database.volume):
            yield from _control(work, ControlLrpRequest.STOP)


def replace_directories(work: DatabaseWork) -> Steps[None]:
    name, lost = work.database.volume_name, lost_directories(work.database.volume)
    for each in (x for x in lost if x.cell_id in work.stored.lost_cell_ids):
        if _has_members(work):
            request = GiveUpVolumeFolderRequest(name=name, index=each.index)
            yield from call(VolumeApi.GIVE_UP_FOLDER, request)
        elif not refills.is_being_restored(work, each):
            yield from refills.request_refill(work, each)


def await_directories(work: DatabaseWork) -> Steps[None]:
    """Until a member has a directory, its instance has the placement error of the lost one."""
    if _has_members(work):
        yield from _control(work, ControlLrpRequest.START)
    while _has_members(work) and len(work.database.volume.volume.folders) < MEMBERS:
        why = f"a member of {work.name} has no machine. See: {work.database.command('explain')}"
        yield Wait("a new member is being placed", DeployError(Reason.NOT_PLACED, why))
    yield from refills.await_refill(work)


def restart_crashed_servers(work: DatabaseWork) -> Steps[None]:
    """On a machine that has lost only its disk, a server has crashed and now waits to restart."""
    if (server := work.database.parts.server) is None:
        return
    guid, is_paused = server.process_guid, server.rollout.state == Rollout.PAUSED
    for index in [x.index for x in work.state.instances(guid) if has_crashed(x)]:
        yield from call(LrpApi.RETIRE, RetireInstanceRequest(process_guid=guid, index=index))
    if is_paused and server.rollout.rolled_back:  # neither version could start
        yield from _control(work, ControlLrpRequest.RESUME)


def await_servers(work: DatabaseWork) -> Steps[None]:
    if (server := work.database.parts.server) and server.stopped:
        work.note(f"{work.name} is stopped. To start it: {work.database.command('lrp start')}")
    elif server:
        yield from await_rollout(work, server)


def report_result(work: DatabaseWork) -> Steps[None]:
    """A request that only cancels a stuck operation has no other step."""
    cell_id, lost = work.database.parts.cell_id, work.stored.lost_cell_ids
    folders, since_s = work.database.volume.volume.folders, seconds(work.operation.since)
    if not lost:
        work.note(f"no machine of {work.name} is missing")
    elif _has_members(work):
        work.note(f"database {work.name} has all its members")
    elif cell_id in lost and seconds(folders[0].since) < since_s:
        work.note(f"{cell_id} has returned with {work.name}, so the backup was not needed")
    else:
        work.note(f"database {work.name} is recovered on {cell_id}")
    yield from ()


def _control(work: DatabaseWork, verb: ControlLrpRequest.Verb.ValueType) -> Steps[None]:
    guid = work.database.require_server().process_guid
    yield from call(LrpApi.CONTROL, ControlLrpRequest(process_guid=guid, verb=verb))

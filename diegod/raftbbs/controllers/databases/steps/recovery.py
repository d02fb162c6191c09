"""Replaces the directories of a database's lost machines."""

from diegod.database_tools.layout import MEMBERS
from diegod.models.definitions.volume_locations import intact_directories, refill_state
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, blocked, call
from diegod.raftbbs.controllers.databases.steps.programs import running_server
from diegod.raftbbs.controllers.databases.steps.rollouts import await_rollout
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.resources import VolumeApi
from diegod.rpc.methods.workloads import LrpApi
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import VolumeFolder
from diegod.v1.volume_pb2 import GiveUpVolumeFolderRequest, RecoverVolumeRequest


def lost_directories(work: DatabaseWork) -> list[VolumeFolder]:
    status = work.database.volume
    return [each for each in status.volume.folders if each not in intact_directories(status)]


def require_survivors(work: DatabaseWork) -> None:
    """Require a primary for a new member to copy, and a majority in etcd to admit it."""
    database, lost = work.database, lost_directories(work)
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
    name = work.database.volume_name
    for each in (x for x in lost_directories(work) if x.cell_id in work.stored.lost_cell_ids):
        if _has_members(work):
            request = GiveUpVolumeFolderRequest(name=name, index=each.index)
            yield from call(VolumeApi.GIVE_UP_FOLDER, request)
        elif not each.HasField("refill") or each.refill.problem:
            yield from call(VolumeApi.RECOVER, RecoverVolumeRequest(name=name, index=each.index))


def await_servers(work: DatabaseWork) -> Steps[None]:
    """Until a member has a directory, its instance has the placement error of the lost one."""
    if _has_members(work):
        yield from _control(work, ControlLrpRequest.START)
    while _has_members(work) and len(work.database.volume.volume.folders) < MEMBERS:
        why = f"a member of {work.name} has no machine. See: {work.database.command('explain')}"
        yield Wait("a new member is being placed", DeployError(Reason.NOT_PLACED, why))
    while folder := next(
        (x for x in work.database.volume.volume.folders if x.HasField("refill")), None
    ):
        why = f"the volume of {work.name} {refill_state(folder)}"
        yield blocked(DeployError(Reason.FAILED, why)) if folder.refill.problem else Wait(why)
    if server := work.database.parts.server:
        yield from await_rollout(work, server)


def _control(work: DatabaseWork, verb: ControlLrpRequest.Verb.ValueType) -> Steps[None]:
    guid = work.database.require_server().process_guid
    yield from call(LrpApi.CONTROL, ControlLrpRequest(process_guid=guid, verb=verb))

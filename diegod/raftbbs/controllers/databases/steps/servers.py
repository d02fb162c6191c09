"""Stores a database's volume and its server, and waits until that accepts queries."""

from copy import deepcopy

from diegod.database_tools.layout import MEMBER_KEY, MEMBERS, member_host
from diegod.models.databases.records import set_configuration
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.volume_options import DEFAULT_VOLUME_MB
from diegod.raftbbs.api.workloads.lrps import latest_definition
from diegod.raftbbs.controllers.databases.actions import Steps, call
from diegod.raftbbs.controllers.databases.steps.capacity import quota_mb
from diegod.raftbbs.controllers.databases.steps.removal import await_deleted_volume
from diegod.raftbbs.controllers.databases.steps.rollouts import await_rollout
from diegod.raftbbs.controllers.databases.steps.secrets import set_keys
from diegod.raftbbs.controllers.databases.steps.valkey_repair import save_transactions
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.resources import VolumeApi
from diegod.rpc.methods.workloads import LrpApi, TaskScheduleApi
from diegod.specs.databases.configuration import merged_configuration
from diegod.specs.databases.parts import DatabaseParts, database_parts
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.task_pb2 import DesireScheduleRequest
from diegod.v1.volume_pb2 import CreateVolumeRequest, UpdateVolumeRequest


def create_volume(work: DatabaseWork) -> Steps[None]:
    yield from await_deleted_volume(work)
    if not work.database.parts.has_volume:
        request = CreateVolumeRequest(name=work.database.volume_name, domain=work.domain)
        request.size_mb = work.change.size_mb or DEFAULT_VOLUME_MB
        request.cell_id = "" if _starts_as_members(work) else work.change.cell_id
        yield from call(VolumeApi.CREATE, request)


def resize_volume(work: DatabaseWork) -> Steps[None]:
    if size_mb := work.change.size_mb:
        request = UpdateVolumeRequest(name=work.database.volume_name, size_mb=size_mb)
        yield from call(VolumeApi.UPDATE, request)


def start_new_server(work: DatabaseWork) -> Steps[None]:
    """Leave an existing server unchanged."""
    if server := work.database.parts.server:
        yield from schedule_trial(work, replicas=work.database.record.replicas)
        yield from await_rollout(work, server)
    else:
        work.announce(f"Starting {work.name}")
        yield from start_server(work, replicas=MEMBERS if _starts_as_members(work) else 1)


def _starts_as_members(work: DatabaseWork) -> bool:
    return work.operation.kind == DatabaseOperation.CREATE and work.change.replicas == MEMBERS


def start_single_server(work: DatabaseWork) -> Steps[None]:
    if not work.database.parts.has_members:
        yield from save_transactions(work)
        is_new = work.operation.kind == DatabaseOperation.RESTORE
        work.announce(f"{'Starting' if is_new else 'Updating'} {work.name}")
        yield from start_server(work, replicas=1)


def start_server(
    work: DatabaseWork, *, replicas: int, is_first_member: bool = False
) -> Steps[None]:
    """Store the server with the requested changes. It retains all others, also concurrent ones."""
    if replicas == MEMBERS and not is_first_member:
        yield from store_certificate(work)
        request = UpdateVolumeRequest(name=work.database.volume_name, replicated_by=work.name)
        yield from call(VolumeApi.UPDATE, request)
    while True:
        if work.operation.kind in (DatabaseOperation.UPDATE, DatabaseOperation.CONVERT):
            work.database.require_server()  # it must not undo `lrp rm`
        definition, revision = wanted_parts(work, replicas).server, _server_revision(work)
        definition.instances = 1 if is_first_member else definition.instances
        desire = DesireLrpRequest(definition=definition, expected_revision=revision, by_name=True)
        try:
            reply = yield from call(LrpApi.DESIRE, desire)
            break
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_CONFLICT or revision == _server_revision(work):
                raise
    yield from schedule_trial(work, replicas=replicas)
    yield from await_rollout(work, reply.desired_lrp)


def _server_revision(work: DatabaseWork) -> int:
    return server.provenance.revision if (server := work.database.parts.server) else 0


def wanted_parts(work: DatabaseWork, replicas: int, *, has_quota: bool = False) -> DatabaseParts:
    """Apply the operation's changes to the present record and definition."""
    database, change, stored = work.database, work.change, work.stored
    wanted, server = deepcopy(database.record), database.parts.server
    set_configuration(wanted, merged_configuration(wanted, change.settings, change.extensions))
    if not (server and change.replicas > replicas):  # the members get it, which saves a restart
        wanted.memory_mb = change.memory_mb or wanted.memory_mb
    if stored.HasField("image"):
        wanted.image.CopyFrom(stored.image)
    wanted.replicas, wanted.is_preview = replicas, wanted.is_preview or stored.is_preview
    present = latest_definition(work.state, server) if server else None
    if present and stored.secret_version:
        # The server reads its secret at its start, and a changed variable restarts it.
        present.environment_variables["DATABASE_SECRET_VERSION"] = str(stored.secret_version)
    return database_parts(wanted, work.engine, present, has_quota=has_quota)


def schedule_trial(work: DatabaseWork, *, replicas: int) -> Steps[None]:
    if work.engine.has_archive and work.database.parts.volume:
        has_quota = bool((yield from quota_mb(work.domain)))
        if trial := wanted_parts(work, replicas, has_quota=has_quota).trial:
            yield from call(TaskScheduleApi.DESIRE, DesireScheduleRequest(definition=trial))


def store_certificate(work: DatabaseWork) -> Steps[None]:
    if not work.database.has_key(MEMBER_KEY):
        hosts = [member_host(work.name, each) for each in range(MEMBERS)]
        yield from set_keys(work, {MEMBER_KEY: work.supply.certificate(hosts)})

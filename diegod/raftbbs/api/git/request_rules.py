"""The requests that a deployment's credential may send. Every other one is denied."""

from typing import Any

from diegod.models.databases.names import secret_name, volume_name
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.git.app_limits import AppLimits, require
from diegod.raftbbs.api.workloads.naming import is_by_name
from diegod.raftbbs.core.resources.scoped_names import lrp_in, task_in
from diegod.specs.databases.credentials import binding_of
from diegod.v1 import app_pb2 as apps
from diegod.v1 import lrp_pb2 as lrps
from diegod.v1 import task_pb2 as tasks
from diegod.v1.container_pb2 import ExecRequest
from diegod.v1.database_pb2 import (
    AwaitDatabaseRequest,
    ChangeDatabaseRequest,
    CreateDatabaseRequest,
    UpdateDatabaseRequest,
)
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.image_pb2 import PullImageRequest
from diegod.v1.imported_image_pb2 import KeepImageRequest
from diegod.v1.ingress_pb2 import RetryCertificatesRequest
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task
from diegod.v1.secret_pb2 import RemoveSecretRequest, SetSecretRequest
from diegod.v1.stream_pb2 import ReadLogsRequest
from diegod.v1.volume_pb2 import BackUpVolumeRequest, CreateVolumeRequest

#: These need no check of their requests. The replies of lists are filtered.
UNCHECKED = frozenset(
    f"diegod.v1.{service}Service/{verb}"
    for service, verbs in {
        "App": "List",
        "Cell": "Get List",
        "Cluster": "GetBbsStatus GetNetwork GetStatus GetVersion",
        "Database": "Get List",
        "Domain": "List",
        "Event": "Watch",
        "Git": "GetJob Report Review",
        "Image": "Resolve",
        "ImportedImage": "List Send",
        "Ingress": "Get",
        "Lrp": "List ListInstances",
        "Machine": "ListEndpoints",
        "Secret": "List",
        "Setting": "List",
        "Task": "List",
        "Volume": "List",
    }.items()
    for verb in verbs.split()
)
ROLLOUT_WRITES = (lrps.DesireLrpRequest, lrps.ControlLrpRequest, lrps.RemoveLrpRequest)
_ABOUT_APP = (
    *(apps.LockAppRequest, apps.UnlockAppRequest, apps.UpdateAppRequest, apps.GetAppRequest),
    *(apps.FinishReleaseRequest, apps.ListReleasesRequest),
)


def created_records(request: Any) -> list[str]:
    """Return each KIND/NAME that a preview must own for this request."""
    match request:
        case apps.LockAppRequest():
            return [f"app/{request.name}"]
        case lrps.DesireLrpRequest() if not request.definition.app:
            return [f"lrp/{name_of(request.definition)}"]
        case CreateVolumeRequest():
            return [f"volume/{request.name}"]
        case SetSecretRequest() | RemoveSecretRequest():
            return [f"secret/{request.name}"]
        case UpdateDatabaseRequest():  # For 0.6 only: its runner creates a database from its parts
            return [f"secret/{secret_name(request.name)}"]
        case CreateDatabaseRequest() | ChangeDatabaseRequest():
            name, domain = request.definition.name, request.definition.domain or DEFAULT_DOMAIN
            return [
                f"secret/{secret_name(name)}",
                f"volume/{volume_name(domain, name)}",
                f"lrp/{name}",
            ]
    return []


def check_request(limits: AppLimits, method_name: str, request: Any) -> None:
    """Raise DomainError unless the deployment may send this request.

    The caller has already checked the request's domain and `created_records`.
    """
    app, is_preview = limits.app, limits.scope.is_preview
    match request:
        case apps.GetAppRequest() if not is_preview:
            pass  # a copy reads the protection of its original, and the guard removes the rest
        case _ if isinstance(request, _ABOUT_APP):
            _check_app_request(limits, request)
        case _ if isinstance(request, ROLLOUT_WRITES):
            _check_rollout(limits, request)
        case apps.AddReleaseRequest():
            require(request.release.app == app.name, "change another app")
            limits.check_image(request.release.image)
            limits.check_config(request.release.config)
        case tasks.DesireTaskRequest():
            limits.check_task(request.definition)
            require(request.app_lock_token or not request.definition.app, "omit the app's lock")
        case PullImageRequest():
            limits.check_image(request.image)
        case KeepImageRequest():
            require(request.is_layer and request.app == app.name, "import an image")
        case CreateVolumeRequest():
            limits.check_names([f"read-only volume {request.name}"])
            is_plain = not (request.driver or request.driver_options)
            require(is_plain or limits.state.volume(request.name), "choose a volume driver")
        case BackUpVolumeRequest():
            bindings = (binding_of(each.removeprefix("secret ")) for each in limits.attached.names)
            volumes = {volume_name(app.domain, x.database) for x in bindings if x.name == app.name}
            require(request.name in volumes, "back up anything but the databases of its app")
        case SetSecretRequest() | RemoveSecretRequest():
            require(is_preview, "change a secret")
            require(not getattr(request, "copied_from", ""), "copy a secret")
        case UpdateDatabaseRequest():
            require(is_preview, "change a database")
        case CreateDatabaseRequest() | ChangeDatabaseRequest():
            require(is_preview, "change a database")
            require(not request.HasField("repository"), "give a database a repository")
            is_plain = request.definition.replicas <= 1 and not request.definition.cell_id
            require(is_plain, "choose the cells of a database")
        case AwaitDatabaseRequest():
            require(f"lrp/{request.name}" in limits.scope.branch.owned, "watch another database")
        case _:
            _check_access(limits, method_name, request)


def _check_app_request(limits: AppLimits, request: Any) -> None:
    require(request.name == limits.app.name, "access another app")
    if isinstance(request, apps.LockAppRequest):
        request.create &= limits.scope.is_preview  # it must not undo a concurrent `app rm`
    elif isinstance(request, apps.UpdateAppRequest):
        require(not request.HasField("expires_in_ms"), "change the app's expiry")
        has_schedule = request.HasField("set_schedule") or request.remove_schedule
        require(not has_schedule, "change a schedule without a release")
        require(not request.draft_config.removed_processes, "set removed_processes")
        limits.check_config(request.draft_config)


def _check_rollout(limits: AppLimits, request: Any) -> None:
    state = limits.state
    if isinstance(request, lrps.DesireLrpRequest):
        definition = request.definition
        limits.check_lrp(definition)
        require(request.app_lock_token or not definition.app, "omit the app's lock")
        if not is_by_name(request):
            row = state.desired_lrp(definition.process_guid)
            is_same = row and limits.owns(row) and name_of(row) == name_of(definition)
            require(is_same, "choose the guid of an LRP")
        return
    row = state.desired_lrp(request.process_guid)
    require(request.app_lock_token and (row is None or limits.owns(row)), "change another LRP")
    if isinstance(request, lrps.ControlLrpRequest) and request.verb != request.STOP:
        require(request.verb == request.ROLLBACK and request.to_version, "control an LRP")
        for each in state.lrp_versions(request.process_guid):
            if each.version == request.to_version:
                stored = state.lrp_definition(request.process_guid, each.definition_revision)
                limits.check_version(LrpDefinition.FromString(stored or b""))


def _check_access(limits: AppLimits, method_name: str, request: Any) -> None:
    """Deny access to workloads outside the app.

    The handler reports a missing record, except for containers, which can outlive their records.
    """
    state, domain = limits.state, getattr(request, "in_domain", "")
    row: Task | DesiredLrp | ActualLrp | None = None
    match request:
        case tasks.GetTaskRequest() | tasks.CancelTaskRequest():
            guid = request.task_guid
            row = task_in(state, domain, guid) if domain else state.task(guid)
        case lrps.GetLrpRequest() | lrps.LrpHistoryRequest() | RetryCertificatesRequest():
            guid = request.process_guid
            row = lrp_in(state, domain, guid) if domain else state.desired_lrp(guid)
        case ExecRequest() if request.HasField("begin"):
            require(request.begin.HasField("forward") or limits.scope.is_preview, "run a command")
            row = state.actual_lrp(request.begin.instance_guid) or ActualLrp()
        case ReadLogsRequest():
            row = _log_owner(limits, request) or Task()
        case _:
            require(isinstance(request, ExecRequest), f"call {method_name}")
    require(row is None or limits.owns(row), "access a workload outside its app")


def _log_owner(limits: AppLimits, request: ReadLogsRequest) -> Task | ActualLrp | None:
    state, guid = limits.state, request.instance_guid
    former = ActualLrp(process_guid=request.former_process_guid, index=request.former_index)
    if guid and former.process_guid and any(x.instance_guid == guid for x in state.story(former)):
        return former
    return state.actual_lrp(guid) if guid else state.task(request.task_guid)

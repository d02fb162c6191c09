"""Tests an update's memory and settings before it changes anything, and applies the settings."""

from diegod.database_tools.configuration_variables import settings_text
from diegod.models.databases.servers import ROLES_TOOLS_VERSION, tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps, call
from diegod.raftbbs.controllers.databases.steps.programs import run_in_server, running_server
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.resources import VolumeApi
from diegod.specs.databases.configuration import merged_configuration
from diegod.v1.volume_pb2 import ListVolumesRequest, VolumeStatus


def reported_status(work: DatabaseWork) -> Steps[VolumeStatus]:
    """Return the database's volume, with the report of its server."""
    reply = yield from call(VolumeApi.LIST, ListVolumesRequest(with_databases=True))
    name = work.database.volume_name
    return next((each for each in reply.volumes if each.volume.name == name), VolumeStatus())


def check_memory(work: DatabaseWork) -> Steps[None]:
    memory_mb, data_mb_max = work.change.memory_mb, work.engine.data_mb_max
    if data_mb_max and 0 < memory_mb < work.database.record.memory_mb:
        data_mb = (yield from reported_status(work)).database.report.data_bytes >> 20
        if data_mb >= (limit_mb := data_mb_max(memory_mb)):
            why = f"{work.name} has {data_mb} MB of data, but -m {memory_mb} allows {limit_mb}"
            raise DeployError(Reason.RESOURCE_CONFLICT, f"{why} MB. Delete keys first, or raise -m")


def check_settings(work: DatabaseWork) -> Steps[None]:
    """Test the settings next to the running server, so that a mistake causes no restart."""
    record, change = work.database.record, work.change
    settings = merged_configuration(record, change.settings, ()).settings
    can_test = record.tools_version >= ROLES_TOOLS_VERSION and running_server(work, work.database)
    if settings and (change.settings or change.memory_mb) and can_test:
        command = tool_command("overrides", "check", str(change.memory_mb or record.memory_mb))
        what = "use these settings, so nothing was changed"
        yield from run_in_server(work, what, command, settings_text(settings))


def apply_settings(work: DatabaseWork) -> Steps[None]:
    has_changes = work.change.settings or work.change.extensions
    if has_changes and not work.database.require_server().stopped:
        what, command = "apply its settings and extensions", tool_command("overrides", "finish")
        yield from run_in_server(work, what, command, is_long=True)

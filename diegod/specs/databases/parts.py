"""Derives a database's server and trial restores from its record."""

from typing import NamedTuple

from diegod.database_tools.configuration_variables import (
    EXTENSIONS_VARIABLE,
    SETTINGS_VARIABLE,
    settings_text,
)
from diegod.database_tools.layout import MEMBERS
from diegod.models.databases.servers import PACKAGES_TAG, PREVIEW_TAG, VERSION_TAG
from diegod.specs.databases.definitions import server_definition, updated_server
from diegod.specs.databases.engine import ManagedEngine
from diegod.specs.databases.members import make_member
from diegod.specs.databases.restores import trial_schedule
from diegod.specs.databases.tool_bundle import mount_plugin_tools
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition, TaskScheduleDefinition


class DatabaseParts(NamedTuple):
    server: LrpDefinition
    trial: TaskScheduleDefinition | None


def database_parts(
    record: Database,
    engine: ManagedEngine,
    present: LrpDefinition | None = None,
    *,
    has_quota: bool = False,
) -> DatabaseParts:
    """Return the parts that a record needs.

    `present` is the server's definition, whose other changes by `lrp update` remain. `has_quota`:
    the domain has a memory quota.
    """
    domain, name, image = record.domain, record.name, record.image
    memory_mb = record.memory_mb or engine.memory_mb
    if present is None:
        server = server_definition(domain, name, engine, image.rootfs, memory_mb)
    else:
        server = updated_server(present, image.rootfs, memory_mb)
    mount_plugin_tools(server, engine)
    server.metric_tags.update({VERSION_TAG: image.version, PACKAGES_TAG: image.packages})
    for variable, text in (
        (SETTINGS_VARIABLE, settings_text(record.settings)),
        (EXTENSIONS_VARIABLE, " ".join(record.extensions)),
    ):
        server.environment_variables[variable] = text
        if not text:
            del server.environment_variables[variable]
    server.update.watch_ms = 0  # a crash or a reboot must not undo an update that has succeeded
    if record.is_preview:
        server.metric_tags[PREVIEW_TAG] = "true"
    if record.replicas == MEMBERS:
        make_member(server)
        server.instances = MEMBERS
    else:  # 0.5 allowed any number, and 0 is a way to stop it
        server.instances = min(server.instances, 1)
    trial = None
    if engine.has_archive and not record.is_preview:
        trial = trial_schedule(server, record.created_at.ToDatetime(), has_quota=has_quota)
    return DatabaseParts(server, trial)

"""Keeps a database's record consistent with its parts.

`lrp update` changes the server, and the brain rolls it back. The record has the result, so that no
later operation undoes it.
"""

import re
from copy import deepcopy

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.database_tools.configuration_variables import (
    EXTENSIONS_VARIABLE,
    SETTINGS_VARIABLE,
    parse_settings,
)
from diegod.database_tools.layout import MEMBERS
from diegod.models.databases import servers
from diegod.models.databases.operations import is_active
from diegod.models.databases.records import StoredParts, data_format_of, name_in, set_configuration
from diegod.models.timestamps import nanoseconds, stamp
from diegod.raftbbs.core.databases.inference import first_operation, infer_operation, set_operation
from diegod.v1.database_pb2 import Database, DatabaseConfiguration, DatabaseImage
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import DesiredLrp

#: The prefix of a key of the secret, followed by the memory of a removed server. A store of
#: 0.5 has it instead of a record.
MEMORY_KEY = "memory."


def new_record(parts: StoredParts) -> Database:
    """Return the record of a database that has just got its secret, or that 0.5 has stored."""
    secret, data_format = parts.secret, data_format_of(parts.secret)
    sizes = (re.fullmatch(re.escape(MEMORY_KEY) + "([0-9]{1,9})", each) for each in secret.keys)
    record = Database(
        name=name_in(secret),
        domain=secret.domain,
        engine=data_format.partition("-")[0],
        data_format=data_format,
        memory_mb=next((int(each[1]) for each in sizes if each), 0),
        replicas=1,
    )
    set_operation(record, first_operation(parts, record.memory_mb > 0), secret.since, secret.by)
    return followed(record, parts, parts, secret.since, secret.by)


def followed(
    record: Database, before: StoredParts, parts: StoredParts, now: Timestamp, by: str
) -> Database:
    """Return the record after a command has changed `before` to `parts`."""
    new = deepcopy(record)
    new.has_server = parts.server is not None
    if volume := parts.volume:
        new.size_mb = volume.size_mb
        new.created_at.CopyFrom(volume.created_at)
    if parts.server or parts.has_members or parts.has_data:
        new.replicas = MEMBERS if parts.has_members else 1
    if server := parts.server:
        _follow_server(new, server, parts.image)
    elif not parts.has_volume:  # any tools can start on an empty volume
        new.tools_version = 0
    if not is_active(record.operation):
        infer_operation(new, before, parts, now, by)
    return new


def options_of(record: Database) -> tuple[object, ...]:
    """Return the values whose change gives the record a new revision."""
    sizes = record.memory_mb, record.size_mb, record.replicas
    return *sizes, record.settings, record.extensions, record.has_server, record.image.rootfs


def confirm_packages(image: DatabaseImage, newer: DatabaseImage, at_ns: int) -> None:
    """Give the image the time of a newer build, if that has the same packages."""
    checked_ns = min(nanoseconds(newer.checked_at), at_ns)
    if newer.packages == image.packages and checked_ns > nanoseconds(image.checked_at):
        image.checked_at.CopyFrom(stamp(checked_ns))


def _follow_server(record: Database, server: DesiredLrp, image: ImportedImage | None) -> None:
    record.memory_mb = server.definition.memory_mb or server.needs.resources.memory_mb
    if not server.HasField("definition"):
        return
    rootfs, tags = server.definition.rootfs, server.definition.metric_tags
    record.tools_version = servers.tools_version(server.definition)
    record.is_preview = servers.PREVIEW_TAG in tags
    variables = server.definition.environment_variables
    configuration = DatabaseConfiguration(
        settings=parse_settings(variables.get(SETTINGS_VARIABLE, "")),
        extensions=variables.get(EXTENSIONS_VARIABLE, "").split(),
    )
    set_configuration(record, configuration)
    if record.image.rootfs != rootfs:
        record.image.CopyFrom(DatabaseImage(rootfs=rootfs, checked_at=image and image.since))
    record.image.version = tags.get(servers.VERSION_TAG, "")
    record.image.packages = tags.get(servers.PACKAGES_TAG, "")

"""Creates a database's record from its stored parts, and keeps it consistent with them.

Clients write the parts, `lrp update` changes the server, and the brain rolls it back.
So the record follows the parts, and an operation finishes when they show its result.
"""

import re
from copy import deepcopy
from typing import NamedTuple

from google.protobuf.timestamp_pb2 import Timestamp

from diegod.database_tools.configuration_variables import (
    EXTENSIONS_VARIABLE,
    SETTINGS_VARIABLE,
    parse_settings,
)
from diegod.database_tools.layout import MEMBERS, REPOSITORY_KEY, RESTORING_KEY
from diegod.models.databases import servers
from diegod.models.databases.names import PREFIX, is_valid_name
from diegod.models.definitions.features import DATABASE_MEMBERS
from diegod.v1.database_pb2 import Database, DatabaseConfiguration, DatabaseImage, DatabaseOperation
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import DesiredLrp, Volume
from diegod.v1.secret_pb2 import Secret

#: The prefix of a key of the secret, followed by the memory of a removed server. A store of
#: 0.5 has it instead of a record.
MEMORY_KEY = "memory."
DATA_FORMAT = re.compile("[a-z0-9]+-[0-9.]+-debian-[0-9]+")
_Operation = DatabaseOperation
_STARTS = (_Operation.CREATE, _Operation.RESTORE)


class StoredParts(NamedTuple):
    secret: Secret
    volume: Volume | None = None
    lrp: DesiredLrp | None = None  # with the database's name. A client can lack its definition
    image: ImportedImage | None = None  # of that LRP

    @property
    def server(self) -> DesiredLrp | None:
        return self.lrp if self.lrp and servers.is_server(self.lrp, name_in(self.secret)) else None

    @property
    def has_volume(self) -> bool:
        return self.volume is not None and not self.volume.removing

    @property
    def has_data(self) -> bool:
        return self.volume is not None and self.has_volume and bool(self.volume.folders)

    @property
    def has_members(self) -> bool:
        """Whether it runs under Patroni. During a conversion, only its LRP shows that."""
        is_marked = self.volume is not None and self.volume.replicated_by != ""
        server = self.server
        return is_marked or (server is not None and DATABASE_MEMBERS in server.needs.features)


def name_in(secret: Secret) -> str:
    """Return the name of the database that would have this secret, or ""."""
    name = secret.name.removeprefix(PREFIX)
    return name if name != secret.name and is_valid_name(name) else ""


def data_format_of(secret: Secret) -> str:
    """Return "" unless this is the secret of a database."""
    return next(filter(DATA_FORMAT.fullmatch, secret.keys), "") if name_in(secret) else ""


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
    kind = _Operation.NONE
    if not (parts.server or parts.has_data):
        had_data = parts.volume.removing if parts.volume else record.memory_mb > 0
        kind = _after_data_removal(secret) if had_data else _Operation.CREATE
    if RESTORING_KEY in secret.keys:
        kind = _Operation.RESTORE
    set_operation(record, _Operation(kind=kind), secret.since, secret.by)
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
    kind = _unfinished(record.operation.kind, before, parts)
    # A restore that a conversion follows has the members' memory, also after it becomes a creation.
    member_mb = record.operation.memory_mb if record.operation.kind in _STARTS else 0
    if member_mb and parts.server and not parts.has_members:
        kind = _Operation.CONVERT
    if kind != record.operation.kind:
        set_operation(new, _Operation(kind=kind, memory_mb=member_mb), now, by)
    return new


def set_operation(record: Database, operation: DatabaseOperation, now: Timestamp, by: str) -> None:
    record.ClearField("operation")
    if operation.kind:
        record.operation.CopyFrom(operation)
        record.operation.since.CopyFrom(now)
        record.operation.by = by


def set_configuration(record: Database, configuration: DatabaseConfiguration) -> None:
    record.settings.clear()
    record.settings.update(configuration.settings)
    record.extensions[:] = configuration.extensions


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


def _unfinished(
    kind: DatabaseOperation.Kind.ValueType, before: StoredParts, parts: StoredParts
) -> DatabaseOperation.Kind.ValueType:
    """Return the operation that is unfinished after a command, if `kind` was before it."""
    if (server := parts.server) is None:
        return _without_server(kind, before, parts)
    if before.server is None or kind in _STARTS:
        kind = _Operation.NONE  # the brain does the rest
    elif kind == _Operation.RECOVER and before.server.stopped and not server.stopped:
        kind = _Operation.NONE
    if parts.has_members and kind in (_Operation.NONE, _Operation.CONVERT):
        return _Operation.NONE if server.instances == MEMBERS else _Operation.CONVERT
    return kind


def _without_server(
    kind: DatabaseOperation.Kind.ValueType, before: StoredParts, parts: StoredParts
) -> DatabaseOperation.Kind.ValueType:
    is_recorded = kind in (_Operation.DELETE, _Operation.RESTORE)  # a restore can start again
    if before.has_volume and not parts.has_volume and not is_recorded:
        return _after_data_removal(parts.secret)
    if kind == _Operation.DELETE and parts.has_volume and not before.has_volume:
        kind = _Operation.CREATE
    if kind in _STARTS:  # a finished restore only needs a server
        return _Operation.RESTORE if RESTORING_KEY in parts.secret.keys else _Operation.CREATE
    return kind if kind == _Operation.DELETE else _Operation.NONE


def _after_data_removal(secret: Secret) -> DatabaseOperation.Kind.ValueType:
    """Assume a deletion, unless that would delete the key of an archive which can be restored."""
    return _Operation.NONE if REPOSITORY_KEY in secret.keys else _Operation.DELETE

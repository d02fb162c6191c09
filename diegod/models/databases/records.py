"""The stored parts of a database: its secret, its volume and its server."""

import re
from typing import NamedTuple

from diegod.models.databases import servers
from diegod.models.databases.names import PREFIX, is_valid_name, short_command
from diegod.models.definitions.features import DATABASE_MEMBERS
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.v1.database_pb2 import Database, DatabaseConfiguration
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import DesiredLrp, Volume
from diegod.v1.secret_pb2 import Secret

DATA_FORMAT = re.compile("[a-z0-9]+-[0-9.]+-debian-[0-9]+")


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
    def cell_id(self) -> str:
        """The cell that has its data, or "" if none is chosen yet."""
        volume = self.volume or Volume()
        return volume.folders[0].cell_id if volume.folders else volume.cell_id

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


def set_configuration(record: Database, configuration: DatabaseConfiguration) -> None:
    record.settings.clear()
    record.settings.update(configuration.settings)
    record.extensions[:] = configuration.extensions


def no_server(record: Database) -> DeployError:
    return DeployError(
        Reason.RESOURCE_CONFLICT,
        f"database {record.name} has no server, because it was removed or is incomplete. "
        f"To start it with its data: {short_command(record, 'db create')}",
    )


def not_running(record: Database, server: DesiredLrp) -> DeployError:
    fix = short_command(record, "lrp start" if server.stopped else "explain")
    why = f"database {record.name} is not running. Run: {fix}"
    return DeployError(Reason.RESOURCE_CONFLICT, why)


def require_roles_tools(record: Database, what: str) -> None:
    if record.tools_version < servers.ROLES_TOOLS_VERSION:
        why = f"the tools of database {record.name} are too old for {what}"
        fix = f"First run this, which restarts its server: {short_command(record, 'db update')}"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")

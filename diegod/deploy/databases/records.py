"""Reads a database's record together with its parts."""

import asyncio
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from diegod.deploy.lookup.workloads import caller_domain
from diegod.engines.registry import engine_of, why_missing
from diegod.models.databases.names import PREFIX, short_command, volume_name
from diegod.models.databases.records import StoredParts, data_format_of, no_server
from diegod.models.databases.servers import is_server
from diegod.models.deploy_errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.printable import one_line
from diegod.models.network.workload_names import name_of
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.database_pb2 import (
    Database,
)
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class StoredDatabase:
    record: Database
    known_engine: ManagedEngine | None  # None: this process lacks its plugin
    secret: Secret
    volume: VolumeStatus | None = None
    #: None after `db rm`, and before `db create` has finished. Lists omit its definition.
    lrp: DesiredLrp | None = None

    @property
    def name(self) -> str:
        return self.record.name

    @property
    def domain(self) -> str:
        return self.record.domain

    @property
    def engine(self) -> ManagedEngine:
        return self.require_engine()

    @property
    def missing_plugin(self) -> str:
        """Why this process cannot use the database's engine, or ""."""
        return "" if self.known_engine else why_missing(self.record.engine)

    @property
    def parts(self) -> StoredParts:
        return StoredParts(self.secret, self.volume.volume if self.volume else None, self.lrp)

    @property
    def volume_name(self) -> str:
        return volume_name(self.domain, self.name)

    @property
    def cell_id(self) -> str:
        """The cell that has its data, or "" if none is chosen yet."""
        return self.parts.cell_id

    @property
    def cell_ids(self) -> dict[int, str]:
        """The cell of each member that has a directory."""
        return {x.index: x.cell_id for x in (self.volume or VolumeStatus()).volume.folders}

    @property
    def has_members(self) -> bool:
        return self.parts.has_members

    def with_server(self, lrp: DesiredLrp | None) -> "StoredDatabase":
        """Return the database with a server that was read later, or with its definition."""
        return replace(self, lrp=lrp)

    def command(self, verb: str, *arguments: str) -> str:
        """Return a command for a message, such as `diegod db show NAME` for the verb "db show"."""
        return short_command(self.record, verb, *arguments)

    def require_engine(self) -> ManagedEngine:
        if self.known_engine is None:
            raise missing_engine(self.record)
        return self.known_engine

    def require_lrp(self) -> DesiredLrp:
        if self.lrp is None:
            raise no_server(self.record)
        return self.lrp


def missing_engine(record: Database) -> DeployError:
    why = f"database {record.name} is {record.data_format}, but {why_missing(record.engine)}"
    return DeployError(Reason.RESOURCE_CONFLICT, why)


def databases_of(
    records: Iterable[Database],
    secrets: Iterable[Secret],
    volumes: Iterable[VolumeStatus],
    lrps: Iterable[DesiredLrp],
) -> Iterator[StoredDatabase]:
    """Join the records with their parts."""
    known = {(each.domain, each.name): each for each in records}
    stored = {(each.volume.domain, each.volume.name): each for each in volumes}
    servers = {(x.domain, name_of(x)): x for x in lrps if is_server(x, name_of(x))}
    for secret in filter(data_format_of, secrets):
        key = secret.domain, secret.name.removeprefix(PREFIX)
        status, lrp = stored.get((secret.domain, volume_name(*key))), servers.get(key)
        if record := known.get(key):
            yield StoredDatabase(record, engine_of(record), secret, status, lrp)


async def list_databases(
    client: "Client", domain: str = "", *, with_reports: bool = False
) -> list[StoredDatabase]:
    """List the databases of a domain, or by default all that the caller may see.

    `with_reports` queries their cells.
    """
    secrets = [x for x in await client.secrets.list(domain=domain) if x.name.startswith(PREFIX)]
    if not secrets:
        return []
    records, volumes, lrps = await asyncio.gather(
        client.databases.list(domain=domain),
        client.volumes.list(with_databases=with_reports),
        client.lrps.list(domain=domain),
    )
    return list(databases_of(records, secrets, volumes, lrps))


async def find_database(
    client: "Client", name: str, domain: str = "", *, with_reports: bool = False
) -> StoredDatabase:
    """Return a database with its server's definition. The default domain is the caller's."""
    domain = domain or caller_domain(client)
    listed = await list_databases(client, domain, with_reports=with_reports)
    known = {each.name: each for each in listed}
    if (found := known.get(name)) is None:
        # For 0.6 only: its members lack this method, whose error also names a failed creation.
        try:
            await client.databases.get(name, domain=domain)
        except DomainError as error:
            if error.reason is Reason.RESOURCE_NOT_FOUND:
                raise as_deploy_error(error) from None
        near = closest(name, known)
        raise DeployError(
            Reason.RESOURCE_NOT_FOUND,
            f'database "{one_line(name)}" not found in domain {domain}. '
            + (f"Did you mean {near}?" if near else "See diegod db ls"),
        )
    if found.lrp is None:
        return found
    return found.with_server((await client.lrps.get(found.lrp.process_guid)).desired_lrp)

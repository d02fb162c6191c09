"""Finds the records of databases. A database exists for as long as its secret does."""

import asyncio
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from diegod.deploy.errors import DeployError
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.definitions.features import DATABASE_MEMBERS
from diegod.models.errors import Reason
from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.printable import one_line
from diegod.models.network.workload_names import name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.databases.engine import DatabaseEngine
from diegod.specs.databases.engines import engine_of_secret
from diegod.specs.databases.names import PREFIX, volume_name
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.secret_pb2 import Secret
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client

#: The prefix of a key of the secret. The size follows it, because clients cannot read values.
MEMORY_KEY = "memory."


@dataclass(frozen=True)
class StoredDatabase:
    name: str
    engine: DatabaseEngine
    secret: Secret
    volume: VolumeStatus | None = None
    #: None after `db rm`, and before `db create` has finished. Lists omit its definition.
    lrp: DesiredLrp | None = None

    @property
    def domain(self) -> str:
        return self.secret.domain

    @property
    def volume_name(self) -> str:
        return volume_name(self.domain, self.name)

    @property
    def cell_id(self) -> str:
        """The cell that has its data, or "" if none is chosen yet."""
        volume = (self.volume or VolumeStatus()).volume
        return volume.folders[0].cell_id if volume.folders else volume.cell_id

    @property
    def cell_ids(self) -> dict[int, str]:
        """The cell of each member that has a directory."""
        return {x.index: x.cell_id for x in (self.volume or VolumeStatus()).volume.folders}

    @property
    def has_members(self) -> bool:
        """Whether it runs under Patroni. During a conversion, only its LRP shows that."""
        is_marked = self.volume is not None and self.volume.volume.replicated_by != ""
        return is_marked or (self.lrp is not None and DATABASE_MEMBERS in self.lrp.needs.features)

    @property
    def retained_memory_mb(self) -> int:
        """The memory of its removed server, or 0."""
        sizes = (x.removeprefix(MEMORY_KEY) for x in self.secret.keys if x.startswith(MEMORY_KEY))
        return next((int(each) for each in sizes if each.isdecimal()), 0)

    def command(self, verb: str, *arguments: str) -> str:
        """Return a command for a message, such as `diegod db show NAME` for the verb "db show"."""
        domain = () if self.domain == DEFAULT_DOMAIN else ("-d", self.domain)
        return " ".join(("diegod", verb, self.name, *arguments, *domain))

    def require_lrp(self) -> DesiredLrp:
        if self.lrp is None:
            raise DeployError(
                Reason.RESOURCE_CONFLICT,
                f"database {self.name} has no server, because it was removed or is incomplete. "
                f"To start it with its data: {self.command('db create')}",
            )
        return self.lrp


def databases_of(
    secrets: Iterable[Secret], volumes: Iterable[VolumeStatus], lrps: Iterable[DesiredLrp]
) -> Iterator[StoredDatabase]:
    stored = {(each.volume.domain, each.volume.name): each for each in volumes}
    servers = {
        (name_of(each), use.volume, each.domain): each
        for each in lrps
        for use in each.needs.volumes
        if not each.removing
    }
    for secret in secrets:
        if engine := engine_of_secret(secret):
            name = secret.name.removeprefix(PREFIX)
            volume = volume_name(secret.domain, name)
            lrp = servers.get((name, volume, secret.domain))
            yield StoredDatabase(name, engine, secret, stored.get((secret.domain, volume)), lrp)


async def list_databases(
    client: "Client", domain: str = "", *, with_reports: bool = False
) -> list[StoredDatabase]:
    """List the databases of a domain, or by default all that the caller may see.

    `with_reports` queries their cells.
    """
    secrets = [x for x in await client.secrets.list(domain=domain) if x.name.startswith(PREFIX)]
    if not secrets:
        return []
    volumes, lrps = await asyncio.gather(
        client.volumes.list(with_databases=with_reports), client.lrps.list(domain=domain)
    )
    return list(databases_of(secrets, volumes, lrps))


async def find_database(
    client: "Client", name: str, domain: str = "", *, with_reports: bool = False
) -> StoredDatabase:
    """Return a database with its server's definition. The default domain is the caller's."""
    domain = domain or caller_domain(client)
    listed = await list_databases(client, domain, with_reports=with_reports)
    known = {each.name: each for each in listed}
    if (found := known.get(name)) is None:
        near = closest(name, known)
        raise DeployError(
            Reason.RESOURCE_NOT_FOUND,
            f'database "{one_line(name)}" not found in domain {domain}. '
            + (f"Did you mean {near}?" if near else "See diegod db ls"),
        )
    if found.lrp is None:
        return found
    return replace(found, lrp=(await client.lrps.get(found.lrp.process_guid)).desired_lrp)

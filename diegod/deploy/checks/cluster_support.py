"""Checks whether a cluster that is being upgraded supports the names and fields of a definition.

A BBS of an earlier release would store the new fields and ignore them, so the CLI checks first.
"""

from collections.abc import Collection
from typing import TYPE_CHECKING

from diegod.deploy.errors import DeployError
from diegod.deploy.lookup.workloads import or_none
from diegod.models.definitions.field_formats import NewerFields, newer_fields
from diegod.models.errors import DomainError, Reason
from diegod.models.network.exposure import EXPOSURE_FORMAT
from diegod.models.network.name_support import cell_obstacle, format_obstacle
from diegod.models.network.workload_names import guid_of
from diegod.models.validation.admission import Definition, Work
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def names_obstacle(client: "Client") -> str:
    """Return why the cluster does not support names per domain yet, or "" if it does."""
    why = format_obstacle((await client.bbs_status()).cluster_format)
    return why or cell_obstacle(status.cell for status in await client.cells.list())


async def check_format(client: "Client", definitions: Collection[Definition]) -> None:
    """Raise DeployError if the BBS would ignore a field of these definitions."""
    await require_format(client, max(filter(None, map(newer_fields, definitions)), default=None))


async def require_format(client: "Client", newer: NewerFields | None) -> None:
    if newer and (await client.bbs_status()).cluster_format < newer.cluster_format:
        raise DeployError(Reason.RESOURCE_CONFLICT, str(newer))


async def has_exposure(client: "Client") -> bool:
    """Whether the BBS applies `public` and `automatic_hostname`."""
    return (await client.bbs_status()).cluster_format >= EXPOSURE_FORMAT


async def name_conflict(client: "Client", new: Work) -> str:
    """Return why the domain cannot use the name of this new workload, or "" if it can."""
    name = guid_of(new)
    try:
        if isinstance(new, LrpDefinition):
            reply = await or_none(client.lrps.get(name))
            holder = reply.desired_lrp.domain if reply else ""
        else:
            task = await or_none(client.tasks.get(name))
            holder = task.domain if task else ""
    except DomainError as error:
        if error.reason is not Reason.PERMISSION_DENIED:
            raise
        where = "another domain"
    else:
        if holder in ("", new.domain):
            return ""
        where = f"domain {holder}"
    why = await names_obstacle(client)
    return why and (
        f"{name} is in {where}, and two domains cannot use the same name yet, because {why}"
    )

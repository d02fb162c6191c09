"""Checks whether the cluster supports the names and fields of a definition.

A BBS of the previous release would store the new fields and ignore them, so the CLI checks first.
"""

from collections.abc import Collection
from typing import TYPE_CHECKING

from diegod.deploy.lookup.workloads import or_none
from diegod.models.definitions.features import SCOPED_NAMES
from diegod.models.definitions.field_formats import format_problem, newer_fields
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import guid_of
from diegod.models.validation.admission import Definition, Work
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def supported_format(client: "Client") -> int:
    """Return the cluster's format. Raise DeployError if the cluster is too old for this client."""
    cluster_format = (await client.bbs_status()).cluster_format
    if why := format_problem(cluster_format):
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    return cluster_format


async def check_format(client: "Client", definitions: Collection[Definition]) -> None:
    """Raise DeployError if the BBS would ignore a field of these definitions."""
    newer = max(filter(None, map(newer_fields, definitions)), default=None)
    if newer and await supported_format(client) < newer.cluster_format:
        raise DeployError(Reason.RESOURCE_CONFLICT, str(newer))


async def names_obstacle(client: "Client") -> str:
    """Return why the cluster does not support names per domain, or "" if it does.

    A cell lacks them if one of its backends reaches services only through a proxy.
    """
    for cell in (status.cell for status in await client.cells.list()):
        if SCOPED_NAMES not in cell.features:
            return (
                f"cell {cell.cell_id} lacks {SCOPED_NAMES}: use other backends there, or remove it"
            )
    return ""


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
        f"{name} is in {where}, and two domains cannot use the same name, because {why}"
    )

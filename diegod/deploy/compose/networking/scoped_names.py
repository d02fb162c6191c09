"""Deploys a project without names per domain if a cell's backend does not support them."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.cluster_support import names_obstacle
from diegod.models.definitions.features import SCOPED_NAMES, used_by
from diegod.models.validation.admission import Work
from diegod.specs.apply_order import Document
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def drop_unsupported_names(
    caller: Caller, client: "Client", domain: str, documents: Iterable[Document]
) -> None:
    """Remove the fields that would keep the project's workloads off such a cell."""
    if not (why := await names_obstacle(client)):
        return
    if any(SCOPED_NAMES in lrp.needs.features for lrp in await client.lrps.list(domain=domain)):
        return  # dropping the fields now would remove the separation of its networks
    workloads = [each for each in documents if isinstance(each, Work)]
    if any(SCOPED_NAMES in used_by(each) for each in workloads):
        caller.note(f"aliases, host names, extra hosts and networks are ignored, because {why}")
    for each in workloads:
        each.hostname = ""
        del each.extra_hosts[:], each.networks[:]
        if isinstance(each, LrpDefinition):
            del each.aliases[:]
            each.resolve_to_self = False

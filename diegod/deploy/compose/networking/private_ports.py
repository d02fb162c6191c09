"""Closes the ports that a Compose file does not list under `ports`, despite `publish-all`.

The ports that the file does not list at all are closed to other domains too.
"""

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from diegod.models.definitions.field_formats import INFERRED_PORTS
from diegod.models.network.network_modes import uses_host_network
from diegod.specs.apply_order import Document
from diegod.specs.compose.networking.ports import is_published
from diegod.specs.compose.project import EXPOSED_TAG
from diegod.specs.plan import Action, Plan
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def close_unpublished_ports(client: "Client", documents: Iterable[Document]) -> None:
    lrps = [each for each in documents if isinstance(each, LrpDefinition)]
    for lrp in (each for each in lrps if not uses_host_network(each)):
        for port in (each for each in lrp.ports if not is_published(lrp, each)):
            port.public = False
    # For 0.6 only: the condition, because its members ignore `inferred`.
    if (await client.bbs_status()).cluster_format >= INFERRED_PORTS.cluster_format:
        for port in (port for lrp in lrps if EXPOSED_TAG in lrp.metric_tags for port in lrp.ports):
            port.inferred = True


def closing_notes(plans: Iterable[Plan]) -> Iterator[str]:
    """Report the services whose existing ports become private, or are closed to other domains."""
    for plan in (each for each in plans if each.action is Action.UPDATE):
        if _changes_existing_port(plan, ".public", "false"):
            yield (
                f"note: the ports of {plan.name} that are not listed under `ports` become private. "
                "Its automatic host name needs `x-diegod: {automatic_hostname: true}`"
            )
        if _changes_existing_port(plan, ".inferred", "true"):
            yield (
                f"note: the ports of {plan.name}'s image become closed to other domains. To keep "
                "one open, list it under `expose`"
            )


def _changes_existing_port(plan: Plan, field: str, value: str) -> bool:
    changed = {each.path for each in plan.changes}
    return any(
        each.path.endswith(field)
        and each.new == value
        and each.path.replace(field, ".container_port") not in changed
        for each in plan.changes
    )

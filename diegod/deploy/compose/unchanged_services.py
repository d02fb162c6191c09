"""Starts or replaces the services whose definitions a deployment did not change."""

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.ordered_start import start_in_order
from diegod.deploy.compose.service_graph import ServiceGraph
from diegod.specs.apply_order import Document
from diegod.specs.plan import Plan, PlanStep
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

_NO_REPLACEMENT = (PlanStep.CREATED, PlanStep.STOPPED)


async def start_unchanged(
    caller: Caller,
    client: "Client",
    lrps: Sequence[DesiredLrp],
    plans: Sequence[Plan],
    documents: Sequence[Document],
    recreate: Collection[str],
    cause: str,
) -> list[DesiredLrp]:
    """Start the LRPs that are stopped, have exited or have crashed. Restart those in `recreate`.

    `plans` has the plans of these LRPs in the same order, and those of other documents.
    """
    unchanged = []
    for lrp, plan in zip(lrps, (each for each in plans if each.kind == "lrp"), strict=True):
        is_new = not plan.revision or any(each.step not in _NO_REPLACEMENT for each in plan.steps)
        if lrp.stopped or not is_new:
            unchanged.append(lrp)
    graph = ServiceGraph(unchanged, (e for e in documents if isinstance(e, TaskDefinition)))
    started = await start_in_order(caller, client, graph, cause, restart=recreate, deploying=True)
    current = {each.process_guid: each for each in started}
    return [current.get(each.process_guid, each) for each in lrps]

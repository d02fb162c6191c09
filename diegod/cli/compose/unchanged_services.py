"""Starts or replaces the services whose definitions a deployment did not change."""

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from diegod.cli.compose.deployed import service_of
from diegod.specs.plan import Plan, PlanStep
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client

_NO_REPLACEMENT = (PlanStep.CREATED, PlanStep.STOPPED)


async def start_unchanged(
    client: "Client",
    lrps: Sequence[DesiredLrp],
    plans: Sequence[Plan],
    recreate: Collection[str],
    cause: str,
) -> list[DesiredLrp]:
    """Start the LRPs that are stopped or have exited, and restart those in `recreate`.

    `plans` has the plans of these LRPs in the same order, and those of other documents.
    """
    started = []
    for lrp, plan in zip(lrps, (each for each in plans if each.kind == "lrp"), strict=True):
        is_new = not plan.revision or any(each.step not in _NO_REPLACEMENT for each in plan.steps)
        restarts = service_of(lrp) in recreate and not is_new and not lrp.stopped
        action = ControlLrpRequest.RESTART if restarts else ControlLrpRequest.START
        if is_new and not lrp.stopped:
            started.append(lrp)
            continue
        current = (await client.lrps.control(lrp.process_guid, action, cause=cause)).desired_lrp
        current.definition.CopyFrom(lrp.definition)
        started.append(current)
    return started

"""Finds the services that a deployment does not have to wait for."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.specs.plan import Plan
from diegod.status.rollout.progress import RolloutProgress
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import Change, DesiredLrp
from diegod.world.concurrent_calls import ConcurrentCalls

if TYPE_CHECKING:
    from diegod.client import Client


async def settled_guids(
    client: "Client", lrps: Sequence[DesiredLrp], plans: Sequence[Plan]
) -> set[str]:
    """Return the unchanged LRPs that are already running. The plan has listed them.

    `plans` has the plans of these LRPs in the same order, and those of other documents.
    """
    pairs = zip(lrps, (each for each in plans if each.kind == "lrp"), strict=True)
    guids = [lrp.process_guid for lrp, plan in pairs if not plan.changes_something]
    async with ConcurrentCalls() as calls:
        reads = {guid: calls.start(client.lrps.get(guid)) for guid in guids}
        return {guid for guid, read in reads.items() if _is_up(await read)}


def _is_up(found: GetLrpReply) -> bool:
    lrp = found.desired_lrp
    progress = RolloutProgress(lrp, 0.0, awaited_revision=lrp.waiting.definition_revision)
    for row in found.instances:
        progress.observe(Change(actual_lrp=row), 0.0)
    verdict = progress.verdict(0.0)
    return verdict is not None and verdict.runs

"""`compose up --wait`: waits until the running services pass their health checks."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.deployed import deployed_project, service_of
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.lifecycle.instance_health import has_crashed, passes_status_check
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def wait_until_healthy(
    caller: Caller,
    project: str,
    services: Sequence[str],
    timeout_s: float,
    compose: str = "diegod compose",
) -> None:
    """Raises DeployError if a service is unhealthy or crashes, or at the timeout (0: none)."""
    async with caller.client() as client:
        pending = [
            e.desired_lrp for e in (await deployed_project(client, project)).only(services).lrps
        ]
        try:
            async with asyncio.timeout(timeout_s or None):
                while pending:
                    await _healthy(client, pending[0], compose)
                    caller.status(service_of(pending.pop(0)), "is healthy", is_over=True)
        except TimeoutError:
            name = service_of(pending[0])
            why = f"{name} is not healthy after {timeout_s:g} s. See {compose} logs {name}"
            raise DeployError(Reason.FAILED, why) from None


async def _healthy(client: "Client", lrp: DesiredLrp, compose: str) -> None:
    name, has_all_rows = service_of(lrp), False
    rows: dict[tuple[int, int], ActualLrp] = {}
    async for reply in client.lrps.watch(lrp.process_guid):
        for change in [*reply.rows, *reply.changes]:
            if change.HasField("actual_lrp"):
                row = change.actual_lrp
                rows[row.index, row.presence] = row
                if change.verb == Change.REMOVED:
                    del rows[row.index, row.presence]
        has_all_rows = has_all_rows or reply.rows_end
        current = [e for e in rows.values() if e.presence == ActualLrp.ORDINARY and not e.stopping]
        for row in current:
            if why := _failure(row):
                raise DeployError(Reason.FAILED, f"{name} {why}. See {compose} logs {name}")
        if has_all_rows and all(map(_is_ready, current)):
            return


def _failure(row: ActualLrp) -> str:
    if has_crashed(row):
        return f"has crashed: {row.crash_reason}"
    return f"is unhealthy: {row.health_reason}" if row.health == ActualLrp.UNHEALTHY else ""


def _is_ready(row: ActualLrp) -> bool:
    return row.finished or (row.state == ActualLrp.RUNNING and passes_status_check(row))

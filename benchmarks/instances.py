"""Times 50 instances on one cell from request to RUNNING, and checks each one's first log line."""

import asyncio
import time

from benchmarks.bare import BareRunc
from benchmarks.dev import running_dev
from benchmarks.report import figure, ratio
from benchmarks.specs import an_lrp
from diegod.client.interfaces import Cluster
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import ActualLrp
from diegod.v1.stream_pb2 import ReadLogsRequest

INSTANCES = 50


async def run() -> list[str]:
    with running_dev() as dev:
        async with dev.client() as public:
            client, desired_at = public.connection.cluster, time.clock_gettime(time.CLOCK_BOOTTIME)
            request = DesireLrpRequest(definition=an_lrp("many", INSTANCES))
            await client.call("diegod.v1.LrpService/Desire", request)
            guids = await _all_running(client, "many", INSTANCES)
            running_s = time.clock_gettime(time.CLOCK_BOOTTIME) - desired_at
            first_lines = await asyncio.gather(*(_first_line(client, guid) for guid in guids))
        with BareRunc(dev.terminal.home) as bare:
            bare_s = bare.run_many(INSTANCES)
    return [
        figure(f"{INSTANCES} instances, desired to all RUNNING", running_s, "s"),
        figure("  the last instance's first log line", max(first_lines) - desired_at, "s"),
        figure(f"{INSTANCES} × runc run --detach, a parallel loop", bare_s, "s"),
        ratio("  ratio", running_s, bare_s),
    ]


async def running_after(client: Cluster, request: DesireLrpRequest) -> float:
    """Return the seconds from the request until all instances of the LRP are running."""
    began = time.monotonic()
    await client.call("diegod.v1.LrpService/Desire", request)
    wanted = request.definition
    await _all_running(client, wanted.process_guid, wanted.instances)
    return time.monotonic() - began


async def _all_running(client: Cluster, guid: str, count: int) -> list[str]:
    running: dict[str, None] = {}
    async for reply in client.watch(WatchRequest(guid=guid, kinds=["actual_lrp"])):
        for change in (*reply.rows, *reply.changes):
            if change.actual_lrp.state == ActualLrp.RUNNING:
                running[change.actual_lrp.instance_guid] = None
        if len(running) == count:
            return list(running)
    raise AssertionError("the watch closed unexpectedly")


async def _first_line(client: Cluster, instance_guid: str) -> float:
    """Return the seconds since boot that the container printed as its first line."""
    request = ReadLogsRequest(instance_guid=instance_guid, follow=True)
    async for reply in client.stream("diegod.v1.LogService/Read", request):
        for chunk in reply.chunks:
            return float(chunk.data.split()[0])
    raise AssertionError(f"{instance_guid} printed nothing")

"""Simulates an autoscaled LRP under changing load and faults, and checks its invariants.

The brains and the BBS are real. The scenario supplies the cells' CPU counters and a router.
"""

import asyncio
from contextlib import suppress

from diegod.internal.v1 import ring_pb2
from diegod.internal.v1.command_pb2 import RegisterRouter
from diegod.models.errors import DomainError
from diegod.rpc.ring import RingClient
from diegod.security.identity import Role
from diegod.v1 import lrp_pb2
from diegod.v1.container_pb2 import GetUsageReply
from diegod.v1.definition_pb2 import AutoscalePolicy, LrpDefinition
from tests.sim.scenarios.stories import _is_registered, _write
from tests.sim.topology import CellPlan
from tests.sim.world.sockets import PORT

UP_S, DOWN_S, TARGET = 10.0, 30.0, 50
MIN, MAX = 2, 8


class AutoscaleStory:
    def __init__(self, ring, metric):
        self.ring, self.metric = ring, metric
        self.load = 1.0  # in instances
        self.is_silent = False  # the source of the metric: the router, or the second cell
        self.steps = []  # the time and the number of instances of each change
        self._cpu_ns = {}
        self._judge, ring.history.judge = ring.history.judge, self._judge_step

    def count(self):
        return self.ring.history.rows.lrps["web"].instances

    def _judge_step(self, command, before, change):
        self._judge(command, before, change)
        if not change.HasField("desired_lrp"):
            return
        count, now = change.desired_lrp.instances, self.ring.loop.time()
        if not MIN <= count <= MAX:
            self.ring.complain(f"{count} instances are outside the bounds")
        if command.HasField("autoscale_lrp"):
            at, old = self.steps[-1]
            if now - at < (UP_S if count > old else DOWN_S):
                self.ring.complain(f"flapping: {old} to {count} instances after {now - at:.0f} s")
            if count > max(2 * old, old + 4):
                self.ring.complain(f"the step from {old} to {count} instances is too large")
            if count < min(old, self.load):
                self.ring.complain(f"scaled down to {count} under a load of {self.load}")
            self.ring.counts["autoscaling steps"] += 1
        if not self.steps or self.steps[-1][1] != count:
            self.steps.append((now, count))

    async def start(self):
        ring = self.ring
        cells = ring.cells[:2]
        for cell in ring.cells:
            cell.plan, cell.may_live = CellPlan(cell.name, "z1", 1024, 20), cell in cells
        ring.start()
        if not await ring.until(lambda: all(_is_registered(cell) for cell in cells), 20):
            ring.complain("the cells did not register")
        for cell in cells:
            handlers = {"diegod.v1.ContainerService/GetUsage": self._usage_of(cell)}
            ring.network.listen(f"{cell.name}:1801", cell.process, handlers)
        process = cells[0].process
        process.spawn(self._route(RingClient(cells[0].client(process, Role.ROUTER))))
        process.spawn(self._use_cpu())
        await self.apply()

    async def apply(self):
        policy = AutoscalePolicy(min=MIN, max=MAX, **{self.metric: TARGET})
        policy.scale_up_window_ms, policy.scale_down_window_ms = int(UP_S * 1e3), int(DOWN_S * 1e3)
        lrp = LrpDefinition(process_guid="web", rootfs="preloaded:busybox", autoscale=policy)
        lrp.action.run.path, lrp.memory_mb, lrp.drain_ms = "/bin/server", 64, 500
        lrp.ports.add(container_port=PORT)
        await _write(self.ring, "Desire", lrp_pb2.DesireLrpRequest(definition=lrp), "Lrp")

    async def _use_cpu(self):
        while True:
            await asyncio.sleep(0.25)
            serving = [row for row in self.ring.history.rows.instances.values() if row.routable]
            for guid in (row.instance_guid for row in serving):
                used_ns = int(0.25e9 * self.load * TARGET / 100 / len(serving))
                self._cpu_ns[guid] = self._cpu_ns.get(guid, 0) + used_ns

    def _usage_of(self, cell):
        async def get_usage(request, caller):
            if self.is_silent and cell is self.ring.cells[1]:
                await asyncio.sleep(3.0)
            reply = GetUsageReply()
            usage = reply.cells.add(at_ns=int(self.ring.loop.time() * 4) * 250_000_000)
            for guid in request.instance_guids:
                usage.containers.add(instance_guid=guid).usage.cpu_ns = self._cpu_ns.get(guid, 0)
            return reply

        return get_usage

    async def _route(self, bbs):
        await bbs.register_router(RegisterRouter(http_ports=[80]))
        report = ring_pb2.RouterReport(counting=ring_pb2.RouterReport.COUNTING)
        while True:
            await asyncio.sleep(2.0)
            traffic = ring_pb2.ReportTrafficRequest(from_outside=True, period_s=2.0)
            traffic.services.add(process_guid="web", requests=int(2 * self.load * TARGET))
            if not self.is_silent:
                with suppress(DomainError):
                    await bbs.report_router(ring_pb2.ReportRouterRequest(report=report))
                    await bbs.report_traffic(traffic)

    async def must_reach(self, load, count):
        self.load = load
        if not await self.ring.until(lambda: self.count() == count, 90):
            self.ring.complain(f"a load of {load} has {self.count()} instances, not {count}")

    async def must_stay(self, what, loads, each_s):
        before = len(self.steps)
        for self.load in loads:
            await asyncio.sleep(each_s)
        if len(self.steps) != before:
            self.ring.complain(f"{what} changed the number of instances: {self.steps}")


async def follows_the_load(ring, metric):
    story = AutoscaleStory(ring, metric)
    await story.start()
    await story.must_reach(20.0, MAX)
    await story.must_reach(4.2, 5)
    await story.apply()
    chance = ring.chance("load")
    await story.must_stay("noise", [chance.uniform(4.1, 5.4) for _ in range(8)], 4.0)
    await story.must_stay("a load that comes and goes", [0.5, 5.0] * 2, 12.0)
    for roles, acts in ((ring.brains, "is_active"), (ring.members, "leads")):
        [role] = [each for each in roles if getattr(each, acts)]
        role.kill()
        await story.must_stay(f"the loss of {role.name}", [0.5, 5.0], 18.0)
        role.start()
    story.is_silent = True
    await story.must_stay("missing metrics", [0.5], 2 * DOWN_S)
    story.is_silent = False
    await story.must_reach(0.5, MIN)
    return 0.0

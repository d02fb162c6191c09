"""Measures `Router` with HAProxy. Each service has one HTTP route."""

import asyncio
from pathlib import Path

from benchmarks.many_services.feed import GeneratedFeed
from benchmarks.many_services.meter import Meter
from diegod.contracts.routes import RouteTable
from diegod.haproxy import runtime
from diegod.router.haproxy_emitter import HaproxyEmitter
from diegod.router.service import Router
from diegod.rpc.service_feed import ServiceFeed
from diegod.rpc.traffic import TrafficReports
from tests.namespaces import Namespace


class _ObservedEmitter(HaproxyEmitter):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory, {"address": "127.0.0.1"})
        self.emitted = asyncio.Event()

    async def emit(self, table: RouteTable) -> None:
        await super().emit(table)
        self.emitted.set()
        self.emitted.clear()


async def measure(bbs: GeneratedFeed, meter: Meter, peers: Namespace, directory: Path) -> None:
    emitter = _ObservedEmitter(directory)
    router = Router(ServiceFeed(bbs), {"haproxy": emitter})

    async def remove_instance(number: int) -> None:
        await bbs.remove_instance(number)
        await emitter.emitted.wait()

    async def add_service(number: int) -> None:
        await bbs.add_service(number)
        await emitter.emitted.wait()

    async with asyncio.TaskGroup() as tasks:
        traffic = TrafficReports(bbs, router.requests, from_outside=True)
        running = [tasks.create_task(each) for each in (router.run(), traffic.keep())]
        async with meter.once("first load"):
            await router.begun()
        assert not any(router.status().problems.values()), router.status()
        await meter.idle()
        await meter.repeat("instance change", 21, remove_instance)
        await meter.repeat("new service", 5, add_service)
        await meter.record_block("afterwards")
        meter.record_memory()
        for each in running:
            each.cancel()
    [(_, routes)] = await runtime.ask(directory / "haproxy.sock", ["show map routes.map"])
    assert len(routes.splitlines()) == bbs.shape.services + 5
    await router.close()

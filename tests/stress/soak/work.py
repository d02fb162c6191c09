"""The workload of a soak: common user operations, one at a time.

Every operation must succeed, because the only injected fault is an occasional instance crash.
"""

import asyncio
import os
import sys
import time
from collections import Counter
from collections.abc import AsyncIterable, Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

import aiohttp

from diegod.client import Client
from diegod.client.tasks import task_definition
from diegod.dev.layout import HOST
from diegod.models.errors import DomainError
from diegod.node.metrics import role_health
from diegod.v1.definition_pb2 import (
    Action,
    Check,
    CheckDefinition,
    HttpCheck,
    HttpRoute,
    LrpDefinition,
    PortMapping,
    Routes,
    RunAction,
    TaskScheduleDefinition,
    UpdatePolicy,
)
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import ActualLrp
from tests.stress.soak.site import Site, cli_variables

ROOTFS = "preloaded:busybox"
WEB = "web"
_PAUSE_S = 5.0
_CHORE_S = 90.0
_SCRAPE_EVERY_S = 15.0
_PAGE_S = 300.0  # the time between reloads of the dashboard
_MEMORY_MB = 16


@dataclass(frozen=True)
class Periodic:
    """An operation that repeats concurrently with the others."""

    name: str
    run: Callable[[], Awaitable[None]]
    every_s: float
    timeout_s: float = _CHORE_S


class Work:
    def __init__(self, site: Site, periodic: Sequence[Periodic] = ()) -> None:
        self._periodic = [Periodic("scrapes", self._scrape, _SCRAPE_EVERY_S), *periodic]
        self._site = site
        self._client = site.client
        self._rounds = 0
        self.done: Counter[str] = Counter()
        self.problems: list[str] = []

    async def run(self) -> None:
        """Run until cancelled."""
        await self._client.lrps.desire(_web(0))
        await self._client.schedules.desire(_schedule())
        await self._all_run()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._chores())
            for operation in self._periodic:
                group.create_task(self._repeat(operation))
            group.create_task(self._follow_dashboard())

    async def _chores(self) -> None:
        chores: list[Callable[[], Awaitable[None]]] = [
            self._a_task,
            self._requests,
            self._scaled,
            self._a_shell,
            self._a_task_that_fails,
            self._output,
            self._updated,
            self._everything_listed,
            self._a_watch,
            self._a_service_for_a_while,
            self._abandoned_streams,
            self._a_volume,
            self._a_secret,
            self._dispatched,
            self._crashed,
            self._backed_up,
            self._a_cli_command,
        ]
        while True:
            self._rounds += 1
            for chore in chores:
                await self._try(chore.__name__.strip("_"), chore)
                await asyncio.sleep(_PAUSE_S)

    async def _try(
        self, name: str, chore: Callable[[], Awaitable[None]], timeout_s: float = _CHORE_S
    ) -> None:
        try:
            await asyncio.wait_for(chore(), timeout_s)
            self.done[name] += 1
        except (DomainError, TimeoutError, OSError, aiohttp.ClientError, AssertionError) as error:
            at = time.strftime("%H:%M:%S")
            self.problems.append(f"{at} {name}: {type(error).__name__} {error}"[:400])

    async def _a_task(self) -> None:
        await self._task("echo done; exit 0", 0)

    async def _a_task_that_fails(self) -> None:
        await self._task("echo done; exit 3", 3)

    async def _task(self, script: str, status: int) -> None:
        tasks = self._client.tasks
        task = await tasks.run(rootfs=ROOTFS, argv=["sh", "-c", script], memory_mb=_MEMORY_MB)
        assert task.exit_status == status, task
        assert await self._client.logs(task).text() == "done\n"
        await tasks.delete(task.task_guid)

    async def _dispatched(self) -> None:
        reply = await self._client.schedules.dispatch("tick")
        await self._client.tasks.wait(reply.task.task_guid)

    async def _scaled(self) -> None:
        await self._client.lrps.scale(WEB, 2 + self._rounds % 3)
        await self._all_run()

    async def _updated(self) -> None:
        """Alternate between a new version and a restart."""
        if self._rounds % 2:
            definition = _web(self._rounds)
            definition.instances = 2 + self._rounds % 3
            await self._client.lrps.desire(definition)
        else:
            await self._client.lrps.control(WEB, ControlLrpRequest.RESTART)
        await self._all_run()

    async def _a_shell(self) -> None:
        assert await self._exec("echo here") == b"here\n"

    async def _crashed(self) -> None:
        await self._exec("kill -9 -1")
        await asyncio.sleep(1.0)
        await self._all_run()

    async def _exec(self, script: str) -> bytes:
        """Run a script in an instance, and return its output."""
        [instance, *_] = await self._all_run()
        said = b""
        async with self._client.exec(instance, ["sh", "-c", script]) as program:
            async for reply in program:
                said += reply.output
        return said

    async def _output(self) -> None:
        [instance, *_] = await self._all_run()
        await self._client.logs(instance, tail_lines=20).text()

    async def _requests(self) -> None:
        """Send HTTP requests through the router."""
        async with aiohttp.ClientSession() as session:
            for _ in range(10):
                url, headers = f"http://{HOST}:{self._site.http_port}/", {"Host": "web.test"}
                async with session.get(url, headers=headers) as answer:
                    assert answer.status == 200, f"status {answer.status}"
                    await answer.read()

    async def _everything_listed(self) -> None:
        client = self._client
        await client.tasks.list()
        await client.lrps.instances()
        await client.lrps.history(WEB)
        await client.cells.list()
        await client.status()

    async def _a_watch(self) -> None:
        async for reply in self._client.watch(WatchRequest()):
            if reply.rows_end:
                return

    async def _a_service_for_a_while(self) -> None:
        definition = LrpDefinition(
            process_guid=f"short-{self._rounds}",
            rootfs=ROOTFS,
            action=_running("sleep 3600"),
            memory_mb=_MEMORY_MB,
        )
        await self._client.lrps.desire(definition)
        await asyncio.sleep(2 * _PAUSE_S)
        await self._client.lrps.remove(definition.process_guid)

    async def _abandoned_streams(self) -> None:
        """Abandon a log stream, a watch and an exec session, and close their connection."""
        [instance, *_] = await self._all_run()
        client = Client(self._site.layout.bbs_addresses, self._site.layout.client_dir)
        try:
            following = [
                asyncio.create_task(client.logs(instance, follow=True).text()),
                asyncio.create_task(_to_the_end(client.events())),
                asyncio.create_task(_to_the_end(client.exec(instance, ["sleep", "60"]))),
            ]
            done, _ = await asyncio.wait(following, timeout=_PAUSE_S)
            assert not done, "a stream closed before it was abandoned"
            for each in following:
                each.cancel()
            await asyncio.wait(following)
        finally:
            await client.close()

    async def _a_secret(self) -> None:
        await self._client.secrets.set("key", {"word": str(self._rounds).encode()})

    async def _a_volume(self) -> None:
        name = f"data-{self._rounds}"
        await self._client.volumes.create(name, 16)
        await self._client.volumes.remove(name)

    async def _backed_up(self) -> None:
        size = 0
        async for piece in self._client.backup():
            size += len(piece)
        assert size > 0

    async def _a_cli_command(self) -> None:
        """Ask each member in turn, so that all keep the connections that `status` needs."""
        addresses = self._site.layout.bbs_addresses
        member = {"DIEGOD_ADDR": addresses[self._rounds % len(addresses)]}
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "diegod", "status"),
            env={**os.environ, **cli_variables(self._site.layout), **member},
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        said, _ = await process.communicate()
        assert process.returncode == 0, said.decode(errors="replace")

    async def _all_run(self) -> list[ActualLrp]:
        """Wait until exactly the desired number of instances run, and return them."""
        while True:
            reply = await self._client.lrps.get(WEB)
            running = [each for each in reply.instances if each.state == ActualLrp.RUNNING]
            wanted = reply.desired_lrp.instances
            if len(running) == len(reply.instances) == wanted:
                return running
            await asyncio.sleep(0.5)

    async def _repeat(self, operation: Periodic) -> None:
        while True:
            next_at = time.monotonic() + operation.every_s
            await self._try(operation.name, operation.run, operation.timeout_s)
            await asyncio.sleep(next_at - time.monotonic())

    async def _scrape(self) -> None:
        """Collect each role's metrics as its supervisor does. A supervised role opens no port."""
        for supervisor in (self._site.dev.supervisor, self._site.router):
            metrics = await role_health.of_children(supervisor).measure()
            cpu_times = (each for each in metrics if each.name == "role_cpu_seconds_total")
            missing = supervisor.children.keys() - {each.labels["role"] for each in cpu_times}
            assert not missing, f"no metrics from {', '.join(sorted(missing))}"

    async def _follow_dashboard(self) -> None:
        """Follow the dashboard's updates, and reconnect at intervals."""
        url = self._site.dashboard_url
        jar = aiohttp.CookieJar(unsafe=True)
        async with aiohttp.ClientSession(cookie_jar=jar, timeout=_NO_END) as session:
            async with session.get(url) as answer:
                assert answer.status == 200, f"the dashboard: status {answer.status}"
            board = url.partition("?")[0] + "board"
            while True:
                with suppress(TimeoutError):
                    async with asyncio.timeout(_PAGE_S), session.get(board) as answer:
                        answer.raise_for_status()
                        async for _ in answer.content.iter_any():
                            self.done["changes of the dashboard"] += 1
                await asyncio.sleep(1.0)


_NO_END = aiohttp.ClientTimeout(total=None)


async def _to_the_end(stream: AsyncIterable[object]) -> None:
    async for _ in stream:
        pass


def _running(script: str) -> Action:
    return Action(run=RunAction(path="sh", args=["-c", script]))


def _web(version: int) -> LrpDefinition:
    return LrpDefinition(
        process_guid=WEB,
        rootfs=ROOTFS,
        action=_running("while echo up; do sleep 10; done & exec httpd -f -p 8080 -h /www"),
        instances=2,
        memory_mb=_MEMORY_MB,
        environment_variables={"VERSION": str(version)},
        ports=[PortMapping(name="http", container_port=8080)],
        check_definition=CheckDefinition(
            checks=[Check(http_check=HttpCheck(port=8080), interval_ms=5000)]
        ),
        update=UpdatePolicy(min_healthy_ms=1000),
        routes=Routes(http=[HttpRoute(hostname="web.test")]),
    )


def _schedule() -> TaskScheduleDefinition:
    """Return a schedule that runs every minute, and retains each task for a minute."""
    task = task_definition("", rootfs=ROOTFS, argv=["true"], memory_mb=_MEMORY_MB)
    task.retention_ms = 60_000
    return TaskScheduleDefinition(name="tick", cron="* * * * *", task=task)

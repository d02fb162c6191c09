"""The SDK's connection for asyncio: commands, sandboxes and deployments."""

import asyncio
import re
from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing
from types import TracebackType
from typing import IO, Self, Unpack, cast

from diegod.client import Client
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.deploy.waiting.task_follower import cancel_all
from diegod.models.errors import DomainError, Reason
from diegod.sdk.apps import AppMethods
from diegod.sdk.connection import OnEvent, ProgramCaller
from diegod.sdk.databases import DatabaseMethods
from diegod.sdk.definitions import (
    Command,
    ContainerSettings,
    Duration,
    milliseconds,
    restrict_network,
    task_of,
)
from diegod.sdk.deployments import Deployments
from diegod.sdk.errors import StoppedError, checked, error_of
from diegod.sdk.opening import opening
from diegod.sdk.results import CommandResult, OutputCollector
from diegod.sdk.sandbox import AsyncSandbox
from diegod.sdk.tasks import run_task, submitted
from diegod.sdk.volumes import VolumeMethods
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task

_REQUEST_TIMEOUT_S = 30.0
_SANDBOX_GUID = re.compile("sandbox-[0-9a-f]{12}")
_SANDBOX_MEMORY_MB = 512
#: How long a stopped sandbox's record is retained, to explain why it stopped.
_SANDBOX_RETENTION_MS = 60_000
_IDLE_S = str(2**31 - 1)


def connect_async(
    context: str | None = None, *, domain: str | None = None, on_event: OnEvent | None = None
) -> "AsyncCluster":
    """Select a cluster as the CLI does, or by the name of its context. Use it in `async with`.

    `on_event` receives the progress. Raises ContextError or SecurityError.
    """
    client = Client.from_context(context, timeout_s=_REQUEST_TIMEOUT_S)
    if domain is not None:
        client.domain = FlaggedDomain(domain)
    return AsyncCluster(client, on_event)


class AsyncCluster(Deployments, AppMethods, DatabaseMethods, VolumeMethods):
    """An asyncio connection to a cluster.

    At the end of its block, it waits for the jobs of `submit` and `map`, or cancels them after an
    exception.
    """

    def __init__(self, client: Client, on_event: OnEvent | None = None) -> None:
        #: The complete API, on the same connection.
        self.client = client
        self._caller = ProgramCaller(client, on_event)
        self._jobs: set[asyncio.Task[CommandResult]] = set()

    async def run(
        self,
        image: str,
        command: Command = (),
        *,
        timeout: Duration | None = None,
        check: bool = False,
        stdout: IO[bytes] | None = None,
        stderr: IO[bytes] | None = None,
        **settings: Unpack[ContainerSettings],
    ) -> CommandResult:
        """Run a command in a new container, at most once, and wait for it.

        `timeout` counts from its start. A cancellation of this call cancels the task.
        """
        task = self._task(image, command, timeout, settings)
        return await self._run(task, check, OutputCollector(stdout, stderr))

    def submit(
        self,
        image: str,
        command: Command = (),
        *,
        timeout: Duration | None = None,
        check: bool = False,
        **settings: Unpack[ContainerSettings],
    ) -> asyncio.Task[CommandResult]:
        """Start a command as `run` does, without waiting for it."""
        return self.map(image, [command], timeout=timeout, check=check, **settings)[0]

    def map(
        self,
        image: str,
        commands: Iterable[Command],
        *,
        max_running: int = 20,
        timeout: Duration | None = None,
        check: bool = False,
        **settings: Unpack[ContainerSettings],
    ) -> list[asyncio.Task[CommandResult]]:
        """Run each command in its own container. Return their jobs, in the same order."""
        if max_running < 1 or isinstance(commands, str):
            raise ValueError("map needs a list of commands, and max_running of at least 1")
        slots = asyncio.Semaphore(max_running)

        async def run_in_turn(task: TaskDefinition) -> CommandResult:
            async with slots:
                return await self._run(task, check, OutputCollector())

        tasks = [self._task(image, each, timeout, settings) for each in commands]
        jobs = [asyncio.create_task(run_in_turn(each)) for each in tasks]
        for job in jobs:
            self._jobs.add(job)
            job.add_done_callback(self._jobs.discard)
        return jobs

    @opening
    async def sandbox(
        self,
        image: str,
        *,
        name: str = "",
        timeout: Duration = "1h",
        start_timeout: Duration = "5m",
        internet: bool = True,
        workloads: bool = False,
        **settings: Unpack[ContainerSettings],
    ) -> AsyncSandbox:
        """Start a container for commands and files. The image needs the program `sleep`.

        It runs until `close` or the end of its `with` block, and at most for `timeout`, even if
        this program has exited. `internet` and `workloads` select what it can reach.
        """
        guid = self.client.tasks.new_guid().replace("task", "sandbox", 1)
        task = task_of(guid, self.client.domain, image, (), settings)
        task.action.run.path, task.action.run.args[:] = "sleep", [_IDLE_S]
        task.memory_mb = task.memory_mb or _SANDBOX_MEMORY_MB
        task.stop_signal, task.retention_ms = "KILL", _SANDBOX_RETENTION_MS
        task.execution_timeout_ms = milliseconds("timeout", timeout)
        task.start_deadline_ms = milliseconds("start_timeout", start_timeout)
        own = await self._own_networks() if internet and not workloads else ()
        restrict_network(task, internet=internet, workloads=workloads, own_networks=own)
        task.name = name
        _configure(task, settings)
        if name:
            await self._free_name(name)
        async with submitted(self._caller, task):
            box = AsyncSandbox(self._caller, await self._running(guid))
            await box.exec(["sleep", "0"], check=True)
        return box

    async def find_sandbox(self, name: str) -> AsyncSandbox:
        """Return a sandbox of this domain that any program has created.

        Raises StoppedError if there is none. If it has stopped, raises the exception for that
        cause.
        """
        task = await self._named(name)
        if task is None:
            raise StoppedError(
                f"sandbox {name!r} does not exist in domain {caller_domain(self.client)}"
            )
        return AsyncSandbox(self._caller, await self._running(task.task_guid))

    async def close(self, *, cancel: bool = False) -> None:
        """Wait for the jobs, or cancel them, and close the connection."""
        try:
            if self._jobs and not cancel:
                await asyncio.wait(self._jobs)
        finally:
            await cancel_all(*self._jobs, *self._caller.forwards)
            await self.client.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.close(cancel=error is not None)

    def _task(
        self, image: str, command: Command, timeout: Duration | None, settings: ContainerSettings
    ) -> TaskDefinition:
        task = task_of(self.client.tasks.new_guid(), self.client.domain, image, command, settings)
        if timeout is not None:
            task.execution_timeout_ms = milliseconds("timeout", timeout)
        _configure(task, settings)
        return task

    async def _run(
        self, task: TaskDefinition, check: bool, output: OutputCollector
    ) -> CommandResult:
        result = await run_task(self._caller, task, output)
        return checked(result) if check else result

    async def _named(self, name: str) -> Task | None:
        task = await or_none(self.client.tasks.get(name, in_domain=caller_domain(self.client)))
        return task if task is not None and _SANDBOX_GUID.fullmatch(task.task_guid) else None

    async def _free_name(self, name: str) -> None:
        """Delete the record of an expired sandbox with this name."""
        task = await self._named(name)
        if task is None:
            return
        if task.state in (Task.PENDING, Task.RUNNING):
            why = f"sandbox {name} already exists. To use it, call find_sandbox({name!r})"
            raise DomainError(Reason.RESOURCE_EXISTS, why)
        await AsyncSandbox(self._caller, task).close()

    async def _running(self, guid: str) -> Task:
        obstacle = ""
        updates = cast(AsyncGenerator[Task, None], self.client.tasks.follow(guid))
        async with aclosing(updates):
            async for task in updates:
                if task.state == Task.RUNNING:
                    return task
                obstacle = task.placement_error or obstacle
        task.placement_error = obstacle  # a completed task no longer has it
        raise error_of(task)

    async def _own_networks(self) -> list[str]:
        """Return the cluster's addresses, at which containers can reach private host ports."""
        found: list[str] = []
        for node in (await self.client.network()).nodes:
            found += [node.host, *node.host_addresses, *(each.subnet for each in node.subnets)]
        return found


def _configure(task: TaskDefinition, settings: ContainerSettings) -> None:
    if "configure" in settings:
        settings["configure"](task)

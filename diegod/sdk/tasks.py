"""Stores the task of a command or a sandbox, waits for it, and ends it."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from diegod.client import Client
from diegod.client.interfaces import NoResponseError
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.waiting.pulls import pulls_reported
from diegod.deploy.waiting.task_follower import TaskFollower
from diegod.models.errors import DomainError, Reason
from diegod.sdk.connection import ProgramCaller
from diegod.sdk.errors import UnknownOutcomeError, error_of
from diegod.sdk.results import CommandResult, OutputCollector
from diegod.status.workload_texts import has_own_status
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.v1.stream_pb2 import LogChunk

CAUSE = "diegod.sdk"
#: As in a shell.
_STATUSES = {Task.PROGRAM_NOT_EXECUTABLE: 126, Task.PROGRAM_NOT_FOUND: 127}
_ALREADY_OVER = (Reason.RESOURCE_NOT_FOUND, Reason.INVALID_STATE_TRANSITION)
_UNANSWERED = (Reason.UNKNOWN_OUTCOME, Reason.UNAVAILABLE)


@asynccontextmanager
async def submitted(caller: ProgramCaller, definition: TaskDefinition) -> AsyncIterator[Task]:
    """Store the task. It is cancelled if the block fails or is cancelled."""
    client, guid = caller.connected, definition.task_guid
    admitted(definition)
    await require_grants(client, [definition])
    storing = asyncio.ensure_future(client.tasks.desire(definition, CAUSE))
    try:
        # A cancellation that overtook the request would leave the task running.
        task = (await asyncio.shield(storing)).task
        async with pulls_reported(
            caller, client, [task.definition.rootfs] if caller.on_event else []
        ):
            yield task
    except BaseException as error:
        await asyncio.wait([storing])
        failure = None if storing.cancelled() else storing.exception()
        if not isinstance(failure, DomainError) or failure.reason is Reason.UNKNOWN_OUTCOME:
            with suppress(DomainError):
                await cancel_task(client, guid)
            if (
                type(error) in (DomainError, NoResponseError)
                and getattr(error, "reason", None) in _UNANSWERED
            ):
                raise UnknownOutcomeError(f"task {guid} may have run: {error}") from error
        raise


async def run_task(
    caller: ProgramCaller, definition: TaskDefinition, output: OutputCollector
) -> CommandResult:
    def write(stream: int, data: bytes) -> None:
        output.add(data, is_error=stream == LogChunk.STDERR)

    follower = TaskFollower(caller, caller.connected, definition.task_guid, write)
    try:
        async with submitted(caller, definition):
            task = await follower.follow()
    except UnknownOutcomeError as error:
        output.is_truncated = True
        error.result = output.result(-1, definition.task_guid)
        raise
    output.is_truncated |= follower.is_incomplete
    output.is_out_of_memory = task.failure == Task.OUT_OF_MEMORY
    if task.failure in _STATUSES:
        output.add(f"{task.failure_reason}\n".encode(), is_error=True)
        return output.result(_STATUSES[task.failure], task.task_guid)
    if task.failure in (Task.NONE, Task.PROGRAM) and has_own_status(task):
        return output.result(task.exit_status, task.task_guid)
    raise error_of(task, output.result(-1, task.task_guid))


async def cancel_task(client: Client, guid: str) -> None:
    try:
        await client.tasks.cancel(guid, CAUSE)
    except DomainError as error:
        if error.reason not in _ALREADY_OVER:
            raise

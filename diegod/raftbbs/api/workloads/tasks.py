"""TaskService: creates, lists, cancels, resolves and deletes tasks."""

import asyncio
from collections.abc import AsyncIterator, MutableSequence, Sequence
from functools import partial

from diegod.internal.v1 import command_pb2 as c
from diegod.models.arrays.outcomes import add_index_lists, update_counts
from diegod.models.definitions.image_reference import needs_resolving
from diegod.models.errors import DomainError
from diegod.models.validation import admission
from diegod.raftbbs.api.member_handle import (
    MemberHandle,
    envelope,
    raise_if_rejected,
    unhurried,
)
from diegod.raftbbs.api.resources.images import ImageNames
from diegod.raftbbs.api.workloads.app_tasks import inherit_backend
from diegod.raftbbs.api.workloads.bulk import Answer, Write, in_bulk
from diegod.raftbbs.api.workloads.lock_admission import admit_in_stream
from diegod.raftbbs.api.workloads.naming import check_support, desire_by_name, with_guid
from diegod.raftbbs.api.workloads.restrictions import restrict
from diegod.raftbbs.core.resources.scoped_names import task_in
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import task_pb2 as api
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task

_SERVICE = "diegod.v1.TaskService"
#: How many tasks of one message are validated before yielding to the event loop, which also handles
#: the Raft heartbeats.
_ADMITTED_A_TURN = 64


class TaskService:
    def __init__(self, handle: MemberHandle, images: ImageNames) -> None:
        self._handle = handle
        self._images = images

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Desire": self.desire,
            f"{_SERVICE}/DesireMany": self.desire_many,
            f"{_SERVICE}/DesireBulk": self.desire_bulk,
            f"{_SERVICE}/Get": self.get,
            f"{_SERVICE}/List": self.list,
            f"{_SERVICE}/Cancel": self.cancel,
            f"{_SERVICE}/Delete": self.delete,
            f"{_SERVICE}/Resolve": self.resolve,
        }

    async def desire(
        self, request: api.DesireTaskRequest, caller: Principal
    ) -> api.DesireTaskReply:
        return await desire_by_name(self._handle, request, partial(self._desire, caller=caller))

    async def _desire(
        self, request: api.DesireTaskRequest, caller: Principal
    ) -> api.DesireTaskReply:
        command = await self._desired(request.definition, caller)
        reply = api.DesireTaskReply()
        _answer(reply, await self._handle.write(caller, request, command))
        stored = TaskDefinition.FromString(command.desire_task.definition)
        reply.task.definition.CopyFrom(stored)
        return reply

    async def desire_many(
        self, requests: AsyncIterator[api.DesireTaskRequest], caller: Principal
    ) -> AsyncIterator[api.DesireTaskReply]:
        async def writes() -> AsyncIterator[Sequence[Write]]:
            writers: list[Task] = []
            async for request in requests:
                yield [await self._write(request, caller, writers)]

        async for answers in in_bulk(self._handle.member.submit, writes()):
            for answer in answers:
                yield _answer(api.DesireTaskReply(), answer)

    async def desire_bulk(
        self, messages: AsyncIterator[api.DesireTasksRequest], caller: Principal
    ) -> AsyncIterator[api.DesireTasksReply]:
        async def writes() -> AsyncIterator[Sequence[Write]]:
            writers: list[Task] = []
            async for message in messages:
                for start in range(0, len(message.requests), _ADMITTED_A_TURN):
                    some = message.requests[start : start + _ADMITTED_A_TURN]
                    await self._images.prefetch(request.definition for request in some)
                    yield [await self._write(request, caller, writers) for request in some]
                    await asyncio.sleep(0)

        async for answers in in_bulk(self._handle.member.submit, writes()):
            message = api.DesireTasksReply()
            for answer in answers:
                _answer(message.replies.add(), answer)
            yield message

    async def get(self, request: api.GetTaskRequest, caller: Principal) -> api.GetTaskReply:
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            ref, domain = request.task_guid, request.in_domain
            task = task_in(state, domain, ref) if domain else state.task(ref)
            if task is None:
                raise_if_rejected(_missing(request.task_guid))
            reply = api.GetTaskReply(revision=state.counters().revision)
            reply.task.CopyFrom(task or Task())
            encoded = state.task_definition(reply.task.task_guid)
            reply.task.definition.CopyFrom(TaskDefinition.FromString(encoded or b""))
            if reply.task.HasField("array"):
                outcomes = state.array_outcomes(reply.task)
                update_counts(reply.task, outcomes)
                add_index_lists(reply.task, outcomes)
            return reply

    async def list(
        self, request: api.ListTasksRequest, caller: Principal
    ) -> AsyncIterator[api.ListTasksReply]:
        def matches(task: Task) -> bool:
            return (
                request.domain in ("", task.domain)
                and request.cell_id in ("", task.cell_id, task.placed_cell_id)
                and request.state in (Task.INVALID, task.state)
                and (not request.array_guid or request.array_guid == task.element.array_guid)
                and not (request.without_elements and task.HasField("element"))
            )

        pages = self._handle.pages(
            lambda state, after: unhurried(state.tables.tasks.scan(state.transaction, after)),
            request,
            matches,
        )
        async for tasks, revision, token in pages:
            yield api.ListTasksReply(tasks=tasks, revision=revision, page_token=token)

    async def cancel(
        self, request: api.CancelTaskRequest, caller: Principal
    ) -> api.CancelTaskReply:
        command = c.Command(cancel_task=c.CancelTask(task_guid=request.task_guid))
        outcome = await self._handle.write(caller, request, command)
        reply = api.CancelTaskReply()
        reply.task.CopyFrom(outcome.task)
        return reply

    async def delete(
        self, request: api.DeleteTaskRequest, caller: Principal
    ) -> api.DeleteTaskReply:
        command = c.Command(delete_task=c.DeleteTask(task_guid=request.task_guid))
        outcome = await self._handle.write(caller, request, command)
        return api.DeleteTaskReply(revision=outcome.revision)

    async def resolve(
        self, request: api.ResolveTaskRequest, caller: Principal
    ) -> api.ResolveTaskReply:
        command = c.Command(resolve_task=c.ResolveTask(task_guid=request.task_guid))
        outcome = await self._handle.write(caller, request, command)
        reply = api.ResolveTaskReply()
        reply.task.CopyFrom(outcome.task)
        return reply

    async def _write(
        self, request: api.DesireTaskRequest, caller: Principal, writers: MutableSequence[Task]
    ) -> Write:
        try:
            definition = with_guid(self._handle, request).definition
            command = envelope(caller, request, await self._desired(definition, caller))
            await admit_in_stream(self._handle, command, writers)
            await self._handle.quotas.admit(self._handle, command)
            return command
        except DomainError as error:
            return error

    async def _desired(self, definition: TaskDefinition, caller: Principal) -> c.Command:
        """Build the command that stores a task's row and its encoded definition."""
        await self._handle.admit(definition)
        is_build = definition.HasField("output_image")
        if needs_resolving(definition.rootfs) or is_build:
            await self._images.pin([definition], self._images_of(definition.task_guid))
        if definition.app and not (definition.container.backend or is_build):
            with self._handle.state() as state:
                inherit_backend(state, definition)
        admission.fill_defaults(definition)
        # Built in place, because protobuf copies a message that is passed by keyword.
        command = c.Command()
        desire = command.desire_task
        desire.definition = definition.SerializeToString(deterministic=True)
        desire.task.CopyFrom(admission.task_row(definition))
        if desire.task.needs.features:
            check_support(self._handle, definition)
        with self._handle.state() as state:
            restrict(state, caller, definition, desire.task.needs)
        return command

    def _images_of(self, task_guid: str) -> tuple[str, str]:
        """Return the images of an existing task, so that a retry uses the same ones."""
        with self._handle.state() as state:
            stored = TaskDefinition.FromString(state.task_definition(task_guid) or b"")
        return stored.rootfs, stored.output_image.base


def _answer(reply: api.DesireTaskReply, answer: Answer) -> api.DesireTaskReply:
    """Fill in the outcome of a request. In a stream, a rejection is also sent as a reply."""
    if isinstance(answer, DomainError):
        reply.error_reason, reply.error_message = answer.reason.value, answer.message
    elif answer.reason:
        reply.error_reason, reply.error_message = answer.reason, answer.message
    else:
        reply.already_there = answer.unchanged
        reply.task.CopyFrom(answer.task)
    return reply


def _missing(task_guid: str) -> c.Outcome:
    return c.Outcome(reason="ResourceNotFound", message=f'task "{task_guid}" not found')

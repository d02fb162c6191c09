"""Tasks: one-off jobs that are started at most once."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from functools import partial
from itertools import groupby

from diegod.client.bulk import in_bulk
from diegod.client.cluster_format import FormatCheck
from diegod.client.interfaces import Cluster, begun_within, time_to_desire
from diegod.models.arrays.elements import element_name, submittable_definition
from diegod.models.arrays.indexes import format_indexes, parse_indexes
from diegod.models.arrays.outcomes import unsuccessful_indexes
from diegod.models.definitions.field_formats import NewerFields, newer_fields
from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.workloads import TaskApi
from diegod.v1 import definition_pb2, record_pb2, task_pb2
from diegod.v1.event_pb2 import WatchRequest
from diegod.world import Ids
from diegod.world.concurrent_calls import ConcurrentCalls

_ARRAY_POLL_S = 0.2
#: The states of a finished task. In RESOLVING, a callback or a client is handling its result.
ENDED = (record_pb2.Task.COMPLETED, record_pb2.Task.RESOLVING)


def task_definition(
    guid: str,
    *,
    rootfs: str,
    argv: Sequence[str],
    env: Mapping[str, str] | None = None,
    domain: str = "",
    memory_mb: int | None = None,
    execution_timeout_ms: int | None = None,
    array: str | Iterable[int] | None = None,
    max_running: int = 0,
) -> definition_pb2.TaskDefinition:
    """Return a task definition that runs `argv`. Unspecified fields use their defaults.

    With `array`, such as "1-100" or `range(100)`, it is a task array with one element per index, of
    which at most `max_running` run at a time (0: no limit).
    """
    elements = None
    if array is not None:
        indexes = array if isinstance(array, str) else format_indexes(array)
        elements = definition_pb2.ArrayDefinition(indexes=indexes, max_running=max_running)
    elif max_running:
        raise ValueError("max_running requires array")
    run = definition_pb2.RunAction(path=argv[0], args=argv[1:])
    return definition_pb2.TaskDefinition(
        task_guid=guid,
        domain=domain,
        rootfs=rootfs,
        action=definition_pb2.Action(run=run),
        environment_variables=env or {},
        memory_mb=memory_mb,
        execution_timeout_ms=execution_timeout_ms,
        array=elements,
    )


def rerun_definition(
    task: record_pb2.Task, guid: str, *, failed_only: bool = False
) -> definition_pb2.TaskDefinition | None:
    """Return a definition that repeats `task`, a result of `Tasks.get`, under a new name.

    With `failed_only`, an array retains only the indexes that did not succeed, and the result is
    None if there is nothing to repeat. Raise DomainError if the task has not finished in that case.
    """
    definition = submittable_definition(task)
    definition.task_guid, definition.name = guid, ""
    if not failed_only:
        return definition
    if task.state not in ENDED or task.array.active:
        raise DomainError(
            Reason.INVALID_STATE_TRANSITION,
            f"task {task.task_guid} has not finished: wait for it, or cancel it",
        )
    if task.HasField("array"):
        definition.array.indexes = format_indexes(unsuccessful_indexes(task))
        return definition if definition.array.indexes else None
    return definition if task.failed else None


class Tasks:
    """Task operations, available as `Client.tasks`. `guid` is a task's `task_guid`."""

    def __init__(self, cluster: Cluster, ids: Ids, timeout_s: float) -> None:
        self._cluster = cluster
        self._format = FormatCheck(cluster, timeout_s)
        self._ids = ids
        self._timeout_s = timeout_s

    def new_guid(self) -> str:
        """Return a random task name."""
        return f"task-{self._ids.new_id()[:12]}"

    async def run(
        self,
        *,
        rootfs: str,
        argv: Sequence[str],
        guid: str = "",
        env: Mapping[str, str] | None = None,
        domain: str = "",
        memory_mb: int | None = None,
        execution_timeout_ms: int | None = None,
        array: str | Iterable[int] | None = None,
        max_running: int = 0,
    ) -> record_pb2.Task:
        """Submit a task, wait for it to finish, and return it. A failed task does not raise.

        With `array`, such as "1-100" or `range(100)`, run a task array. The field `array` of the
        result summarizes the outcomes of its elements.
        """
        definition = task_definition(
            guid or self.new_guid(),
            rootfs=rootfs,
            argv=argv,
            env=env,
            domain=domain,
            memory_mb=memory_mb,
            execution_timeout_ms=execution_timeout_ms,
            array=array,
            max_running=max_running,
        )
        await self.desire(definition)
        return await self.wait(definition.task_guid)

    async def desire(
        self,
        definition: definition_pb2.TaskDefinition,
        cause: str = "",
        *,
        by_name: bool = False,
        app_lock_token: int = 0,
    ) -> task_pb2.DesireTaskReply:
        """Submit a task. If an identical task exists, the reply has `already_there` set.

        With `by_name`, `task_guid` is a name in the definition's domain. If another domain uses it
        as a guid, the task gets a generated guid, which the reply contains. If `app_lock_token` is
        not 0, the task is rejected unless the lock of its app has that token.
        """
        await self._format.require(newer_fields(definition))
        request = task_pb2.DesireTaskRequest(
            request_id=self._ids.new_id(),
            definition=definition,
            cause=cause,
            by_name=by_name,
            app_lock_token=app_lock_token,
        )
        timeout_s = time_to_desire(self._timeout_s, [definition.rootfs])
        return await TaskApi.DESIRE.call(self._cluster, request, timeout_s)

    async def desire_many(
        self,
        definitions: Iterable[definition_pb2.TaskDefinition],
        cause: str = "",
        *,
        by_name: bool = False,
    ) -> AsyncIterator[task_pb2.DesireTaskReply]:
        """Submit many tasks over one stream, and yield one reply for each, in order.

        A rejected task has `error_reason` set in its reply. After a lost connection or a leader
        change, unanswered requests are sent again automatically with the same request IDs. Raise
        DomainError with UNKNOWN_OUTCOME if that makes no progress within the client's timeout.
        `by_name` is as in `desire`, but a task is rejected if a concurrent one takes its guid.
        """
        # The stream restarts after a check, at the first definition that needs a newer format.
        highest: NewerFields | None = None

        def needed_so_far(definition: definition_pb2.TaskDefinition) -> NewerFields | None:
            nonlocal highest
            newer = newer_fields(definition)
            if newer and (highest is None or newer.cluster_format > highest.cluster_format):
                highest = newer
            return highest

        for needed, group in groupby(definitions, needed_so_far):
            await self._format.require(needed)
            async for reply in self._desire_bulk(group, cause, by_name):
                yield reply

    def _desire_bulk(
        self, definitions: Iterable[definition_pb2.TaskDefinition], cause: str, by_name: bool
    ) -> AsyncIterator[task_pb2.DesireTaskReply]:
        requests = (
            task_pb2.DesireTaskRequest(
                request_id=self._ids.new_id(), definition=definition, cause=cause, by_name=by_name
            )
            for definition in definitions
        )
        return in_bulk(self._cluster, requests, self._timeout_s)

    async def rerun(
        self, guid: str, *, failed_only: bool = False, new_guid: str = ""
    ) -> record_pb2.Task | None:
        """Submit the definition of a task or an array as a new one, and return its record.

        With `failed_only`, repeat only what did not succeed, and return None if everything did.
        """
        task = await self.get(guid)
        definition = rerun_definition(task, new_guid or self.new_guid(), failed_only=failed_only)
        return None if definition is None else (await self.desire(definition)).task

    async def get(self, guid: str, *, in_domain: str = "") -> record_pb2.Task:
        """Return a task. Raise DomainError with RESOURCE_NOT_FOUND if it does not exist.

        With `in_domain`, return the task of that domain that has `guid` as its name or guid.
        """
        request = task_pb2.GetTaskRequest(task_guid=guid, in_domain=in_domain)
        reply = await TaskApi.GET.call(self._cluster, request, self._timeout_s)
        return reply.task

    async def find(self, name: str, domain: str) -> record_pb2.Task:
        """Return the task with this name in the domain, or else the task with this guid."""
        try:
            return await self.get(name, in_domain=domain)
        except DomainError as error:
            if error.reason is not Reason.RESOURCE_NOT_FOUND:
                raise
        return await self.get(name)

    async def list(
        self,
        *,
        domain: str = "",
        cell_id: str = "",
        state: record_pb2.Task.State.ValueType = record_pb2.Task.INVALID,
        array_guid: str = "",
        without_elements: bool = False,
    ) -> list[record_pb2.Task]:
        """Return every task that matches the filters, from one revision.

        `array_guid` selects the elements of one task array. `without_elements` omits all elements.
        """
        request = task_pb2.ListTasksRequest(
            domain=domain,
            cell_id=cell_id,
            state=state,
            array_guid=array_guid,
            without_elements=without_elements,
        )
        return [*(await self._list(request)).tasks]

    async def list_active(
        self, *, domain: str = "", cell_id: str = ""
    ) -> Sequence[record_pb2.Task]:
        """Return the pending and running tasks, including those that start during the call."""
        request = partial(task_pb2.ListTasksRequest, domain=domain, cell_id=cell_id)
        of_running = request(state=record_pb2.Task.RUNNING)
        async with ConcurrentCalls() as calls:
            listing = calls.start(self._list(of_running))
            pending = await self._list(request(state=record_pb2.Task.PENDING))
            running = await listing
        if running.revision < pending.revision:  # a task that started in between is in neither
            running = await self._list(of_running)
        return [*{task.task_guid: task for task in (*pending.tasks, *running.tasks)}.values()]

    async def _list(self, request: task_pb2.ListTasksRequest) -> task_pb2.ListTasksReply:
        complete = task_pb2.ListTasksReply()
        replies = TaskApi.LIST.stream(self._cluster, request)
        async for reply in begun_within(replies, self._timeout_s):
            complete.MergeFrom(reply)
        return complete

    async def elements(
        self, array: record_pb2.Task, *, follow: bool = False
    ) -> AsyncIterator[record_pb2.Task]:
        """Yield the elements of an array in order of their indexes. Deleted ones are skipped.

        With `follow`, wait until each one is created and is no longer pending.
        """
        if not follow:
            for each in await self.list(array_guid=array.task_guid):
                yield each
            return
        if not array.definition.array.indexes:  # lists and watches omit definitions
            array = await self.get(array.task_guid)
        for position, index in enumerate(parse_indexes(array.definition.array.indexes)):
            while position >= array.array.created:
                if array.state in ENDED:
                    return
                await asyncio.sleep(_ARRAY_POLL_S)
                array = await self.get(array.task_guid)
            guid = element_name(array.task_guid, index)
            try:
                while (element := await self.get(guid)).state == record_pb2.Task.PENDING:  # noqa: ASYNC110
                    await asyncio.sleep(_ARRAY_POLL_S)
            except DomainError as error:
                if error.reason is not Reason.RESOURCE_NOT_FOUND:
                    raise
            else:
                yield element

    async def cancel(self, guid: str, cause: str = "") -> record_pb2.Task:
        """Cancel a task and return its updated record."""
        request = task_pb2.CancelTaskRequest(
            request_id=self._ids.new_id(), task_guid=guid, cause=cause
        )
        reply = await TaskApi.CANCEL.call(self._cluster, request, self._timeout_s)
        return reply.task

    async def delete(self, guid: str, cause: str = "") -> int:
        """Remove the record of a completed task. Return the revision of the removal."""
        request = task_pb2.DeleteTaskRequest(
            request_id=self._ids.new_id(), task_guid=guid, cause=cause
        )
        reply = await TaskApi.DELETE.call(self._cluster, request, self._timeout_s)
        return reply.revision

    async def resolve(self, guid: str, cause: str = "") -> record_pb2.Task:
        """Claim a completed task and return it with its result. Call `delete` within 30 seconds.

        Only one caller can claim it. The others get DomainError with INVALID_STATE_TRANSITION.
        """
        request = task_pb2.ResolveTaskRequest(
            request_id=self._ids.new_id(), task_guid=guid, cause=cause
        )
        reply = await TaskApi.RESOLVE.call(self._cluster, request, self._timeout_s)
        return reply.task

    async def follow(self, guid: str) -> AsyncIterator[record_pb2.Task]:
        """Yield the task's current record, and then each update until the task finishes.

        Raise DomainError with RESOURCE_NOT_FOUND if it does not exist or is removed in the
        meantime.
        """
        request = WatchRequest(guid=guid, kinds=["task"])
        found = False
        async for reply in begun_within(self._cluster.watch(request), self._timeout_s):
            for change in [*reply.rows, *reply.changes]:
                if change.verb == record_pb2.Change.REMOVED:
                    raise _no_task(guid)
                found = True
                yield change.task
                if change.task.state in ENDED:
                    return
            if reply.rows_end and not found:
                raise _no_task(guid)

    async def wait(self, guid: str) -> record_pb2.Task:
        """Wait for a task to finish and return it. Raise the same errors as `follow`."""
        last = record_pb2.Task()
        async for task in self.follow(guid):
            last = task
        return await self._with_summary(last)

    async def _with_summary(self, task: record_pb2.Task) -> record_pb2.Task:
        """Add an array's final counts and failed indexes, unless its record has expired already."""
        if task.HasField("array"):
            try:
                task.array.CopyFrom((await self.get(task.task_guid)).array)
                while task.array.active:  # the elements of a cancelled array stop in batches
                    await asyncio.sleep(_ARRAY_POLL_S)
                    task.array.CopyFrom((await self.get(task.task_guid)).array)
            except DomainError as error:
                if error.reason not in (Reason.RESOURCE_NOT_FOUND, Reason.PERMISSION_DENIED):
                    raise
        return task

    async def as_completed(self, guids: Iterable[str]) -> AsyncIterator[record_pb2.Task]:
        """Yield each of these tasks as it finishes, using a single watch stream.

        Raise DomainError with RESOURCE_NOT_FOUND if one does not exist or is removed before it
        finishes.
        """
        waiting = set(guids)
        request = WatchRequest(kinds=["task"])
        if len(waiting) == 1:
            request.guid = next(iter(waiting))
        seen: set[str] = set()
        if not waiting:
            return
        async for reply in begun_within(self._cluster.watch(request), self._timeout_s):
            for change in [*reply.rows, *reply.changes]:
                if change.task.task_guid not in waiting:
                    continue
                seen.add(change.task.task_guid)
                if change.verb == record_pb2.Change.REMOVED:
                    raise _no_task(change.task.task_guid)
                if change.task.state in ENDED:
                    waiting.discard(change.task.task_guid)
                    yield await self._with_summary(change.task)
            if not waiting:
                return
            if reply.rows_end and (lost := sorted(waiting - seen)):
                raise _no_task(lost[0])


def _no_task(guid: str) -> DomainError:
    return DomainError(Reason.RESOURCE_NOT_FOUND, f'no task "{guid}"')

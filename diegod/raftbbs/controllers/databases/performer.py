"""Carries out the actions of steps, and saves their operation."""

import asyncio
from collections.abc import Awaitable, Callable
from copy import deepcopy
from typing import Any, NamedTuple, TypeVar

from diegod.internal.v1.command_pb2 import Command, DatabaseStep, StoredDatabaseOperation
from diegod.models.databases.operations import operation_noun
from diegod.models.deploy_errors import as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.auth.request_domains import domains_of
from diegod.raftbbs.api.member_handle import MemberHandle, StepCaller, raise_if_rejected
from diegod.raftbbs.controllers.commands import CommandResult, run_command
from diegod.raftbbs.controllers.databases.actions import Action, Call, Exec, Steps, Wait
from diegod.raftbbs.controllers.databases.work import DatabaseWork, EngineSupply
from diegod.raftbbs.core.databases.lookup import stored_database
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.v1.container_pb2 import ExecBeginning
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.world import Clock, Ids

_T = TypeVar("_T")
STUCK_AFTER_S = 60.0
_COMMAND_CHECK_S = 2.0
#: After these, a step starts again. A step never sees them.
_TRANSIENT = (
    *(Reason.NOT_LEADER, Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME),
    Reason.LOCK_COLLISION,
)


class Surroundings(NamedTuple):
    handle: MemberHandle
    api: Handlers  # without the checks of permissions, which the request has passed
    supply: EngineSupply
    dialer: Dialer
    clock: Clock
    ids: Ids


def is_transient(error: DomainError) -> bool:
    return error.reason in _TRANSIENT or error.retry_after_s > 0


async def drive(
    around: Surroundings,
    work: DatabaseWork,
    steps: Steps[_T],
    perform: Callable[[Action], Awaitable[Any]],
) -> _T:
    """Resume the steps with each result and a current state, until they return or raise."""
    result, failure = None, None
    while True:
        with around.handle.state() as state:
            work.resume(state, around.clock.wall())
            try:
                action = steps.throw(failure) if failure else steps.send(result)
            except StopIteration as end:
                returned: _T = end.value
                return returned
        try:
            result, failure = await perform(action), None
        except DomainError as error:
            if is_transient(error):
                raise
            failure = error


async def send(api: Handlers, action: Call, caller: Principal) -> Any:
    pending = api[action.method.name](action.request, caller)
    if not action.method.reply_stream:
        return await pending
    try:
        async with asyncio.timeout(action.timeout_s):
            return [each async for each in pending]
    except TimeoutError:
        raise DomainError(Reason.FAILED, f"{action.method.name} has not responded") from None


async def save_operation(handle: MemberHandle, stored: StoredDatabaseOperation) -> None:
    """Store an operation, and give it its new revision. Raises DomainError."""
    command = Command(by=f"bbs/{handle.member.identity.member_id}")
    command.save_database_operation.stored.CopyFrom(stored)
    (outcome,) = await handle.member.submit([command])
    raise_if_rejected(outcome)
    stored.operation.revision = outcome.revision


class Performer:
    """Performs the actions of one operation. It lasts while this member leads."""

    def __init__(self, around: Surroundings) -> None:
        self._around = around
        self._saved = self._stored = StoredDatabaseOperation()
        self._blocked_since: float | None = None

    def load(self, stored: StoredDatabaseOperation) -> None:
        self._stored, self._saved = stored, deepcopy(stored)

    async def save(self) -> None:
        if self._stored != self._saved:
            await save_operation(self._around.handle, self._stored)
            self._saved = deepcopy(self._stored)

    def is_orphan(self) -> bool:
        """Whether the database's record was removed with its secret."""
        with self._around.handle.state() as state:
            record = stored_database(state, self._stored.domain, self._stored.name)
        return record is None or record.operation.id != self._stored.operation.id

    def show(self, wait: Wait) -> None:
        """Record the progress, and whether the operation is stuck."""
        operation, now = self._stored.operation, self._around.clock.monotonic()
        was_stuck, problem = operation.state == DatabaseOperation.STUCK, wait.problem
        since = now if self._blocked_since is None else self._blocked_since
        self._blocked_since = since if problem else None
        operation.progress = wait.progress
        if problem and (was_stuck or wait.is_stuck or now - since >= STUCK_AFTER_S):
            operation.state = DatabaseOperation.STUCK
        else:
            operation.state, problem = DatabaseOperation.RUNNING, None
        if not self._stored.is_undoing:  # it retains the cause of its failure
            set_problem(operation, problem)

    async def perform(self, action: Action) -> Any:
        if isinstance(action, Wait):
            if self.is_orphan():
                raise DomainError(Reason.LOCK_COLLISION, "the database was removed")
            self.show(action)
            await self.save()
            return await asyncio.sleep(action.pause_s)
        if isinstance(action, Exec):
            await self.save()
            return await self._execute(action)
        if action.method.leader_only:
            await self.save()
            self._require_own_domain(action)
            noun = operation_noun(self._stored.operation)
            action.request.cause = f"the {noun} of database {self._stored.name}"
        reply = await send(self._around.api, action, self._caller())
        if action.method.leader_only:  # a new task is acknowledged before the store shows it
            await self._around.handle.read(stale=False)
        return reply

    def _caller(self) -> StepCaller:
        stored, operation = self._stored, self._stored.operation
        step = DatabaseStep(domain=stored.domain, name=stored.name)
        step.operation_id, step.revision = operation.id, operation.revision
        cluster = self._around.handle.member.identity.cluster_name
        user = operation.by.partition("/")[2]
        return StepCaller(cluster, Role.USER, user, step=step, is_preview=stored.is_preview)

    def _require_own_domain(self, action: Call) -> None:
        """The names of volumes, schedules and tasks are cluster-wide."""
        with self._around.handle.state() as state:
            others = {*domains_of(state, action.method, action.request)} - {self._stored.domain}
        if others:
            why = f"domain {min(others)} has a name that database {self._stored.name} needs"
            raise DomainError(Reason.PERMISSION_DENIED, f"{why}. Choose another name")

    async def _execute(self, action: Exec) -> CommandResult:
        """Raises UNAVAILABLE if the result is unknown, or if the instance is lost meanwhile."""
        around, guid = self._around, action.instance_guid
        begin = ExecBeginning(instance_guid=guid, command=action.command)
        begin.conversation_id, given = around.ids.new_id(), action.given.encode()
        running = asyncio.create_task(run_command(around.handle, around.dialer, begin, given, None))
        slow = DomainError(Reason.FAILED, "a command in the server has not finished")
        try:
            while not (await asyncio.wait([running], timeout=_COMMAND_CHECK_S))[0]:
                with around.handle.state() as state:
                    row = state.actual_lrp(guid)
                if row is None or row.state != row.RUNNING or row.presence == row.SUSPECT:
                    raise DomainError(Reason.UNAVAILABLE, "the server was lost during a command")
                self.show(Wait(problem=None if action.is_long else slow))
                await self.save()
            return running.result()
        except DomainError as error:
            raise DomainError(Reason.UNAVAILABLE, error.message) from None
        finally:
            running.cancel()


def set_problem(operation: DatabaseOperation, error: DomainError | None) -> None:
    described = as_deploy_error(error) if error else None
    operation.problem = described.message if described else ""
    operation.reason = described.reason.value if described else ""
    operation.details[:] = described.details if described else ()

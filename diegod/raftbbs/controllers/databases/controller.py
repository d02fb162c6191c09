"""The leader's loop that carries out each active operation, one step after another."""

import asyncio
from contextlib import suppress

import structlog

from diegod.internal.v1.command_pb2 import StoredDatabaseOperation
from diegod.models.cluster.epochs import epoch_of
from diegod.models.databases.operations import LEASE_S, LEASED, is_active
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.controllers.databases.actions import Wait, blocked
from diegod.raftbbs.controllers.databases.performer import (
    Performer,
    Surroundings,
    drive,
    is_transient,
    set_problem,
)
from diegod.raftbbs.controllers.databases.steps import plans
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.raftbbs.core.databases.operations import stored_operation
from diegod.v1.database_pb2 import DatabaseOperation

_REVIEW_EVERY_S = 1.0
_Operation = DatabaseOperation
#: A domain, a database's name and an operation's ID.
_Key = tuple[str, str, int]

_log = structlog.get_logger("bbs")


class DatabaseController:
    def __init__(self, around: Surroundings) -> None:
        self.around, self._handle = around, around.handle
        #: Set after a request has started an operation.
        self.changed = asyncio.Event()
        self._running: dict[_Key, asyncio.Task[None]] = {}
        self._renewed_at: dict[int, float] = {}  # by the ID of a leased operation

    def renew(self, operation_id: int) -> None:
        """Renewals are not stored, so a new leader starts each lease again."""
        if operation_id in self._renewed_at:
            self._renewed_at[operation_id] = self.around.clock.monotonic()

    async def keep_running(self) -> None:
        try:
            while True:
                self.changed.clear()
                self._review()
                with suppress(TimeoutError):
                    async with asyncio.timeout(_REVIEW_EVERY_S):
                        await self.changed.wait()
        finally:
            for each in self._running.values():
                each.cancel()

    def _review(self) -> None:
        active: list[_Key] = []
        if self._handle.member.leadership.leads:
            with self._handle.state() as state:
                found = (x for x in state.scan(StoredDatabaseOperation) if is_active(x.operation))
                active = [(each.domain, each.name, each.operation.id) for each in found]
        for key, task in [*self._running.items()]:
            if task.done() or key not in active:
                self._running.pop(key).cancel()
                self._renewed_at.pop(key[2], None)
        for key in (each for each in active if each not in self._running):
            self._renewed_at[key[2]] = self.around.clock.monotonic()
            self._running[key] = asyncio.create_task(self._carry_out(key))

    async def _carry_out(self, key: _Key) -> None:
        """Start again from the stored operation after each transient error."""
        performer, error = Performer(self.around), None
        while True:
            try:
                await self._handle.read(stale=False)
                with self._handle.state() as state:
                    stored = stored_operation(state, *key)
                if stored is None or not is_active(stored.operation):
                    return
                performer.load(stored)
                if error and not performer.is_orphan():
                    await performer.perform(blocked(error))
                await self._continue(DatabaseWork(stored, self.around.supply), performer)
                await performer.save()
                return
            except DomainError as raised:
                error = raised
                await asyncio.sleep(0.1)

    async def _continue(self, work: DatabaseWork, performer: Performer) -> None:
        """Run the remaining steps, and give the operation its final state."""
        stored, operation = work.stored, work.operation
        with self._handle.state() as state:
            is_inherited = epoch_of(operation.id) != epoch_of(state.counters().revision)
        if is_inherited:  # a user can have cancelled it since the backup
            why = "it was started before the cluster was restored or recovered"
            set_problem(operation, DomainError(Reason.RESOURCE_CONFLICT, why))
            operation.state, operation.progress = _Operation.WAITING, ""
            return
        if not stored.is_undoing:
            failure = await self._run_steps(work, performer)
            set_problem(operation, failure)
            if failure:
                stored.is_undoing, stored.step, stored.task_guid = True, "", ""
        if stored.is_undoing:
            await self._run_steps(work, performer)
        operation.state = _Operation.FAILED if stored.is_undoing else _Operation.SUCCEEDED
        operation.step = operation.progress = ""

    async def _run_steps(self, work: DatabaseWork, performer: Performer) -> DomainError | None:
        """Return the failure of a step, if any. Raises a transient error."""
        stored = work.stored
        if work.operation.kind in LEASED and not stored.is_undoing:
            return await self._await_expiry(work.operation.id)
        for step in plans.remaining_steps(stored):
            if stored.step != step.__name__:
                stored.step, stored.task_guid = step.__name__, ""
            if performer.is_orphan():
                return None if step is plans.LAST_OF_DELETION else _removed(stored.name)
            try:
                await drive(self.around, work, step(work), performer.perform)
            except DomainError as error:
                if is_transient(error):
                    raise
                return error
            except Exception as error:  # a fault in one operation must not stop the member
                _log.exception("database.step_failed", database=stored.name, step=stored.step)
                return DomainError(Reason.FAILED, f"the step {stored.step} failed: {error!r}")
            performer.show(Wait())
        return None

    async def _await_expiry(self, operation_id: int) -> DomainError:
        clock = self.around.clock
        while (left_s := self._renewed_at[operation_id] + LEASE_S - clock.monotonic()) > 0:  # noqa: ASYNC110
            await asyncio.sleep(left_s)
        return DomainError(Reason.FAILED, "its client was lost")


def _removed(name: str) -> DomainError:
    return DomainError(Reason.FAILED, f"the secret of database {name} was removed meanwhile")

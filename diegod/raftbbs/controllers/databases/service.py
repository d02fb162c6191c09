"""The methods of DatabaseService that start an operation, and that renew a lease."""

from collections.abc import Callable
from functools import partial
from typing import Any

from diegod.internal.v1.command_pb2 import Command, StartDatabaseOperation, StoredDatabaseOperation
from diegod.models.databases.operations import LEASED, is_active
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.hints.printable import one_line
from diegod.raftbbs.api.git.credentials import deployment_scope
from diegod.raftbbs.api.member_handle import check_metadata_size
from diegod.raftbbs.controllers.databases.actions import Action, Call, Steps
from diegod.raftbbs.controllers.databases.controller import DatabaseController
from diegod.raftbbs.controllers.databases.performer import drive, save_operation, send, set_problem
from diegod.raftbbs.controllers.databases.requests import (
    change,
    create,
    others,
    recover,
    restore,
    undelete,
)
from diegod.raftbbs.controllers.databases.requests.turns import subject_of
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.raftbbs.core.databases.operations import operation_key, stored_operation
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.rpc.handlers import Handlers
from diegod.rpc.methods.resources import DatabaseApi
from diegod.security.identity import Principal
from diegod.v1.database_pb2 import DatabaseOperation, DatabaseOperationReply, LeaseDatabaseRequest

#: Returns the command that starts the request's operation, or None if that is already active.
_Check = Callable[[DatabaseWork, Any], Steps[StartDatabaseOperation | None]]
_TEXT_CHARACTERS_MAX = 1000


class DatabaseOperations:
    def __init__(self, controller: DatabaseController) -> None:
        self._controller, self._around = controller, controller.around
        self._handle = controller.around.handle

    def handlers(self) -> Handlers:
        return {
            DatabaseApi.CREATE.name: partial(self._start, create.checked),
            DatabaseApi.CHANGE.name: partial(self._start, change.checked),
            DatabaseApi.RESTORE.name: partial(self._start, restore.checked),
            DatabaseApi.ROTATE.name: partial(self._start, others.checked_rotation),
            DatabaseApi.RECOVER.name: partial(self._start, recover.checked),
            DatabaseApi.REMOVE.name: partial(self._start, others.checked_removal),
            DatabaseApi.UNDELETE.name: partial(self._start, undelete.checked),
            DatabaseApi.LEASE.name: self._lease,
        }

    async def _start(
        self, check: _Check, request: Any, caller: Principal
    ) -> DatabaseOperationReply:
        """Check the request again if its database has changed before the command."""
        handle, around, (domain, name) = self._handle, self._around, subject_of(request)
        check_metadata_size(request)

        async def read(action: Action) -> Any:
            assert isinstance(action, Call)
            return await send(around.api, action, caller)

        while True:
            await self._require_leader()
            stored = StoredDatabaseOperation(domain=domain, name=name, seed=around.ids.new_id())
            stored.request_id, work = request.request_id, DatabaseWork(stored, around.supply)
            with handle.state() as state:
                stored.is_preview = deployment_scope(state, caller) is not None
                for each in state.scan(StoredDatabaseOperation, operation_key(domain, name)):
                    is_own = each.operation.by == str(caller)
                    if is_own and request.request_id and each.request_id == request.request_id:
                        return DatabaseOperationReply(operation=each.operation)
            try:
                start = await drive(around, work, check(work, request), read)
            except DeployError as error:
                problems = [Problem("", each) for each in error.details]
                raise DomainError(error.reason, error.message, problems=problems) from None
            if start is None:
                return self._reply(domain, name, stored.operation.id)
            try:
                command = Command(start_database_operation=start)
                outcome = await handle.write(caller, request, command)
            except DomainError as error:
                if error.reason is not Reason.LOCK_COLLISION:
                    raise
            else:
                self._controller.changed.set()
                return self._reply(domain, name, outcome.revision)

    async def _lease(
        self, request: LeaseDatabaseRequest, caller: Principal
    ) -> DatabaseOperationReply:
        if not request.operation_id:
            return await self._start(others.checked_lease, request, caller)
        await self._require_leader()
        with self._handle.state() as state:
            stored = stored_operation(state, *subject_of(request), request.operation_id)
        if not stored or stored.operation.kind not in LEASED or stored.operation.by != str(caller):
            why = f"{caller} has no lease {request.operation_id} of database {request.name}"
            raise DomainError(Reason.RESOURCE_NOT_FOUND, why)
        operation, progress = stored.operation, one_line(request.progress)[:_TEXT_CHARACTERS_MAX]
        self._controller.renew(operation.id)
        if is_active(operation) and (request.ends or progress != operation.progress):
            operation.progress = progress
            if request.ends:
                why = one_line(request.problem)[:_TEXT_CHARACTERS_MAX]
                set_problem(operation, DomainError(Reason.FAILED, why) if why else None)
                operation.state = DatabaseOperation.FAILED if why else DatabaseOperation.SUCCEEDED
                operation.step = ""
            await save_operation(self._handle, stored)
        return DatabaseOperationReply(operation=operation)

    async def _require_leader(self) -> None:
        member = self._handle.member
        if not member.leadership.leads:
            raise member.not_leader()
        await self._handle.read(stale=False)
        if not self._handle.has_format(FORMAT_8):  # For 0.6 only: its members have no controller
            why = "database operations need every BBS member at 0.7. Run: diegod upgrade run"
            raise DomainError(Reason.RESOURCE_CONFLICT, why)

    def _reply(self, domain: str, name: str, operation_id: int) -> DatabaseOperationReply:
        with self._handle.state() as state:
            stored = stored_operation(state, domain, name, operation_id)
        return DatabaseOperationReply(operation=stored.operation if stored else None)

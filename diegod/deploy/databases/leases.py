"""Holds a database's turn for an operation that the client carries out: a move or an import."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from diegod.client.renewal import cancelled_on_loss
from diegod.deploy.caller import Caller
from diegod.deploy.databases.watching import require_controller, start_operation
from diegod.models.databases.operations import is_active, operation_noun
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.v1.database_pb2 import DatabaseOperation, LeaseDatabaseRequest

if TYPE_CHECKING:
    from diegod.client import Client

RENEW_EVERY_S = 2.0
_END_TIMEOUT_S = 5.0
_LOST = (Reason.PERMISSION_DENIED, Reason.UNAUTHENTICATED, Reason.RESOURCE_NOT_FOUND)


class Lease:
    def __init__(self, client: "Client", domain: str, name: str, operation_id: int) -> None:
        #: `db show` has this text after the next renewal.
        self.progress = ""
        self._client = client
        self._request = LeaseDatabaseRequest(domain=domain, name=name, operation_id=operation_id)

    async def renew(self) -> None:
        """Raise DeployError if the lease is lost, and DomainError if that is unknown.

        Call this before a step that must not follow a suspension of the client.
        """
        if not is_active(operation := await self._send()):
            raise DeployError(
                Reason.LOCK_COLLISION,
                f"database {self._request.name}: the cluster has ended the "
                f"{operation_noun(operation)}, because {one_line(operation.problem)}",
            )

    async def _renew_until_lost(self) -> DomainError:
        """Other errors are retried, because a new leader starts the lease's time again."""
        while True:
            await asyncio.sleep(RENEW_EVERY_S)
            try:
                await self.renew()
            except DomainError as error:
                if isinstance(error, DeployError) or error.reason in _LOST:
                    return error

    async def _end(self, problem: str) -> str:
        """Return why the cluster has not recorded this result, or ""."""
        self.progress = ""
        try:
            async with asyncio.timeout(_END_TIMEOUT_S):
                operation = await self._send(ends=True, problem=problem)
        except DomainError as error:
            return error.message
        except TimeoutError:
            return "the cluster does not respond"
        return "" if operation.state == operation.SUCCEEDED else operation.problem

    async def _send(self, *, ends: bool = False, problem: str = "") -> DatabaseOperation:
        while True:
            request = LeaseDatabaseRequest(progress=self.progress, ends=ends, problem=problem)
            request.MergeFrom(self._request)
            try:
                return await self._client.databases.start(request)
            except DomainError as error:
                if error.reason is not Reason.LOCK_COLLISION:  # with a concurrent renewal
                    raise


@asynccontextmanager
async def leased(
    caller: Caller, client: "Client", request: LeaseDatabaseRequest
) -> AsyncIterator[Lease]:
    """Wait for the database's turn, and hold it. The block's result is that of the operation.

    If the lease is lost, the block is cancelled and DomainError is raised.
    """
    await require_controller(client)
    operation = await start_operation(caller, client, request)
    lease = Lease(caller.patient(client), request.domain, request.name, operation.id)
    problem = "its client was interrupted"
    try:
        async with cancelled_on_loss(lease._renew_until_lost):
            yield lease
        problem = ""
    except DomainError as error:
        problem = error.message
        raise
    finally:
        if (why := await asyncio.create_task(lease._end(problem))) and not problem:
            what = f"the {operation_noun(operation)} is complete, but its end is not recorded"
            caller.warn(f"warning: database {request.name}: {what}: {one_line(why)}")

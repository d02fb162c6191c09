"""Starts an operation of a database, and reports its progress until it ends."""

import asyncio
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.checks.cluster_support import supported_format
from diegod.deploy.events import DeployEvent, DeployWarning, StepStarted, WorkloadStatus
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.databases.names import short_command
from diegod.models.databases.operations import OPERATIONS_FORMAT, operation_noun
from diegod.models.deploy_errors import DeployError, as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.status.database_notes import cancel_hint, finishing_command
from diegod.v1.database_pb2 import Database, DatabaseOperation

if TYPE_CHECKING:
    from diegod.client import Client
    from diegod.client.databases import OperationRequest

_RETRY_S = 1.0
_EVENTS: dict[int, type[DeployEvent]] = {
    DatabaseOperation.Message.STEP: StepStarted,
    DatabaseOperation.Message.WARNING: DeployWarning,
}


async def require_controller(client: "Client") -> None:
    """For 0.6 only: its members carry out no operation."""
    if await supported_format(client) < OPERATIONS_FORMAT:
        why = "this command needs every BBS member at release 0.7"
        fix = "Run diegod upgrade run first, or use a client of 0.6"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{why}. {fix}")


async def start_operation(
    caller: Caller, client: "Client", request: "OperationRequest"
) -> DatabaseOperation:
    """Wait for the database's present operation, if any, and start this one."""
    reported, unknown = "", None
    while True:
        try:
            return await client.databases.start(request)
        except DomainError as error:
            if error.reason is Reason.UNKNOWN_OUTCOME and unknown is None:
                unknown = error  # the leader recognizes the request's ID, so ask it once more
                continue
            if error.reason is not Reason.LOCK_COLLISION:
                raise _rejection(unknown or error) from None
            unknown = None
            if error.message != reported:
                reported = error.message
                caller.note(f"waiting: {one_line(reported)}")
        await asyncio.sleep(_RETRY_S)


async def carry_out(
    caller: Caller, client: "Client", name: str, request: "OperationRequest"
) -> DatabaseOperation:
    """Return the successful operation. Raises DeployError if it fails or is stuck."""
    operation, shown = await start_operation(caller, client, request), 0
    record, progress = Database(name=name, domain=caller_domain(client)), ""
    subject = f"the {operation_noun(operation)} of {name}"
    continues = f"the cluster continues {subject}. See: {short_command(record, 'db show')}"
    try:
        async for operation in client.databases.watch(name, operation.id, domain=record.domain):  # noqa: B020
            for each in operation.messages[shown:]:
                caller.report(_EVENTS.get(each.level, DeployEvent)(_printable(each.text)))
            shown = len(operation.messages)
            if operation.progress not in ("", progress):
                progress = operation.progress
                caller.report(WorkloadStatus(one_line(progress), name))
            if operation.state == DatabaseOperation.STUCK:
                break
    except asyncio.CancelledError:
        caller.note(f"\nstopped watching; {continues}")
        raise
    except DomainError as error:
        raise DeployError(
            error.reason, f"{error.message}. Only the watch has failed; {continues}"
        ) from None
    finally:
        if progress:
            caller.report(WorkloadStatus("", name, is_over=True))
    if operation.state == DatabaseOperation.SUCCEEDED:
        return operation
    why = one_line(operation.problem).rstrip(".")
    if operation.state == DatabaseOperation.STUCK:
        hint = cancel_hint(await client.databases.get(name, domain=record.domain))
        why = f"{subject} is stuck: {why}. The cluster keeps trying. To cancel it: {hint}"
    elif operation.state == DatabaseOperation.WAITING:
        record.operation.CopyFrom(operation)
        why = f"{subject} waits for a user: {why}. To finish it: {finishing_command(record)}"
    reason = next((each for each in Reason if each == operation.reason), Reason.FAILED)
    raise DeployError(reason, why, [*map(one_line, operation.details)])


def _rejection(error: DomainError) -> DeployError:
    """Problems without a path are the details of the message."""
    if error.problems and not any(each.path for each in error.problems):
        return DeployError(error.reason, error.message, [*map(str, error.problems)])
    return as_deploy_error(error)


def _printable(text: str) -> str:
    return "\n  ".join(map(one_line, text.splitlines()))

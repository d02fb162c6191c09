"""Describes the current operation of a database, and its last one if that has failed. Pure."""

from collections.abc import Iterator
from datetime import datetime

from diegod.deploy.databases.summary import DatabaseSummary, OperationState, OperationSummary
from diegod.models.databases.operations import OPERATION_NOUNS
from diegod.models.quantities import age

_LABELS = {
    OperationState.RUNNING: "{} in progress",
    OperationState.STUCK: "stuck {}",
    OperationState.WAITING: "unfinished {}",
    OperationState.FAILED: "failed {}",
}


def notable_operation(row: DatabaseSummary) -> OperationSummary | None:
    return row.current_operation or _failed(row)


def operation_label(operation: OperationSummary | None) -> str:
    """Return a few words, such as "stuck update", or ""."""
    return _LABELS[operation.state].format(OPERATION_NOUNS[operation.kind]) if operation else ""


def operation_activity(row: DatabaseSummary) -> str:
    """Return who started the current operation, and what it does or why it cannot continue."""
    if (operation := row.current_operation) is None:
        return ""
    texts = operation.by, operation.step, operation.problem or operation.progress
    return ": ".join(filter(None, texts))


def operation_fields(row: DatabaseSummary, now: float) -> Iterator[tuple[str, str]]:
    if operation := row.current_operation:
        started = f"{operation.by} started it{_ago(operation.since, now)}"
        yield "operation", f"{operation_label(operation)}. {started}{_outlook(operation)}"
        yield "step", operation.step
        yield "progress", "" if operation.progress == operation.problem else operation.progress
        yield "cause", operation.problem
        yield "to finish it", row.operation_command
        yield "to cancel it", operation.cancel_command
    if last := _failed(row):
        subject = f"the {OPERATION_NOUNS[last.kind]} that {last.by} started"
        yield "last operation", f"{subject} failed{_ago(last.ended_at, now)}: {last.problem}"


def _outlook(operation: OperationSummary) -> str:
    if operation.state is OperationState.WAITING:
        # For 0.6 only: its client can still be at work, unless the cluster has named a cause.
        return ". It waits for a user" + ("" if operation.problem else ", or its client is at work")
    return ". The cluster keeps trying" if operation.state is OperationState.STUCK else ""


def _failed(row: DatabaseSummary) -> OperationSummary | None:
    last = row.last_operation
    return last if last and last.state is OperationState.FAILED else None


def _ago(at: datetime | None, now: float) -> str:
    return f" {age(now - at.timestamp())} ago" if at else ""

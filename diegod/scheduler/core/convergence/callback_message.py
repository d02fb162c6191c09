"""Builds the body of a task's completion callback, and interprets the response.

`scheduler.callbacks` sends the request, and the BBS schedules the retries.
"""

import json
from dataclasses import dataclass

from diegod.internal.v1.command_pb2 import FinishCallback
from diegod.scheduler.core.decision import Decision, task_key
from diegod.v1.record_pb2 import Task

#: Limits the error that is stored in the row, because a resolver's error can be very long.
_ERROR_CHARS_MAX = 500


@dataclass(frozen=True)
class CallbackResponse:
    """The result of one POST: an HTTP status, an error, or both if a redirect was not followed."""

    status: int = 0  # 0: no response
    error: str = ""
    give_up: bool = False  # no retry can succeed, from any brain

    @property
    def is_delivered(self) -> bool:
        """Whether the callback counts as delivered. A 4xx counts, since a retry would fail too."""
        return not self.error and (200 <= self.status < 300 or 400 <= self.status < 500)


def body(task: Task) -> bytes:
    """Return the callback's JSON body. Retries differ only in having a higher `revision`."""
    message: dict[str, object] = {
        "task_guid": task.task_guid,
        "domain": task.domain,
        "attempt": task.attempt,
        "revision": task.provenance.revision,
        "failed": task.failed,
        "failure_reason": task.failure_reason,
        "failure": Task.Failure.Name(task.failure),
        "result": task.result,
        "annotation": task.callback.annotation,
        "created_at": task.created_at.ToJsonString(),
        "completed_at": task.completed_at.ToJsonString(),
        "exit_status": task.exit_status if task.exit_status_known else None,
    }
    if task.HasField("array"):
        counts = ("size", "succeeded", "failed", "cancelled", "unknown")
        message["array"] = {name: getattr(task.array, name) for name in counts}
    return json.dumps(message, ensure_ascii=False).encode()


def idempotency_key(task: Task) -> str:
    """Return the key by which a receiver detects a repeated callback."""
    return f"{task.task_guid}/{task.attempt}"


def finish(claimed: Task, answer: CallbackResponse) -> Decision:
    """Return the decision that reports the result of one POST to the BBS.

    The decision applies only if the task is unchanged since its callback was claimed.
    """
    error = answer.error or ("" if answer.is_delivered else f"status {answer.status}")
    action = FinishCallback(
        task_guid=claimed.task_guid,
        row_revision=claimed.provenance.revision,
        delivered=answer.is_delivered,
        http_status=answer.status,
        error=error[:_ERROR_CHARS_MAX],
        give_up=answer.give_up,
    )
    delivered_reason = f"its callback returned status {answer.status}"
    reason = delivered_reason if answer.is_delivered else f"its callback failed: {action.error}"
    return Decision(action, reason, task_key(claimed.task_guid))

"""The fixed set of error reasons, with Diego's names, and the exception that carries a reason.

Code in the `core` packages returns these errors as values. Its callers raise `DomainError`, which
the RPC layer converts to a gRPC status. The comments in this file appear in
`docs/reference/exit-statuses.md`.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum


class Reason(StrEnum):
    INVALID_REQUEST = "InvalidRequest"  # the request is invalid; the error lists every problem
    RESOURCE_NOT_FOUND = "ResourceNotFound"  # the named resource does not exist
    RESOURCE_EXISTS = "ResourceExists"  # a different resource already has this name
    RESOURCE_CONFLICT = "ResourceConflict"  # the resource has changed, or conflicts with another
    INVALID_STATE_TRANSITION = "InvalidStateTransition"  # not allowed in the current state
    #: A cell sent a report about a task or an instance that is not on that cell.
    RUNNING_ON_DIFFERENT_CELL = "RunningOnDifferentCell"
    WRONG_ATTEMPT = "WrongAttempt"  # the placement attempt is not the task's current one
    STALE_INCARNATION = "StaleIncarnation"  # the cell has registered again in the meantime
    LOCK_COLLISION = "LockCollision"  # the caller does not hold the lock with this token
    CELL_MISSING = "CellMissing"  # the cell is not registered, or its lease has expired
    #: The instance cannot be claimed in its current state, or is not placed on this cell.
    ACTUAL_LRP_CANNOT_BE_CLAIMED = "ActualLRPCannotBeClaimed"
    #: The instance cannot be started in its current state, or has been replaced.
    ACTUAL_LRP_CANNOT_BE_STARTED = "ActualLRPCannotBeStarted"
    #: The instance cannot be marked as crashed in its current state.
    ACTUAL_LRP_CANNOT_BE_CRASHED = "ActualLRPCannotBeCrashed"
    #: The instance cannot be removed in its current state.
    ACTUAL_LRP_CANNOT_BE_REMOVED = "ActualLRPCannotBeRemoved"
    #: The instance cannot be unclaimed in its current state.
    ACTUAL_LRP_CANNOT_BE_UNCLAIMED = "ActualLRPCannotBeUnclaimed"
    IMAGE_NOT_AVAILABLE = "ImageNotAvailable"  # the image is unavailable; the message explains why
    PERMISSION_DENIED = "PermissionDenied"  # the caller is not allowed to make this request
    UNAUTHENTICATED = "Unauthenticated"  # the caller has no valid certificate of this cluster
    MACHINE_REMOVED = "MachineRemoved"  # the caller's machine was removed from the cluster
    #: This member is not the leader. The write was not applied; retry at `leader_address`.
    NOT_LEADER = "NotLeader"
    UNKNOWN_OUTCOME = "UnknownOutcome"  # the write may or may not have been applied
    COMPACTED = "Compacted"  # the revision to resume from has left the history; list again
    RESOURCE_EXHAUSTED = "ResourceExhausted"  # overload, or a limit was reached; not applied
    UNIMPLEMENTED = "Unimplemented"  # the server runs an earlier release that lacks this method
    UNAVAILABLE = "Unavailable"  # there is no leader, or the server is shutting down; not applied
    FAILED = "Failed"  # a build, a job or a rollout that the client waited for has failed
    NOT_PLACED = "NotPlaced"  # no cell can run the workload that the client waited for


@dataclass(frozen=True)
class Problem:
    """One validation error: the path of a field, and what is wrong with its value."""

    path: str  # check_definition.checks[0].http_check.port
    message: str  # 80800 is not a port (1–65535)

    def __str__(self) -> str:
        return f"{self.path}: {self.message}" if self.path else self.message


class DomainError(Exception):
    """An error with a `Reason`. RPCs carry it from the server to the client."""

    def __init__(
        self,
        reason: Reason,
        message: str,
        *,
        problems: Sequence[Problem] = (),
        leader_address: str = "",
        retry_after_s: float = 0.0,
    ) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.problems = tuple(problems)
        self.leader_address = leader_address
        #: If not 0, the server is overloaded, and the request may be repeated after this time.
        self.retry_after_s = retry_after_s

    @property
    def applied(self) -> str:
        """Whether the failed write was applied: "no" or "unknown"."""
        return "unknown" if self.reason is Reason.UNKNOWN_OUTCOME else "no"

"""The error of a deployment's own checks and waits."""

from collections.abc import Sequence

from diegod.models.errors import DomainError, Reason


class DeployError(DomainError):
    """A check or a wait has failed. Any other `DomainError` is the result of one request."""

    def __init__(self, reason: Reason, message: str, details: Sequence[str] = ()) -> None:
        super().__init__(reason, message)
        #: One line for each cause, such as the errors of a file or the end of a log.
        self.details = tuple(details)

    def __str__(self) -> str:
        return "\n  ".join((self.message, *self.details))


def as_deploy_error(error: DomainError) -> DeployError:
    """Add to the message of a failed request what the user must know about its effect."""
    if isinstance(error, DeployError):
        return error
    if error.problems:
        return DeployError(error.reason, "nothing was stored", [*map(str, error.problems)])
    if error.reason is Reason.UNKNOWN_OUTCOME:
        hint = "The change may or may not have been applied: check before you retry"
        return DeployError(error.reason, f"{error.message}. {hint}")
    return DeployError(error.reason, error.message)

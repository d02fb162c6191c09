"""Converts each failure of a command into an exit status and one line: WHAT (WHY). WHAT TO DO."""

from collections.abc import Sequence

from diegod.config.errors import ConfigError, ContextError
from diegod.models.deploy_errors import as_deploy_error
from diegod.models.errors import DomainError, Reason
from diegod.security.errors import SecurityError
from diegod.world.text_files import TextError

DONE = 0  # success
FAILED = 1  # the command failed
USAGE = 2  # invalid flag, spec or setting, or no context is configured
NOT_FOUND = 3  # the named resource does not exist
REFUSED = 4  # rejected: the resource exists or has changed, or the request is not allowed now
NO_ANSWER = 5  # the cluster did not respond or has no leader, or a certificate is invalid
NOT_PLACED = 6  # no cell can run the workload
TIMED_OUT = 124  # `task run`: the task timed out
COULD_NOT_RUN = 125  # `run`, `exec`: the command could not run, or its outcome is unknown
NOT_EXECUTABLE = 126  # `run`, `exec`: the command is not executable
NO_SUCH_PROGRAM = 127  # `run`, `exec`: the command was not found
INTERRUPTED = 130  # interrupted by Ctrl-C; changes already submitted continue in the cluster
BROKEN_PIPE = 141  # broken pipe: the reader of the output exited

_STATUSES = {
    Reason.INVALID_REQUEST: USAGE,
    Reason.RESOURCE_NOT_FOUND: NOT_FOUND,
    Reason.UNAUTHENTICATED: NO_ANSWER,
    Reason.MACHINE_REMOVED: NO_ANSWER,
    Reason.NOT_LEADER: NO_ANSWER,
    Reason.UNAVAILABLE: NO_ANSWER,
    Reason.UNKNOWN_OUTCOME: NO_ANSWER,
    Reason.FAILED: FAILED,
    Reason.NOT_PLACED: NOT_PLACED,
}


class CliError(Exception):
    """Ends a command with an exit status and an error message."""

    def __init__(self, message: str, status: int = FAILED, details: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.message = message
        self.status = status
        self.details = tuple(details)  # one line each, before the message


#: Exceptions that are reported as ordinary errors. Any other exception is a bug.
EXPECTED = (
    *(CliError, DomainError, ContextError, ConfigError, SecurityError, TextError, OSError),
    UnicodeEncodeError,
)


def first_of(error: Exception) -> Exception:
    """Return the first failure of a group of concurrent tasks, if all are expected errors."""
    if not isinstance(error, ExceptionGroup) or error.split(EXPECTED)[1] is not None:
        return error
    return first_of(error.exceptions[0])


def as_cli_error(error: Exception) -> CliError:
    """Convert an expected exception into a message and an exit status."""
    if isinstance(error, CliError):
        return error
    if isinstance(error, DomainError):
        failure = as_deploy_error(error)
        return CliError(failure.message, status_of(error.reason), failure.details)
    if isinstance(error, ContextError):
        return CliError(str(error), USAGE, error.problems)
    if isinstance(error, ConfigError):
        return CliError("the configuration is invalid", USAGE, error.problems)
    if isinstance(error, SecurityError):
        return CliError(error.message, FAILED)
    if isinstance(error, TextError):
        return CliError(error.message, USAGE)
    if isinstance(error, UnicodeEncodeError):  # bytes of the command line or the environment
        text = error.object.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
        return CliError(f'"{text[:60]}" is not valid UTF-8', USAGE)
    assert isinstance(error, OSError)
    return CliError(_os_error(error), FAILED)


def status_of(reason: str) -> int:
    """Return the exit status for an error reason's name, as streamed replies report it."""
    known = reason in {each.value for each in Reason}
    return _STATUSES.get(Reason(reason), REFUSED) if known else REFUSED


def _os_error(error: OSError) -> str:
    why = (error.strerror or str(error)).lower()
    return f"{error.filename}: {why}" if error.filename else why

"""Every failure of a command as an exit status and one line: WHAT (WHY). WHAT TO DO."""

from collections.abc import Sequence

from diegod.config.errors import ConfigError, ContextError
from diegod.models.errors import DomainError, Reason
from diegod.security.errors import SecurityError
from diegod.world.text_files import TextError

DONE = 0  # done
FAILED = 1  # failed
USAGE = 2  # wrong usage: a flag, a spec, a setting, no context
NOT_FOUND = 3  # what was named is not there
REFUSED = 4  # the cluster refuses it: it exists, has changed meanwhile, or may not be done now
NO_ANSWER = 5  # no answer, no leader, or a certificate that is no good
NOT_PLACED = 6  # no cell can take it
TIMED_OUT = 124  # of `task run`: the program had its time
COULD_NOT_RUN = 125  # of `task run`, `exec`: it could not be run, or nobody knows whether it did
NOT_EXECUTABLE = 126  # of `task run`, `exec`: the program can't be executed
NO_SUCH_PROGRAM = 127  # of `task run`, `exec`: there is no such program
INTERRUPTED = 130  # Ctrl-C; work that was begun goes on in the cluster
BROKEN_PIPE = 141  # whoever read the output has gone

_STATUSES = {
    Reason.INVALID_REQUEST: USAGE,
    Reason.RESOURCE_NOT_FOUND: NOT_FOUND,
    Reason.UNAUTHENTICATED: NO_ANSWER,
    Reason.MACHINE_REMOVED: NO_ANSWER,
    Reason.NOT_LEADER: NO_ANSWER,
    Reason.UNAVAILABLE: NO_ANSWER,
    Reason.UNKNOWN_OUTCOME: NO_ANSWER,
}


class CliError(Exception):
    """A command that ends here, with its status and what to say about it."""

    def __init__(self, message: str, status: int = FAILED, details: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.message = message
        self.status = status
        self.details = tuple(details)  # one line each, before the message


#: What a command may end with that is not a defect of ours.
EXPECTED = (
    *(CliError, DomainError, ContextError, ConfigError, SecurityError, TextError, OSError),
    UnicodeEncodeError,
)


def first_of(error: Exception) -> Exception:
    """Return the first failure of a group of concurrent tasks, if all of them were foreseen."""
    if not isinstance(error, ExceptionGroup) or error.split(EXPECTED)[1] is not None:
        return error
    return first_of(error.exceptions[0])


def as_cli_error(error: Exception) -> CliError:
    """The status and the line of any failure that was foreseen."""
    if isinstance(error, CliError):
        return error
    if isinstance(error, DomainError):
        return _refusal(error)
    if isinstance(error, ContextError):
        return CliError(str(error), USAGE, error.problems)
    if isinstance(error, ConfigError):
        return CliError("these settings can't be used", USAGE, error.problems)
    if isinstance(error, SecurityError):
        return CliError(error.message, FAILED)
    if isinstance(error, TextError):
        return CliError(error.message, USAGE)
    if isinstance(error, UnicodeEncodeError):  # bytes of the command line or the environment
        text = error.object.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
        return CliError(f'"{text[:60]}" is not UTF-8, as all names and texts are', USAGE)
    assert isinstance(error, OSError)
    return CliError(_os_error(error), FAILED)


def status_of(reason: str) -> int:
    """The exit status of a refusal by its reason's name, as streams of answers carry it."""
    known = reason in {each.value for each in Reason}
    return _STATUSES.get(Reason(reason), REFUSED) if known else REFUSED


def _refusal(error: DomainError) -> CliError:
    status = _STATUSES.get(error.reason, REFUSED)
    if error.problems:
        return CliError("nothing was stored", status, [str(each) for each in error.problems])
    if error.reason is Reason.UNKNOWN_OUTCOME:
        return CliError(
            f"{error.message}. It may have been done or not: look before you repeat it", status
        )
    return CliError(error.message, status)


def _os_error(error: OSError) -> str:
    why = (error.strerror or str(error)).lower()
    return f"{error.filename}: {why}" if error.filename else why


def one_line(text: str) -> str:
    """Text of a stranger, harmless on a terminal: no line breaks, no escape sequences."""
    return "".join(each if each.isprintable() else " " for each in text).strip()

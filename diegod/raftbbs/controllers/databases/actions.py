"""What a step can ask for. It yields an action, and receives its result or its `DomainError`."""

from collections.abc import Generator, Sequence
from typing import Any, NamedTuple, TypeAlias, TypeVar

from diegod.models.errors import DomainError, Reason
from diegod.rpc.methods.declaration import AnyMethod, Method, Reply, Request

_T = TypeVar("_T")
_READ_TIMEOUT_S = 10.0


class Call(NamedTuple):
    """A request to the API, for the operation's user. A stream's result is a list."""

    method: AnyMethod
    request: Any
    timeout_s: float = _READ_TIMEOUT_S  # for a stream


class Exec(NamedTuple):
    """A command in a container. Its result is a `CommandResult`."""

    instance_guid: str
    command: Sequence[str]
    given: str = ""  # its standard input. Readers see the command, so passwords belong here
    is_long: bool = False  # it is not stuck after a minute


class Wait(NamedTuple):
    """A pause. The operation is stuck if it has had a `problem` for a minute."""

    progress: str = ""
    problem: DomainError | None = None
    is_stuck: bool = False  # the problem will not go away without a user
    pause_s: float = 0.1


Action: TypeAlias = Call | Exec | Wait
Steps: TypeAlias = Generator[Action, Any, _T]


def call(method: Method[Request, Reply], request: Request) -> Steps[Reply]:
    reply: Reply = yield Call(method, request)
    return reply


def pages(
    method: Method[Request, Reply], request: Request, timeout_s: float = _READ_TIMEOUT_S
) -> Steps[list[Reply]]:
    replies: list[Reply] = yield Call(method, request, timeout_s)
    return replies


def ignoring(steps: Steps[Any], *reasons: Reason) -> Steps[None]:
    try:
        yield from steps
    except DomainError as error:
        if error.reason not in reasons:
            raise


def blocked(problem: DomainError, *, is_stuck: bool = False) -> Wait:
    return Wait(problem.message, problem, is_stuck, pause_s=1.0)

"""The parts of an action's declaration."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal

from diegod.deploy.caller import Caller
from diegod.v1.user_pb2 import User

if TYPE_CHECKING:
    from diegod.client import Client


class UnconfirmedError(Exception):
    """The action has changed nothing, because the user must first confirm what it would do."""


@dataclass(frozen=True)
class ActionCall:
    caller: Caller
    client: "Client"  # its domain is that of the record
    name: str
    values: Mapping[str, str] = field(repr=False)
    is_confirmed: bool = False

    def confirm(self, question: str) -> None:
        """Stop the action, unless the user has seen the question and has repeated the request."""
        if not self.is_confirmed:
            raise UnconfirmedError(question)


Effect = Callable[[ActionCall], Awaitable[object]]


@dataclass(frozen=True)
class ActionInput:
    """A field of an action's form. It is never a path or an address, because a member runs it."""

    label: str
    #: `lines` and `secret` retain spaces and line breaks. A `moment` is in RFC 3339.
    #: A `list` has one item per line, and the command repeats its word for each.
    kind: Literal["text", "number", "lines", "list", "secret", "choice", "moment"] = "text"
    hint: str = ""
    is_optional: bool = False  # while it is empty, the command omits the word that contains it
    choices: Mapping[str, str] = field(default_factory=dict)  # value -> text. Or the offer has them
    digits_max: int = 9  # of a number


def list_items(value: str) -> list[str]:
    return [each.strip() for each in value.splitlines() if each.strip()]


@dataclass(frozen=True)
class DashboardAction:
    """One action. Its texts can contain {name}, {domain} and a placeholder for each value."""

    title: str
    command: str  # the words after `diegod`. Several commands are joined with &&
    effect: Effect
    warning: str = ""  # the page shows it, and asks for confirmation
    inputs: Mapping[str, ActionInput] = field(default_factory=dict)
    given: tuple[str, ...] = ()  # the values that the offer has
    role: "User.Role.ValueType" = User.OPERATOR
    has_domain_flag: bool = False
    opens: str = ""  # the page of what it creates
    answer: str = "Replace it"  # the button for a question of `ActionCall.confirm`

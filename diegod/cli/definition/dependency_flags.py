"""Applies `--depends-on KIND/NAME` to a definition."""

import re
from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.definitions.repeated_fields import put_by_key
from diegod.models.validation.admission import Work
from diegod.v1.definition_pb2 import Dependency

_DEPENDENCY = re.compile(r"(lrp|task)/([^/:]+)(?::([a-z]+))?", re.IGNORECASE)


@dataclass(frozen=True)
class DependencyFlags:
    heading: ClassVar = "Scheduling"

    depends_on: Annotated[
        list[str] | None,
        typer.Option(
            "--depends-on",
            metavar="KIND/NAME",
            help="Delay each new version, or the task, until lrp/NAME is healthy or task/NAME has "
            "succeeded. Append :started to wait only for the start, or :completed to accept a "
            "failed task (repeatable).",
        ),
    ] = None

    def apply(self, definition: Work) -> None:
        given = [_dependency(text) for text in self.depends_on or ()]
        put_by_key(definition.depends_on, given, lambda each: (each.lrp, each.task))


def _dependency(text: str) -> Dependency:
    match = _DEPENDENCY.fullmatch(text)
    conditions = Dependency.Condition.keys()
    condition = (match[3] or "DEFAULT").upper() if match else ""
    if match is None or condition not in conditions:
        raise CliError(
            f'--depends-on: "{text}" is not lrp/NAME[:started] or task/NAME[:started|:completed]',
            USAGE,
        )
    made = Dependency(condition=Dependency.Condition.Value(condition))
    setattr(made, match[1].lower(), match[2])
    return made

"""The flags that give a database its settings and extensions."""

from dataclasses import dataclass
from typing import Annotated

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.hints.printable import one_line


@dataclass(frozen=True)
class DatabaseConfigurationFlags:
    assignments: Annotated[
        list[str] | None,
        typer.Option(
            "--set",
            metavar="NAME=VALUE",
            help="Setting of the server (repeatable). NAME= restores the default.",
        ),
    ] = None
    extension: Annotated[
        list[str] | None,
        typer.Option(
            "--extension",
            metavar="NAME",
            help="PostgreSQL extension for the superuser to create, such as postgis (repeatable).",
        ),
    ] = None

    @property
    def settings(self) -> dict[str, str]:
        pairs = [each.partition("=") for each in self.assignments or ()]
        for name in (name for name, equals, _ in pairs if not equals):
            raise CliError(f'--set requires NAME=VALUE, not "{one_line(name)}"', USAGE)
        return {name.strip(): _unquoted(value.strip()) for name, _, value in pairs}

    @property
    def extensions(self) -> tuple[str, ...]:
        names = (name for each in self.extension or () for name in each.split(","))
        return tuple(name.strip().lower() for name in names)


def _unquoted(value: str) -> str:
    """Accept a value as it is written in postgresql.conf."""
    return value[1:-1] if len(value) > 1 and value[0] == value[-1] == "'" else value

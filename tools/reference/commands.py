"""Generates the list of commands, and finds their options for the man page."""

from collections import Counter
from collections.abc import Iterator
from functools import cache
from typing import Any

from typer import Context
from typer.main import get_command

from diegod.cli.app import ALIASES, COMMANDS, aliases_of, app
from diegod.cli.terminal.help import parse_help

from .markdown import code, prose, table

#: The syntax and the description of an argument or option.
Record = tuple[str, str]


def commands() -> str:
    """List all commands under the headings of `diegod -h`."""
    shown = []
    for heading, rows in COMMANDS.items():
        found = [_row(context) for name, _, _ in rows for context in _commands(name)]
        shown.append(f"## {heading.capitalize()}\n\n{table(('command', 'purpose'), found)}")
    return "\n".join(shown)


def common_options() -> str:
    rows = [(code(name), prose(about)) for name, about in common_records()]
    return table(("option", "meaning"), rows)


@cache
def all_commands() -> list[Context]:
    """List every command that is not hidden, with each group before its subcommands."""
    return list(
        _below(Context(get_command(app), info_name="diegod", help_option_names=["-h", "--help"]))
    )


def _below(context: Context) -> Iterator[Context]:
    command: Any = context.command
    for name in command.list_commands(context) if hasattr(command, "list_commands") else ():
        found = command.get_command(context, name)
        is_alias = context.parent is None and name in ALIASES
        if found is not None and not found.hidden and not is_alias:
            inner = Context(found, info_name=name, parent=context)
            yield inner
            yield from _below(inner)


def _commands(name: str) -> Iterator[Context]:
    return (each for each in all_commands() if each.command_path.split()[1] == name)


@cache
def common_records() -> list[Record]:
    """Return the options that most commands share."""
    counted = Counter(record for context in all_commands() for record in _records(context))
    return [record for record, count in counted.items() if count > len(all_commands()) / 2]


def own_records(context: Context) -> list[Record]:
    """Return the command's arguments and options, except the common ones."""
    return [record for record in _records(context) if record not in common_records()]


def _records(context: Context) -> list[Record]:
    found = [param.get_help_record(context) for param in context.command.get_params(context)]
    return [record for record in found if record is not None]


def _row(context: Context) -> tuple[str, str]:
    command: Any = context.command
    name = context.command_path.removeprefix("diegod ")
    names = ", ".join(map(code, [name, *aliases_of(name)]))
    return names, prose(parse_help(command.help).paragraphs[0])

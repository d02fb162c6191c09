"""Parses a Procfile, which has one `TYPE: COMMAND` line for each process type. Pure.

Heroku and foreman silently skip a line that they cannot parse. Here it is an error, because the
process would be missing.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from diegod.models import limits
from diegod.models.hints.invisible_characters import first_invisible
from diegod.models.lifecycle import apps
from diegod.models.validation.field_rules import shortened

PROCFILE = "Procfile"
WEB = apps.WEB
RELEASE = "release"
PROCESS_TYPE = re.compile(r"[A-Za-z0-9_-]{1,63}")

_COMMENTS = ("#", "//")
_BLANKS = " \t"


class ProcfileError(Exception):
    """The text has the form `Procfile:LINE: cause and fix`."""

    def __init__(self, file_name: str, line: int, message: str) -> None:
        super().__init__(f"{file_name}:{line}: {message}")
        self.line = line


@dataclass(frozen=True)
class Procfile:
    processes: Mapping[str, str]  # the command of each type except `release`, in the file's order
    release_command: str = ""
    notes: tuple[str, ...] = ()  # warnings to show


def parse_procfile(text: str, file_name: str = PROCFILE) -> Procfile:
    """Parse decoded text, whose lines end in LF. Raises ProcfileError."""
    commands: dict[str, str] = {}
    lines: dict[str, int] = {}
    notes: dict[str, str] = {}
    for number, raw in enumerate(text.split("\n"), 1):
        line = raw.strip(_BLANKS + "\r")
        if not line.strip() or line.startswith(_COMMENTS):
            continue
        try:
            name, command = _entry(line)
        except ValueError as error:
            raise ProcfileError(file_name, number, str(error)) from None
        if name in lines:
            notes[name] = f"{file_name}:{number}: {name} replaces the entry on line {lines[name]}"
        commands[name], lines[name] = command, number
        if len(commands) > limits.APP_PROCESS_TYPES_MAX:
            why = f"more than {limits.APP_PROCESS_TYPES_MAX} process types"
            raise ProcfileError(file_name, number, why)
    release_command = commands.pop(RELEASE, "")
    return Procfile(commands, release_command, tuple(notes.values()))


def _entry(line: str) -> tuple[str, str]:
    name, colon, command = line.partition(":")
    name, command = name.rstrip(_BLANKS), command.lstrip(_BLANKS)
    if hidden := first_invisible(name):
        raise ValueError(f"the line contains {hidden}: remove it")
    if not colon or " " in name or not name:
        raise ValueError("expected TYPE: COMMAND on one line, such as `web: gunicorn app:app`")
    if not PROCESS_TYPE.fullmatch(name):
        raise ValueError(
            f'"{shortened(name)}" is not a process type: use at most 63 of A–Z a–z 0–9 _ -'
        )
    if not command:
        raise ValueError(f"{name} has no command: write it on the same line, after the colon")
    if hidden := first_invisible(command[0]):  # such as a no-break space from a web page
        raise ValueError(f"the command starts with {hidden}: remove it")
    if (len(command) - len(command.rstrip("\\"))) % 2:
        raise ValueError("a command cannot continue on the next line: join the lines")
    # Heroku routes requests only to `web` in lower case, which is a frequent mistake.
    return (name.lower() if name.lower() in (WEB, RELEASE) else name), command

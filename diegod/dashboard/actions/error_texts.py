"""Formats an action's error for its dialog. Pure.

The BBS and `diegod.deploy` write their errors for the command line. A dialog has fields instead of
flags, and its user's terminal can have another domain or context.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from diegod.dashboard.actions.declaration import ActionInput, DashboardAction
from diegod.dashboard.commands import in_context

_FLAG = r"--[a-z][a-z0-9-]*"
#: A command ends with its quotation or its clause.
_COMMAND = r"diegod [a-z](?:[^`;,.()\n]|[.,](?=\S))*"
#: The value of a flag is a placeholder, a number, a time or "now".
_ARGUMENT = rf"(?P<flag>{_FLAG})(?: (?P<value>now\b|[A-Z0-9][\w:+-]*(?:\.\w+)*))?"
_PART = re.compile(
    rf"(?P<run>run )?`(?P<quoted>{_COMMAND})`|(?P<command>{_COMMAND})"
    rf"|(?:\b(?P<verb>[Aa]dd|[Oo]mit):? )?(?<![\w-]){_ARGUMENT}"
)
_ADVISED = re.compile(rf"\b(?:[Aa]dd|needs|[Ss]pecify|[Uu]se|with) ({_FLAG})")
_TAKES_DOMAIN = re.compile(
    r"diegod (?:(?:app|db|lrp|secret) [a-z]+|task (?:cancel|ls|rerun|rm|run|show|wait)"
    r"|exec|explain|logs|ps|push|story)\b"
)


@dataclass(frozen=True)
class DialogErrors:
    action: DashboardAction
    domain: str
    context: str | None

    def message(self, text: str) -> str:
        """Name fields instead of flags, and complete each command."""
        absent = [x for x in dict.fromkeys(_ADVISED.findall(text)) if not self._field_of(x)]
        note = f". This form has no field for {' or '.join(absent)}, so that needs a terminal"
        return _PART.sub(self._part, text) + (note if absent else "")

    def detail(self, text: str) -> str:
        """Like `message`, but a detail can start with the name of a request's field."""
        path, colon, rest = text.partition(": ")
        if colon and (field := self.action.inputs.get(path.removesuffix("_mb"))):
            text = f"{field.label}: {rest}"
        return _PART.sub(self._part, text)

    def _part(self, found: re.Match[str]) -> str:
        if found["flag"]:
            return self._advice(found["flag"], found["value"], found["verb"]) or found[0]
        if found["command"]:
            return self._completed(found["command"])
        steps = [*self._steps(found["quoted"])] if found["run"] else []
        if steps and all(steps):
            return " and ".join(steps)
        return f"{found['run'] or ''}`{self._completed(found['quoted'])}`"

    def _steps(self, command: str) -> Iterator[str]:
        """If this is the form's own command, yield the advice for each of its flags."""
        if command.split()[1:3] == self.action.command.split()[:2]:
            for each in re.finditer(_ARGUMENT, command):
                yield self._advice(each["flag"], each["value"], "add")

    def _advice(self, flag: str, value: str | None, verb: str | None) -> str:
        """Return the words for a flag and its verb, or "" if the form has no field for it."""
        if (field := self._field_of(flag)) is None:
            return ""
        label, is_omitted = f'"{field.label}"', verb in ("omit", "Omit")
        if flag in field.choices:
            value = '"{}"'.format(field.choices["" if is_omitted else flag])
        if not verb:
            return f"{label} {value}" if value else label
        text = f"set {label} to {value}" if value else f"{'clear' if is_omitted else 'set'} {label}"
        return text[0].upper() + text[1:] if verb.istitle() else text

    def _field_of(self, flag: str) -> ActionInput | None:
        """A flag precedes a field's value in the command, or is one of a field's choices."""
        for name, each in self.action.inputs.items():
            if flag in each.choices or re.search(rf"{flag}[= ]{{{name}}}", self.action.command):
                return each
        return None

    def _completed(self, command: str) -> str:
        verb = _TAKES_DOMAIN.match(command)
        if verb and self.domain and "-d" not in command.split():
            command = f"{verb[0]} -d {self.domain}{command[verb.end() :]}"
        return in_context(command, self.context)

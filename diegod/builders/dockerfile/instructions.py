"""Splits a Dockerfile into instructions, and expands variables in their words. Pure.

The build engine validates the file, so this module accepts any text.
"""

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

_DIRECTIVE = re.compile(r"\s*#\s*(\w+)\s*=\s*(\S+)\s*")
_WORD = re.compile(r"""(?:\\.|"(?:\\.|[^"\\])*+"|'[^']*+'|\S)++""")
_HEREDOC = re.compile(r"""\d*<<-?(["']?)([^<"']+)\1""")
_WITH_HEREDOCS = ("RUN", "COPY", "ADD", "ONBUILD")
_PART = re.compile(
    r"""\\(?P<escaped>.)|'(?P<literal>[^']*+)'|"|\$(?P<bare>\w+)"""
    r"|\$\{(?P<name>\w++)(?:(?P<operator>:?[-+?])(?P<word>(?:[^{}]|\{[^{}]*+\})*+))?\}"
)
#: An image name is much shorter. Without a bound, each ARG could double the length of a value.
_VALUE_CHARACTERS_MAX = 4096


@dataclass(frozen=True)
class Instruction:
    line: int
    keyword: str  # in upper case
    flags: tuple[str, ...]  # such as --from=build
    words: tuple[str, ...]

    @property
    def arguments(self) -> tuple[str, ...]:
        """The items of the JSON form, or else the words."""
        with suppress(ValueError, RecursionError):
            if isinstance(items := json.loads(" ".join(self.words)), list):
                return tuple(map(str, items))
        return self.words

    @property
    def context_sources(self) -> tuple[str, ...]:
        """The sources of a COPY or ADD that does not read another stage or image."""
        has_origin = any(flag.startswith("--from") for flag in self.flags)
        return self.arguments[:-1] if self.keyword in ("COPY", "ADD") and not has_origin else ()

    @property
    def heredoc_delimiters(self) -> list[str]:
        words = self.words if self.keyword in _WITH_HEREDOCS else ()
        return [found[2] for found in map(_HEREDOC.fullmatch, words) if found]


def parse_instructions(text: str) -> Iterator[Instruction]:
    physical = text.split("\n")
    escape, lines = _escape_character(physical), enumerate(physical, 1)
    for number, line in lines:
        words = [] if _is_skipped(line) else _WORD.findall(_joined(line, lines, escape))
        if not words:
            continue
        keyword = words.pop(0).upper()
        flags = next((n for n, word in enumerate(words) if not word.startswith("--")), len(words))
        instruction = Instruction(number, keyword, tuple(words[:flags]), tuple(words[flags:]))
        yield instruction
        for delimiter in instruction.heredoc_delimiters:
            _skip_through(delimiter, lines)


def expand(word: str, variables: Mapping[str, str]) -> str:
    """Remove quotes, and replace $NAME, ${NAME}, ${NAME:-DEFAULT} and ${NAME:+TEXT}."""
    expanded = _PART.sub(lambda part: _value(part, variables), word[:_VALUE_CHARACTERS_MAX])
    return expanded[:_VALUE_CHARACTERS_MAX]


def _value(part: re.Match[str], variables: Mapping[str, str]) -> str:
    name, operator = part["bare"] or part["name"], part["operator"] or ""
    if not name:
        return part["escaped"] or part["literal"] or ""
    value = variables.get(name, "")
    is_set = bool(value) if operator.startswith(":") else name in variables
    return expand(part["word"], variables) if operator.endswith("+" if is_set else "-") else value


def _escape_character(lines: list[str]) -> str:
    for directive in map(_DIRECTIVE.fullmatch, lines):
        if directive is None:
            break
        if directive[1].lower() == "escape":
            return directive[2]
    return "\\"


def _is_skipped(line: str) -> bool:
    return line.lstrip()[:1] in ("", "#")


def _joined(line: str, lines: Iterator[tuple[int, str]], escape: str) -> str:
    parts = []
    while line.rstrip().endswith(escape):
        parts.append(line.rstrip().removesuffix(escape))
        line = next((text for _, text in lines if not _is_skipped(text)), "")
    return "".join([*parts, line])


def _skip_through(delimiter: str, lines: Iterator[tuple[int, str]]) -> None:
    for _, line in lines:
        if line.strip("\t\r") == delimiter:
            return

"""Prints records to stdout as a table, JSON, YAML or a list of names.

Table cells are plain text and never truncated, so `| grep` finds every value. Colour is used only
on terminals. Does not belong here: the columns of each kind of record (`views/records.py`).
"""

import json
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from diegod.cli.terminal.session import Output, Session
from diegod.models.hints.printable import one_line
from diegod.views.tables import RecordView

R = TypeVar("R")

_BOLD, _RESET = "\x1b[1m", "\x1b[0m"
_COLORS = {
    "RUNNING": "\x1b[32m",
    "PRESENT": "\x1b[32m",
    "CRASHED": "\x1b[31m",
    "MISSING": "\x1b[31m",
    "SUSPECT": "\x1b[33m",
    "UNCLAIMED": "\x1b[33m",
    "PENDING": "\x1b[33m",
}


def print_rows(session: Session, view: RecordView[R], rows: Sequence[R]) -> None:
    """Print a list in the selected output format."""
    if session.output in (Output.TABLE, Output.WIDE):
        if not rows:
            session.say(view.nothing)
            return
        text_table(session, view, rows).print(colored=session.colored)
        return
    for row in rows:
        print_row(session, view, row)


def text_table(session: Session, view: RecordView[R], rows: Sequence[R]) -> "TextTable":
    columns = [c for c in view.columns if c.is_shown(rows, wide=session.output is Output.WIDE)]
    cells = [[one_line(column.text(row)) or "-" for column in columns] for row in rows]
    return TextTable([column.title for column in columns], cells)


def print_row(session: Session, view: RecordView[R], row: R) -> None:
    """Print one record for scripts: as a line of JSON, a YAML document or a name."""
    if session.output is Output.NAME:
        print(one_line(view.name(row)))
    elif session.output is Output.YAML:
        print_yaml(view.form(row))
    else:
        print_json(view.form(row))


def print_json(form: Mapping[str, Any]) -> None:
    """Print one object as one line of JSON."""
    print(json.dumps(form, ensure_ascii=False))


def print_yaml(form: Mapping[str, Any]) -> None:
    """Print one YAML document. Repeated calls produce a multi-document file."""
    from diegod.specs.yaml_nodes import dump

    print(f"---\n{dump(dict(form))}", end="")


@dataclass(frozen=True)
class TextTable:
    """A text table. Each column is as wide as its widest value, which is never truncated."""

    titles: Sequence[str]
    rows: Sequence[Sequence[str]]

    def print(self, *, colored: bool = False, color_column: str = "STATE") -> None:
        for line in self.lines(colored=colored, color_column=color_column):
            sys.stdout.write(f"{line}\n")

    def lines(self, *, colored: bool = False, color_column: str = "STATE") -> Iterator[str]:
        titles = list(self.titles)
        columns = zip(titles, *self.rows, strict=True)
        widths = [max(map(_width, column)) for column in columns]
        painted = titles.index(color_column) if colored and color_column in titles else -1
        yield self._line(titles, widths, bold=colored)
        for row in self.rows:
            yield self._line(row, widths, painted=painted)

    def _line(
        self, texts: Sequence[str], widths: Sequence[int], *, bold: bool = False, painted: int = -1
    ) -> str:
        padded = [_padded(text, width) for text, width in zip(texts, widths, strict=True)]
        padded[-1] = padded[-1].rstrip()
        if bold:
            padded = [f"{_BOLD}{text}{_RESET}" for text in padded]
        if painted >= 0:
            padded[painted] = _painted(padded[painted])
        return "   ".join(padded).rstrip()


def _width(text: str) -> int:
    """Return the columns that the text takes on a terminal. A wide character takes two."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len  # most tables do not need this import

    return cell_len(text)


def _padded(text: str, width: int) -> str:
    return text + " " * (width - _width(text))


def _painted(text: str) -> str:
    """Colour a state by its last word, such as SUSPECT in "RUNNING, SUSPECT"."""
    words = text.replace(",", " ").split()
    color = _COLORS.get(words[-1] if words else "", "")
    return f"{color}{text}{_RESET}" if color else text


def print_fields(fields: Iterable[tuple[str, str]]) -> None:
    """Print one record with a name and a value on each line, omitting empty values."""
    shown = [(name, one_line(value)) for name, value in fields if value]
    width = max((_width(name) for name, _ in shown), default=0)
    for name, value in shown:
        sys.stdout.write(f"{_padded(name, width)}   {value}\n")

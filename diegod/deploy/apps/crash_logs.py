"""Finds the exception in the log of a crashed app, so that shutdown lines do not hide it. Pure."""

import re
from collections.abc import Sequence

_EXCEPTION = re.compile(
    r"(Caused by: |Exception in thread \S+ |Uncaught )?([\w$]+\.)*\w*(Error|Exception)( \[\w+\])?: "
    r"|panic: |thread .{1,80} panicked at |.{0,80}(Fatal|Parse) error: |.* \((\w+::)*\w+Error\)$"
    r"|! Unable to load application: |[\w.]+\.(exceptions|errors)\.(?!HaltServer)[A-Z]\w+: "
)
_SHOWN_LINES = 30
#: Java and Node.js print the stack after the message, and Python before it.
_LINES_AFTER = 8
_LINE_CHARS_MAX = 500


def crash_excerpt(lines: Sequence[str]) -> tuple[str, Sequence[str]]:
    """Return the last exception, or "", and the lines around it or else the last lines."""
    for number in reversed(range(len(lines))):
        if _EXCEPTION.match(lines[number][:_LINE_CHARS_MAX]):
            return lines[number].strip(), lines[: number + 1 + _LINES_AFTER][-_SHOWN_LINES:]
    return "", lines[-_SHOWN_LINES:]

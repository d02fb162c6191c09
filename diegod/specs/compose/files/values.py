"""Parses single values of Compose files: sizes, durations, numbers and command lines. Pure.

Every function raises ComposeError for an invalid value.
"""

import re

from diegod.models.hints.units import amount_for
from diegod.specs.compose.files.command_lines import split_command
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeList,
    ComposePart,
    ComposeText,
    is_nothing,
    listed,
    shown,
)
from diegod.specs.compose.files.scalars import typed

_MIB = 2**20
_TRUE, _FALSE = ("true", "yes", "on", "y", "1"), ("false", "no", "off", "n", "0")
#: A larger number would overflow the protobuf field. The field's own limit rejects this one.
_NUMBER_MAX = 2**32 - 1


def text(part: ComposePart) -> str:
    if isinstance(part, ComposeText) and part.text is not None:
        return part.text
    raise ComposeError(f"expected a string, got {shown(part)}", part.place)


def number(part: ComposePart) -> int:
    said = text(part).strip()
    if not re.fullmatch(r"-?[0-9]{1,18}", said):
        raise ComposeError(f"{shown(part)} is not an integer", part.place)
    return min(int(said), _NUMBER_MAX)


def count(part: ComposePart) -> int:
    found = number(part)
    if found < 0:
        raise ComposeError(f"{found} must not be negative", part.place)
    return found


def truth(part: ComposePart) -> bool:
    said = text(part).strip().lower()
    if said not in _TRUE + _FALSE:
        raise ComposeError(f"{shown(part)} is not true or false", part.place)
    return said in _TRUE


def size_mb(part: ComposePart) -> int:
    """Parse `512m` or `1.5gb` into megabytes, rounding up. A bare number is in bytes."""
    return min(-(-size_bytes(part) // _MIB), _NUMBER_MAX)


def size_bytes(part: ComposePart) -> int:
    said = text(part).strip()
    megabytes = amount_for("size_mb", f"{said}b" if said[-1:].isdigit() else said)
    if megabytes is None:
        raise ComposeError(f"{shown(part)} is not a size, such as 512m or 1g", part.place)
    return int(megabytes * _MIB)


def time_ms(part: ComposePart) -> int:
    """Parse a duration such as `1m30s` into milliseconds."""
    return min(round(time_ns(part) / 10**6), 2**53)


def time_ns(part: ComposePart) -> int:
    said = text(part).strip()
    milliseconds = 0 if said == "0" else amount_for("time_ms", said)
    if milliseconds is None:
        raise ComposeError(f"{shown(part)} is not a duration, such as 1m30s", part.place)
    return round(milliseconds * 10**6)


def cpu_percent(part: ComposePart) -> int:
    """Parse a number of CPUs into a percentage: `0.5` is 50."""
    said = text(part).strip()
    if not re.fullmatch(r"[0-9]{0,6}(\.[0-9]{1,9})?", said) or said in ("", "."):
        raise ComposeError(f"{shown(part)} is not a number of CPUs, such as 0.5", part.place)
    return max(1, round(float(said) * 100)) if float(said) else 0


def words(part: ComposePart) -> list[str]:
    """Parse a command line. A list is used as it is, and a string is split into words."""
    if isinstance(part, ComposeList):
        return ["" if is_nothing(each) else text(each) for each in part.items]
    try:
        return split_command(text(part)).words
    except ValueError as error:
        raise ComposeError(f"cannot be parsed as a command line: {error}", part.place) from None


def file_mode(part: ComposePart) -> int:
    """Parse a mode. `0440`, `"440"` and `288` are equal: only an unquoted number can be decimal."""
    given = typed(part)
    if isinstance(given, str) and re.fullmatch(r"(0o)?[0-7]{1,5}", given):
        given = int(given, 8)
    if isinstance(given, bool) or not isinstance(given, int) or not 0 <= given <= 0o7777:
        raise ComposeError(f"{shown(part)} is not a file mode, such as 0440", part.place)
    return given


def texts(part: ComposePart) -> list[str]:
    return [text(each) for each in listed(part)]

"""Converts an amount such as `512Mi` or `1m30s` to the unit that ends a field's name."""

import re
from fractions import Fraction
from math import ceil

_PART = re.compile(r"([0-9]{1,12}(?:\.[0-9]{1,6})?)\s*([a-zA-Zµ]+)\s*")

_MILLISECONDS = {
    **dict.fromkeys(["ms", "msec", "millisecond", "milliseconds"], Fraction(1)),
    **dict.fromkeys(["s", "sec", "secs", "second", "seconds"], Fraction(1000)),
    **dict.fromkeys(["m", "min", "mins", "minute", "minutes"], Fraction(60_000)),
    **dict.fromkeys(["h", "hr", "hrs", "hour", "hours"], Fraction(3_600_000)),
    **dict.fromkeys(["d", "day", "days"], Fraction(86_400_000)),
    **dict.fromkeys(["w", "week", "weeks"], Fraction(604_800_000)),
}
_MEGABYTES = {
    **dict.fromkeys(["b", "byte", "bytes"], Fraction(1, 1024 * 1024)),
    **dict.fromkeys(["k", "kb", "ki", "kib"], Fraction(1, 1024)),
    **dict.fromkeys(["m", "mb", "mi", "mib"], Fraction(1)),
    **dict.fromkeys(["g", "gb", "gi", "gib"], Fraction(1024)),
    **dict.fromkeys(["t", "tb", "ti", "tib"], Fraction(1024 * 1024)),
}
#: By the end of a field's name: what each unit is worth in the field's own.
_UNITS = {
    "_ms": _MILLISECONDS,
    "_s": {name: worth / 1000 for name, worth in _MILLISECONDS.items()},
    "_h": {name: worth / 3_600_000 for name, worth in _MILLISECONDS.items()},
    "_mb": _MEGABYTES,
}


def number_for(field: str, text: str) -> int | None:
    """`1m30s` for a field called …_ms is 90000. None: the text is no such amount."""
    exact = exact_number_for(field, text)
    return None if exact is None else ceil(exact)


def exact_number_for(field: str, text: str) -> Fraction | None:
    """The same as `number_for`, but not rounded up."""
    units = next((units for end, units in _UNITS.items() if field.endswith(end)), None)
    if units is None or len(text) > 60:
        return None
    total, rest = Fraction(0), text.strip()
    while part := _PART.match(rest):
        worth = units.get(part[2].lower())
        if worth is None:
            return None
        total, rest = total + Fraction(part[1]) * worth, rest[part.end() :]
    return total if total and not rest else None

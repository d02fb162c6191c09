"""Converts an amount such as `512Mi` or `1m30s` to a field's unit, such as `_mb` or `_ms`."""

import re
from fractions import Fraction
from math import ceil

_PART = re.compile(r"([0-9]{1,15}(?:\.[0-9]{1,6})?)\s*([a-zA-Zµ]+)\s*")

_MILLISECONDS = {
    "ns": Fraction(1, 1_000_000),
    **dict.fromkeys(["us", "µs"], Fraction(1, 1000)),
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
#: Suffix of a field's name -> the factor that converts each unit to the field's unit.
_UNITS = {
    "_ms": _MILLISECONDS,
    "_s": {name: factor / 1000 for name, factor in _MILLISECONDS.items()},
    "_h": {name: factor / 3_600_000 for name, factor in _MILLISECONDS.items()},
    "_mb": _MEGABYTES,
}


def number_for(field: str, text: str) -> int | None:
    """Convert an amount to the field's unit, rounded up. Return None if the text is not an amount.

    For example, `1m30s` is 90000 for a field whose name ends in `_ms`.
    """
    exact = exact_number_for(field, text)
    return None if exact is None else ceil(exact)


def exact_number_for(field: str, text: str) -> Fraction | None:
    """Convert an amount like `number_for`, but without rounding."""
    return amount_for(field, text) or None


def amount_for(field: str, text: str) -> Fraction | None:
    """Convert an amount like `exact_number_for`, but also accept zero, such as `0s`."""
    units = next((units for end, units in _UNITS.items() if field.endswith(end)), None)
    if units is None or not text.strip() or len(text) > 60:
        return None
    total, rest = Fraction(0), text.strip()
    while part := _PART.match(rest):
        factor = units.get(part[2].lower())
        if factor is None:
            return None
        total, rest = total + Fraction(part[1]) * factor, rest[part.end() :]
    return None if rest else total

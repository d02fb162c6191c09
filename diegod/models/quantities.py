"""Parses sizes, and formats sizes and durations, such as 256, 1g and 3m."""

import math
import re

from diegod.models.hints.units import number_for

_BARE = re.compile(r"([0-9]{1,100})|0+[mg](?:i?b)?", re.IGNORECASE)
_TIME_UNITS = ((86_400, "d"), (3_600, "h"), (60, "m"), (1, "s"))
_TIME_WORDS = {"d": "day", "m": "min"}


def memory_mb(text: str) -> int:
    """Return `256`, `256m` or `1.5g` in MB, rounded up. Raises ValueError."""
    given = text.strip()
    if bare := _BARE.fullmatch(given):
        return int(bare[1] or 0)
    if (found := number_for("_mb", given)) is None:
        raise ValueError(f'"{text}" is not a valid size. Use a value such as 256 (MB) or 1g')
    return found


def age(seconds: float) -> str:
    """Format an age in its largest whole unit: `12s`, `3m`, `4h`, `2d`."""
    count, unit = _in_largest_unit(seconds)
    return f"{count}{unit}"


def duration_text(seconds: float) -> str:
    """Like `age`, for a sentence: `40 s`, `12 min`, `3 h` or `2 days`."""
    count, unit = _in_largest_unit(seconds)
    return f"{count} {_TIME_WORDS.get(unit, unit)}{'s' if unit == 'd' and count > 1 else ''}"


def _in_largest_unit(seconds: float) -> tuple[int, str]:
    whole = ((int(seconds // unit_s), unit) for unit_s, unit in _TIME_UNITS if seconds >= unit_s)
    return next(whole, (0, "s"))


def exact_duration(duration_ms: int) -> str:
    """Format a duration in the largest unit that is exact: `90s`, `2m`, `1500ms`."""
    for unit_s, unit in _TIME_UNITS:
        if duration_ms % (unit_s * 1000) == 0:
            return f"{duration_ms // (unit_s * 1000)}{unit}"
    return f"{duration_ms}ms"


def seconds_text(duration_ms: int) -> str:
    """Format a duration in seconds, rounded up: `90 s`."""
    return f"{math.ceil(duration_ms / 1000)} s"


def amount_mb(mb: int) -> str:
    """Format a size in MB as `512 MB` or `52.4 GB`."""
    return f"{mb} MB" if mb < 10_000 else f"{mb / 1024:.1f} GB"


_UNITS = ("B", "KB", "MB", "GB", "TB")


def amount(size: int | None) -> str:
    """Format a size in bytes as `512 KB` or `3.4 GB`. Return "" for None."""
    if size is None:
        return ""
    value, unit = float(size), _UNITS[0]
    for unit in _UNITS:
        if value < 1000 or unit == _UNITS[-1]:
            break
        value /= 1024
    return f"{value:.0f} {unit}" if value >= 10 or unit == "B" else f"{value:.1f} {unit}"

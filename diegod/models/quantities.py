"""Parses and formats sizes and ages, such as 256, 1g and 3m."""

import re

from diegod.models.hints.units import number_for

_BARE = re.compile(r"([0-9]{1,100})|0+[mg](?:i?b)?", re.IGNORECASE)
_AGES = ((86_400.0, "d"), (3_600.0, "h"), (60.0, "m"))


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
    for unit_s, unit in _AGES:
        if seconds >= unit_s:
            return f"{int(seconds // unit_s)}{unit}"
    return f"{max(0, int(seconds))}s"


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

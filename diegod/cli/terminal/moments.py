"""Parses the value of --since: a duration before now, or a timestamp."""

import re
from datetime import datetime

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.hints.printable import one_line

_UNITS_S = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}
_AGO = re.compile(r"(\d{1,9})([smhdw])")


def since_s(text: str, now: float) -> float:
    """Return seconds since 1970. A timestamp without a zone is in this machine's time zone."""
    if ago := _AGO.fullmatch(text.strip().lower()):
        return max(0.0, now - int(ago[1]) * _UNITS_S[ago[2]])
    try:
        return max(0.0, datetime.fromisoformat(text.strip()).timestamp())
    except (ValueError, OverflowError, OSError):
        hint = "Use a duration such as 30m, 12h or 7d, or a timestamp such as 2026-12-24T08:00"
        raise CliError(f"--since: {one_line(text)} is not a valid time. {hint}", USAGE) from None

"""Parses the value of --since: a duration before now, or a timestamp."""

from datetime import datetime

from diegod.cli.terminal.durations import duration_in_ms
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.hints.printable import one_line


def since_s(text: str, now: float) -> float:
    """Return seconds since 1970. A timestamp without a zone is in this machine's time zone."""
    if (ago_ms := duration_in_ms(text.strip())) is not None:
        return max(0.0, now - ago_ms / 1000)
    try:
        return max(0.0, datetime.fromisoformat(text.strip()).timestamp())
    except (ValueError, OverflowError, OSError):
        hint = "Use a duration such as 30m, 12h or 7d, or a timestamp such as 2026-12-24T08:00"
        raise CliError(f"--since: {one_line(text)} is not a valid time. {hint}", USAGE) from None

"""Parses a point in time: a duration before now, or a timestamp."""

import re
from datetime import UTC, datetime

from diegod.cli.terminal.durations import duration_in_ms
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.hints.printable import one_line

_UNIX_TIME = re.compile(r"[0-9]{1,11}(\.[0-9]{1,9})?")
_COMPACT_DATE = re.compile(r"20[0-9]{6}")


def log_time_s(flag: str, text: str, now: float) -> float:
    """Like `since_s`, but also accept a Unix time, as Docker does."""
    is_unix_time = _UNIX_TIME.fullmatch(text) and not _COMPACT_DATE.fullmatch(text)
    return float(text) if is_unix_time else since_s(text, now, flag)


def since_s(text: str, now: float, flag: str = "--since") -> float:
    """Return seconds since 1970. A timestamp without a zone is in this machine's time zone."""
    if (ago_ms := duration_in_ms(text.strip())) is not None:
        return max(0.0, now - ago_ms / 1000)
    try:
        return max(0.0, datetime.fromisoformat(text.strip()).timestamp())
    except (ValueError, OverflowError, OSError):
        hint = "Use a duration such as 30m, 12h or 7d, or a timestamp such as 2026-12-24T08:00"
        raise CliError(f"{flag}: {one_line(text)} is not a valid time. {hint}", USAGE) from None


def parse_moment(flag: str, text: str, now: float) -> datetime:
    """Parse a time, including "10 minutes ago". Reject an ambiguous or nonexistent local time."""
    words = " ".join(text.lower().split())
    ago_ms = duration_in_ms(re.sub("^an? ", "1 ", words).removesuffix(" ago"))
    try:
        if ago_ms is not None or words == "now":
            return datetime.fromtimestamp(max(0, now - (ago_ms or 0) / 1000), UTC)
        stamp = re.sub(r" (?=[+-]\d)", "", re.sub(" ?(utc|gmt)$", "z", words))
        moment = datetime.fromisoformat(stamp.upper())
        if moment.timestamp() == moment.replace(fold=1).timestamp():
            return moment.astimezone()
        hint = "The clocks changed at that time, so add its UTC offset, such as +01:00"
    except (ValueError, OverflowError, OSError):
        hint = 'Use a form such as "10 minutes ago", 2026-12-24T08:00 or "2026-12-24 08:00:05+01"'
    raise CliError(f'{flag}: "{one_line(text)}" is not a valid time. {hint}', USAGE)

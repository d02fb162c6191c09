"""Parses the accepted statuses of an HTTP check."""

import re

_STATUSES = re.compile(r"([2-5][0-9]{2})(?:-([2-5][0-9]{2}))?")


def status_range(text: str) -> range:
    """Parse an HTTP status (`204`) or a range (`200-399`). Invalid text gives an empty range."""
    match = _STATUSES.fullmatch(text)
    return range(int(match[1]), int(match[2] or match[1]) + 1) if match else range(0)

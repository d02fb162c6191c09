"""Parses the accepted statuses of an HTTP check. Pure."""

import re

_STATUSES = re.compile(r"([2-5][0-9]{2})(?:-([2-5][0-9]{2}))?")


def status_range(text: str) -> range:
    """Return the statuses of `204` or `200-399`. The range is empty if the text is invalid."""
    match = _STATUSES.fullmatch(text)
    return range(int(match[1]), int(match[2] or match[1]) + 1) if match else range(0)

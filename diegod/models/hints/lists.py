"""Shortens a list of names for a message."""

from collections.abc import Sequence

SHOWN_MAX = 5


def listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - SHOWN_MAX} more" if len(names) > SHOWN_MAX else ""
    return ", ".join(names[:SHOWN_MAX]) + more

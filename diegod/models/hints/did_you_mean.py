"""Suggests the closest known name for a mistyped one, in specs, settings and commands."""

from collections.abc import Iterable
from difflib import get_close_matches


def closest(word: str, known: Iterable[str]) -> str | None:
    """The known name that is most like `word`; None when nothing is near."""
    matches = get_close_matches(word, list(known), n=5, cutoff=0.6)
    swapped = (each for each in matches if sorted(each) == sorted(word))  # `stauts` is not `stats`
    return next(swapped, matches[0] if matches else None)


def unknown(word: str, known: Iterable[str]) -> str:
    """The message for a name that is not known: `unknown; did you mean memory_mb?`"""
    near = closest(word, known)
    return f"unknown; did you mean {near}?" if near else "unknown"

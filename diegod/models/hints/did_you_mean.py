"""Suggests the closest known name for a mistyped one, in specs, settings and commands."""

from collections.abc import Iterable
from difflib import get_close_matches


def closest(word: str, known: Iterable[str]) -> str | None:
    """Return the known name that is most similar to `word`, or None if none is similar."""
    matches = get_close_matches(word, list(known), n=5, cutoff=0.6)
    # Prefer a name with swapped letters: `stauts` means `status`, not `stats`.
    swapped = (each for each in matches if sorted(each) == sorted(word))
    return next(swapped, matches[0] if matches else None)


def unknown(word: str, known: Iterable[str]) -> str:
    """Return the message for an unknown name, such as `unknown; did you mean memory_mb?`."""
    near = closest(word, known)
    return f"unknown; did you mean {near}?" if near else "unknown"

"""Adds, replaces and removes the entries of a definition's repeated fields by key."""

from collections.abc import Callable, Hashable, Iterable, MutableSequence
from copy import copy
from typing import Any, TypeVar

T = TypeVar("T")


def put_by_key(
    field: MutableSequence[T] | Any, entries: Iterable[T], key: Callable[[T], Hashable]
) -> None:
    """Put each entry into `field`: replace the entry with the same key, or else append it.

    A replacement keeps the position of the old entry. If two of `entries` have the same key, both
    are added, so that validation reports the duplicate.
    """
    merged = [copy(each) for each in field]
    positions = {key(each): position for position, each in enumerate(merged)}
    for entry in entries:
        if (position := positions.pop(key(entry), None)) is None:
            merged.append(entry)
        else:
            merged[position] = entry
    del field[:]
    field.extend(merged)


def remove_where(field: MutableSequence[T] | Any, matches: Callable[[T], bool]) -> bool:
    """Remove every matching entry, and return whether any entry was removed."""
    positions = [position for position, each in enumerate(field) if matches(each)]
    for position in reversed(positions):
        del field[position]
    return bool(positions)

"""Parses and formats the indexes of a task array, such as `1-100`, `1,5,9` and `0-90:10`.

The BBS state machine parses stored text with this module, so a change to the meaning of valid text
requires a new cluster format.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain, pairwise

from diegod.models.limits import ARRAY_INDEX_MAX, ARRAY_SIZE_MAX
from diegod.models.validation.field_rules import shortened

_RANGE = re.compile(r"([0-9]{1,20})(?:-([0-9]{1,20})(?::([0-9]{1,20}))?)?")


class IndexesError(ValueError):
    """The text is not a valid list of indexes."""


@lru_cache(maxsize=16)
def parse_indexes(text: str) -> Sequence[int]:
    """Return the indexes in ascending order. Raise IndexesError if the text is invalid."""
    ranges = [_parse_range(part.strip(" ")) for part in text.split(",")]
    if (size := sum(map(len, ranges))) > ARRAY_SIZE_MAX:
        raise IndexesError(
            f"{size} indexes, at most {ARRAY_SIZE_MAX} are allowed: submit several arrays"
        )
    if len(ranges) == 1:
        return ranges[0]
    indexes = tuple(sorted(chain.from_iterable(ranges)))
    for index, following in pairwise(indexes):
        if index == following:
            raise IndexesError(f"index {index} is repeated: list each index once")
    return indexes


def format_indexes(indexes: Iterable[int]) -> str:
    """Return text that `parse_indexes` accepts, or "" if there are no indexes."""
    return ",".join(_format_ranges(sorted(indexes)))


def _parse_range(part: str) -> range:
    found = _RANGE.fullmatch(part)
    if found is None:
        hint = "write 7, 1-100, 0-90:10 or a list such as 1,5,10-20"
        if "%" in part:
            hint = "to limit concurrency, set max_running (--max-running) instead of %"
        raise IndexesError(f'"{shortened(part)}" is not an index or a range: {hint}')
    first, last, step = int(found[1]), int(found[2] or found[1]), int(found[3] or 1)
    if max(first, last) > ARRAY_INDEX_MAX:
        raise IndexesError(f'"{part}" exceeds the highest index, {ARRAY_INDEX_MAX}')
    if last < first:
        raise IndexesError(f'"{part}" is a descending range: write {last}-{first}')
    if step == 0:
        raise IndexesError(f'"{part}" has a step of 0: use 1 or more')
    return range(first, last + 1, step)


def _format_ranges(indexes: Sequence[int]) -> Iterator[str]:
    first = 0
    while first < len(indexes):
        last = first
        step = indexes[first + 1] - indexes[first] if first + 1 < len(indexes) else 0
        while step and last + 1 < len(indexes) and indexes[last + 1] - indexes[last] == step:
            last += 1
        if step == 1 or last - first >= 3:
            yield f"{indexes[first]}-{indexes[last]}" + (f":{step}" if step > 1 else "")
            first = last + 1
        else:
            yield str(indexes[first])
            first += 1

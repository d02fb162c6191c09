"""Interruptible computations: generators that yield wherever the caller may pause.

The snapshot must not change between two steps, so that the result equals that of an uninterrupted
run. The caller decides whether to pause, and by which clock.
"""

from collections.abc import Generator, Iterable, Iterator
from itertools import islice
from typing import TypeAlias, TypeVar

T = TypeVar("T")
#: An interruptible computation that returns a `T`.
Steps: TypeAlias = Generator[None, None, T]

#: The number of rows between two yields. Any work on this many takes at most a millisecond.
ROWS = 100


def in_chunks(items: Iterable[T], size: int = ROWS) -> Iterator[list[T]]:
    left = iter(items)
    while chunk := list(islice(left, size)):
        yield chunk


def run_to_completion(steps: Steps[T]) -> T:
    """Run the computation to completion without pausing."""
    while True:
        try:
            next(steps)
        except StopIteration as end:
            result: T = end.value
            return result

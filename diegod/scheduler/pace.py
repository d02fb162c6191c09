"""Splits the brain's long computations into chunks, so they block the event loop only briefly."""

import asyncio
from typing import TypeVar

from diegod.scheduler.core.steps import Steps
from diegod.world import Clock

T = TypeVar("T")

#: How long to hold the event loop without a pause. It is less than half the acceptable delay for
#: other tasks, because a started step always runs to its end.
HELD_S = 0.008
_ROWS_MIN, _ROWS_MAX = 50, 5_000


class Pace:
    """Chooses how many records convergence checks per chunk, from how long earlier chunks took."""

    def __init__(self, slice_s: float = HELD_S) -> None:
        self._slice_s = slice_s  # the target duration
        self._rows = 500

    def rows(self) -> int:
        return self._rows

    def took(self, elapsed_s: float) -> None:
        """Adjust the chunk size after a chunk took `elapsed_s` seconds.

        The size shrinks at once but grows gradually, because a slow chunk blocks the event loop.
        """
        if elapsed_s > self._slice_s:
            self._rows = max(_ROWS_MIN, int(self._rows * self._slice_s / elapsed_s))
        elif elapsed_s < self._slice_s / 2:
            self._rows = min(_ROWS_MAX, self._rows + self._rows // 4)


class StepRunner:
    """Runs interruptible computations, and yields to the event loop every `held_s` seconds."""

    def __init__(self, clock: Clock, held_s: float = HELD_S) -> None:
        self._clock = clock
        self._held_s = held_s
        self.worked_s = 0.0  # the duration of the last computation, without its pauses

    async def run(self, steps: Steps[T]) -> T:
        self.worked_s, began = 0.0, self._clock.monotonic()
        while True:
            try:
                next(steps)
            except StopIteration as end:
                self.worked_s += self._clock.monotonic() - began
                result: T = end.value
                return result
            if (held_s := self._clock.monotonic() - began) >= self._held_s:
                self.worked_s += held_s
                await asyncio.sleep(0)
                began = self._clock.monotonic()

"""The size of each convergence batch ("slice") adapts to the duration of earlier batches."""

import asyncio

import pytest

from diegod.scheduler.core.steps import Steps
from diegod.scheduler.pace import Pace, StepRunner


def test_slow_batch_shrinks_the_next_batch_proportionally() -> None:
    pace = Pace(slice_s=0.010)
    before = pace.rows()
    pace.took(0.040)
    assert pace.rows() == before // 4


def test_batch_size_grows_gradually_up_to_a_limit_while_batches_are_fast() -> None:
    pace = Pace(slice_s=0.010)
    sizes = [pace.rows()]
    for _ in range(100):
        pace.took(0.001)
        sizes.append(pace.rows())
    assert sizes == sorted(sizes)
    assert sizes[1] < 2 * sizes[0]
    assert sizes[-1] == sizes[-2] <= 5_000


def test_batch_size_never_drops_below_the_minimum() -> None:
    pace = Pace(slice_s=0.010)
    for _ in range(20):
        pace.took(10.0)
    assert pace.rows() >= 50
    pace.took(0.007)  # close to the target, so the size stays
    assert pace.rows() == 50


class StepClock:
    """A clock that advances by one step each time it is read."""

    def __init__(self, step_s: float) -> None:
        self.now, self.step_s = 0.0, step_s

    def monotonic(self) -> float:
        self.now += self.step_s
        return self.now

    def wall(self) -> float:
        raise AssertionError("no work is timed by the wall")

    boottime = wall


def some_steps(count: int, done: list[int]) -> Steps[str]:
    for number in range(count):
        done.append(number)
        yield
    return "over"


def breaks_taken(step_s: float, steps: int) -> tuple[list[int], StepRunner]:
    """Return the step counts at which other tasks ran, and the runner."""
    done: list[int] = []
    seen: list[int] = []
    breaks = StepRunner(StepClock(step_s), held_s=0.010)

    async def others() -> None:
        while True:
            seen.append(len(done))
            await asyncio.sleep(0)

    async def work() -> None:
        task = asyncio.create_task(others())
        assert await breaks.run(some_steps(steps, done)) == "over"
        task.cancel()

    asyncio.run(work())
    return seen, breaks


def test_runner_yields_after_holding_the_loop_for_held_s() -> None:
    seen, _ = breaks_taken(0.0021, 23)
    assert seen == [5, 10, 15, 20]


def test_short_computation_runs_without_yielding() -> None:
    seen, _ = breaks_taken(0.0001, 23)
    assert seen == []


def test_pauses_are_not_counted_in_worked_s() -> None:
    _, breaks = breaks_taken(0.0021, 23)
    assert breaks.worked_s == pytest.approx(24 * 0.0021)


def test_exception_in_a_step_propagates_to_the_caller() -> None:
    def broken() -> Steps[None]:
        yield
        raise ValueError("in the second step")

    with pytest.raises(ValueError, match="second"):
        asyncio.run(StepRunner(StepClock(0.0)).run(broken()))

"""Calls that go to a thread together succeed and fail each by itself."""

import asyncio
from functools import partial

from diegod.cellruntime.batched_calls import BATCH_MAX, BatchedCalls


def full():
    raise OSError(28, "No space left on device")


async def test_what_waits_together_is_followed_by_one_flush_and_answered_after_it():
    seen = []
    calls = BatchedCalls(asyncio.to_thread, after_batch=lambda: seen.append("flush"))

    async def write(number):
        await calls.run(partial(seen.append, number))
        assert "flush" in seen[seen.index(number) :]

    await asyncio.gather(*map(write, range(BATCH_MAX + 1)))
    assert seen == [*range(BATCH_MAX), "flush", BATCH_MAX, "flush"]


async def test_an_error_is_its_callers_alone():
    calls = BatchedCalls(asyncio.to_thread)
    ends = await asyncio.gather(*map(calls.run, [int, full, int]), return_exceptions=True)
    assert [isinstance(end, OSError) for end in ends] == [False, True, False]


async def test_a_flush_that_fails_fails_all_and_later_ones_are_still_answered():
    calls = BatchedCalls(asyncio.to_thread, after_batch=full)
    for _ in range(2):
        ends = await asyncio.gather(*map(calls.run, [int, int]), return_exceptions=True)
        assert [end.errno for end in ends] == [28, 28]


async def test_who_gives_up_is_left_out_and_holds_up_nobody():
    seen = []
    calls = BatchedCalls(asyncio.to_thread)
    first, second = (asyncio.create_task(calls.run(partial(seen.append, n))) for n in (1, 2))
    await asyncio.sleep(0)
    first.cancel()
    await second
    assert seen == [2]

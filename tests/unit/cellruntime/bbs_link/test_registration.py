"""How a cell uses the information that the BBS returns with each lease renewal."""

import asyncio
from contextlib import suppress
from typing import Any

import pytest

from diegod.cellruntime.bbs_link.registration import Registration
from diegod.internal.v1.command_pb2 import Outcome
from diegod.internal.v1.ring_pb2 import RenewReply, RenewRequest
from diegod.v1.record_pb2 import Cell
from diegod.world import RandomIds, SystemClock


class Bbs:
    def __init__(self, has_users: bool) -> None:
        self.has_users = has_users
        self.answers = asyncio.Event()
        self.answers.set()

    async def submit(self, commands: Any) -> list[Outcome]:
        return [Outcome(cell=Cell(cell_id="c1", incarnation=7))]

    async def renew(self, request: RenewRequest) -> RenewReply:
        await self.answers.wait()
        return RenewReply(held=True, ttl_ms=10_000, has_users=self.has_users)


@pytest.mark.parametrize("has_users", [True, False])
async def test_a_cell_assumes_that_users_exist_until_the_bbs_reports_none(has_users: bool) -> None:
    bbs: Any = Bbs(has_users)
    registration = Registration(
        Cell(cell_id="c1"), bbs, SystemClock(), RandomIds(), lambda event: None
    )
    assert registration.has_users
    keeping = asyncio.create_task(registration.keep())
    async with asyncio.timeout(5):
        while not registration.held():
            await asyncio.sleep(0.01)
    keeping.cancel()
    assert registration.has_users == has_users


async def test_a_cell_accepts_no_workload_before_its_first_lease() -> None:
    bbs: Any = Bbs(has_users=False)
    bbs.answers.clear()
    registration = Registration(
        Cell(cell_id="c1"), bbs, SystemClock(), RandomIds(), lambda event: None
    )
    keeping = asyncio.create_task(registration.keep())
    async with asyncio.timeout(5):
        await registration.registered.wait()
    assert not registration.held()
    assert not registration.leased.is_set()
    bbs.answers.set()
    async with asyncio.timeout(5):
        await registration.leased.wait()
    assert registration.held()
    keeping.cancel()
    with suppress(asyncio.CancelledError):
        await keeping


async def test_a_cell_neither_renews_nor_registers_while_its_disk_is_lost() -> None:
    bbs: Any = Bbs(has_users=False)
    registration = Registration(
        Cell(cell_id="c1"), bbs, SystemClock(), RandomIds(), lambda event: None
    )
    is_lost = True
    registration.is_disk_lost = lambda: is_lost
    registration._retry_s = lambda: 0.01
    keeping = asyncio.create_task(registration.keep())
    await asyncio.sleep(0.05)
    assert not registration.registered.is_set()
    registration._emit = lambda _: setattr(registration, "is_disk_lost", lambda: True)
    is_lost = False
    async with asyncio.timeout(5):
        await registration.registered.wait()
        await asyncio.sleep(0.05)
        assert not registration.held()
        registration.is_disk_lost = lambda: False
        await registration.leased.wait()
    keeping.cancel()

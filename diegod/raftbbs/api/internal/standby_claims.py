"""Rejects the claims of standby brains for a lock that is held, without a log entry.

Each standby repeats its claim for as long as it runs, and an entry costs every member a flush.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

from diegod.internal.v1.command_pb2 import Command, Outcome
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.core.cluster.locks import collision
from diegod.security.identity import Principal, Role
from diegod.v1.record_pb2 import Change, Lock

#: A rejection is delayed for this long, or until the lock is free. The standby then claims again.
DELAY_S = 3.0


def lock_of_other(handle: MemberHandle, name: str, caller: Principal) -> Lock | None:
    """Return the lock if it is held by a brain other than the caller."""
    with handle.state() as state:
        lock = state.lock(name)
    return lock if lock is not None and lock.owner not in ("", str(caller)) else None


async def standby_rejection(
    handle: MemberHandle, commands: Sequence[Command], caller: Principal
) -> Outcome | None:
    """Return the rejection of a claim, or None if the commands must go to the log."""
    if caller.role is not Role.BRAIN or len(commands) != 1:
        return None
    is_claim = commands[0].HasField("acquire_lock")
    name, member = commands[0].acquire_lock.name, handle.member
    if not (is_claim and member.leadership.leads and lock_of_other(handle, name, caller)):
        return None
    await member.barrier()  # a former leader must not reject a claim that its successor would grant
    if (lock := lock_of_other(handle, name, caller)) is None:
        return None
    is_free = asyncio.Event()

    def on_entry(revision: int, changes: Sequence[Change]) -> None:
        if any(each.HasField("lock") and not each.lock.owner for each in changes):
            is_free.set()

    member.feed.listeners[on_entry] = None
    try:
        with suppress(TimeoutError):
            async with asyncio.timeout(DELAY_S):
                await is_free.wait()
    finally:
        del member.feed.listeners[on_entry]
    rejection = collision(lock)
    return Outcome(reason=rejection.reason.value, message=rejection.message)

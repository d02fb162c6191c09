"""Manages a pool of network namespaces for a cell's containers, one namespace per slot.

A slot is the number of an IP address in the cell's subnet. Namespaces are created in advance, and
one that no container uses yet is a spare. A container leases a slot for its lifetime.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TypeVar

from diegod.contracts.backend import (
    BackendError,
)
from diegod.oci.names import Names
from diegod.oci.network import uplinks
from diegod.oci.network.addresses import Subnet
from diegod.oci.network.leases import Leases
from diegod.oci.network.namespaces import Namespaces
from diegod.oci.settings import OciSettings

_BATCH_MAX = 4  # a container that needs one namespace waits for the whole batch

T = TypeVar("T")


class SlotPool:
    """Creates network namespaces and leases them to containers. Call `use` first."""

    _subnet: Subnet
    _namespaces: Namespaces

    def __init__(self, names: Names, settings: OciSettings, leases: Leases) -> None:
        self._names = names
        self._settings = settings
        self.leases = leases
        self.creation_lock = asyncio.Lock()
        self.mtu = 0  # the MTU of all namespaces
        self.mtu_links: Sequence[str] = ()  # the host's interfaces that determine it
        self._spare: deque[int] = deque()
        self._waiting = 0  # the number of containers that are waiting for a slot
        self._refill: asyncio.Task[None] | None = None
        self._cursor = 0  # where the search for an unused slot continues
        self._released: dict[int, None] = {}  # slots, the least recently used first
        self._is_held: Callable[[str], bool] = lambda _: False

    def use(self, subnet: Subnet) -> None:
        self._subnet, self._namespaces = subnet, Namespaces(self._names, subnet)

    def forget_spares(self) -> None:
        """Forget the unused and released slots. The caller removes their namespaces."""
        self._spare.clear()
        self._released.clear()
        self._cursor = 0

    async def update_all(self) -> None:
        await _in_own_thread(partial(self._namespaces.update, self._namespaces.all(), self.mtu))

    async def close(self) -> None:
        if self._refill is not None:
            self._refill.cancel()
            await asyncio.wait([self._refill])
            self._refill = None

    def avoid_addresses(self, is_held: Callable[[str], bool]) -> None:
        """Stop assigning the addresses for which `is_held` is true.

        Unused namespaces with such an address are removed, because the cell may use the address
        itself.
        """
        self._is_held = is_held
        for slot in [each for each in self._spare if is_held(self.address(each))]:
            self._discard_spare(slot)

    async def acquire(self, handle: str, *, is_new: bool = False) -> int:
        """Return the container's slot, leasing a new one if necessary."""
        for slot in () if is_new else self.leases.slots_of(handle):
            if self._namespaces.is_ready(slot):
                return slot
            self.drop(slot)  # the host rebooted, so only the lease is left
        await self.follow_mtu()
        while True:
            slot = await self._next_spare()
            if self.leases.take(slot, handle):
                self.refill_soon()
                return slot

    async def acquire_own(self, handle: str, enter_new: Callable[[], None]) -> int:
        """Lease a slot to a container whose network namespace cannot be created in advance.

        `enter_new` creates the namespace and moves the calling thread into it.
        """
        for slot in self.leases.slots_of(handle):
            if self._namespaces.is_ready(slot):
                return slot
            self.drop(slot)
        await self.follow_mtu()
        while True:  # another agent of this cell may be faster
            async with self.creation_lock:
                free = self._free_slots(1)
                if not self.leases.take(free[0], handle):
                    continue
                if await _create_in_thread(
                    partial(self._namespaces.make, free, self.mtu, enter_new)
                ):
                    return free[0]
                self.leases.release(free[0])

    def address(self, slot: int) -> str:
        return self._subnet.address(slot)

    def namespace(self, slot: int) -> Path:
        return self._namespaces.path(slot)

    async def follow_mtu(self) -> bool:
        """Set the uplinks' MTU in all namespaces if it has changed. Return True if it was set."""
        if (mtu := uplinks.smallest_mtu(self.mtu_links)) == self.mtu:
            return False
        async with self.creation_lock:
            if mtu == self.mtu:
                return False
            update = partial(self._namespaces.update, self._namespaces.all(), mtu)
            for slot in await _in_own_thread(update):
                if slot in self._spare:
                    self._discard_spare(slot)
            self.mtu = mtu
        return True

    def drop(self, slot: int) -> None:
        self._namespaces.remove(slot)
        self.leases.release(slot)
        self._released.pop(slot, None)
        self._released[slot] = None

    def _discard_spare(self, slot: int) -> None:
        self._spare.remove(slot)
        self._namespaces.remove(slot)

    def _has_spare(self) -> bool:
        """Return whether a namespace that was created in advance is available.

        First discard namespaces from the front of the queue while their address must be avoided.
        """
        while self._spare and self._is_held(self.address(self._spare[0])):
            self._discard_spare(self._spare[0])
        return bool(self._spare)

    async def _next_spare(self) -> int:
        self._waiting += 1
        try:
            while not self._has_spare():
                async with self.creation_lock:
                    if not self._has_spare():
                        await self._make(min(self._waiting, _BATCH_MAX))
        finally:
            self._waiting -= 1
        return self._spare.popleft()

    def refill_soon(self) -> None:
        if self._refill is None or self._refill.done():
            self._refill = asyncio.create_task(self._refill_spares())

    async def _refill_spares(self) -> None:
        with suppress(BackendError):  # the next request for a slot reports the same error
            while len(self._spare) < self._settings.spare_networks:
                async with self.creation_lock:
                    if (lacking := self._settings.spare_networks - len(self._spare)) > 0:
                        await self._make(min(lacking, _BATCH_MAX))

    async def _make(self, count: int) -> None:
        slots = self._free_slots(count)
        self._spare.extend(await _create_in_thread(lambda: self._namespaces.make(slots, self.mtu)))

    def _free_slots(self, count: int) -> list[int]:
        """Return up to `count` slots without a lease, a namespace or an address to avoid."""
        leased, slots = self.leases.slots(), self._subnet.slots
        free: list[int] = []
        held = 0
        for slot in self._least_recently_used():
            if slot in leased:
                continue
            if self._is_held(self.address(slot)):
                held += 1
            elif not self._namespaces.exists(slot):
                free.append(slot)
            if len(free) == count:
                break
        if not free and held:
            raise BackendError(
                f"no free IP address in {self._subnet.network} for another container: {held} were"
                " released recently, and other cells may still route to them. Try again later"
            )
        if not free:
            raise BackendError(
                f"no free IP address in {self._subnet.network} for another container"
            )
        self._cursor = (slots.index(free[-1]) + 1) % len(slots)
        return free

    def _least_recently_used(self) -> Iterator[int]:
        slots = self._subnet.slots
        for step in range(len(slots)):
            if (slot := slots[(self._cursor + step) % len(slots)]) not in self._released:
                yield slot
        yield from (slot for slot in self._released if slot in slots)

    def find_spares(self) -> None:
        """Add the existing namespaces that no container leases to the pool of unused namespaces.

        Remove those that are incomplete or outside the subnet.
        """
        leased = self.leases.all()
        for slot in self._namespaces.all():
            if slot in leased:
                continue
            if slot in self._subnet.slots and self._namespaces.is_ready(slot):
                self._spare.append(slot)
            else:
                self._namespaces.remove(slot)
        # The previous agent created its spare namespaces last, so continue after them.
        if (last := max(self._spare or leased, default=0)) in self._subnet.slots:
            self._cursor = self._subnet.slots.index(last) + 1


async def _create_in_thread(make: Callable[[], list[int]]) -> list[int]:
    try:
        return await _in_own_thread(make)
    except OSError as error:
        why = error.strerror or error
        raise BackendError(f"cannot create the container's network: {why}") from None


async def _in_own_thread(work: Callable[[], T]) -> T:
    """Run `work` in a disposable thread, because it leaves the host's network namespace."""
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()  # a cancelled caller can no longer cancel the future

    def body() -> None:
        try:
            result.set_result(work())
        except BaseException as error:  # raised again in the caller
            result.set_exception(error)

    threading.Thread(target=body, name="diegod-netns", daemon=True).start()
    return await asyncio.wrap_future(result)

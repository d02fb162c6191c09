"""Helpers for the backend suite: simulated agent restarts, container specs and log readers.

Does not belong here: the tests (`backend_suite` and the `suite_*` modules).
"""

import asyncio
import os
import shlex
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any, TypeVar

from diegod.contracts.backend import (
    ContainerBackend,
    ContainerSpec,
    ContainerStatus,
    Limits,
    Owner,
)
from diegod.contracts.log_format import LOG_FILE, LogRecord, parse
from diegod.process.ports import free_ports

#: Creates a backend object for an owner. All objects for one owner share the same state, as
#: successive agent processes of one cell do.
BackendFactory = Callable[[Owner], ContainerBackend]

T = TypeVar("T")

#: The cluster ID includes the PID, so that several test processes can share one host.
OWNER = Owner(f"suite-{os.getpid()}", "cell-1")
NEIGHBOUR = Owner(f"suite-{os.getpid()}", "cell-2")

_NUMBERS = count(1)
_DESCRIBED_MAX, _QUOTED_BYTES = 3, 500

#: The command of the at-most-once tests. It prints "started" once, and then "alive" repeatedly.
WITNESS = ("/bin/sh", "-c", "echo started; while :; do sleep 0.1; echo alive; done")


class Bench:
    """A test host: creates agents and containers, and removes them after the test."""

    def __init__(self, factory: BackendFactory, folder: Path, rootfs: str, patience_s: float):
        """Store container directories under `folder`. `patience_s` is the timeout of each wait."""
        self._factory = factory
        self._folder = folder
        self._rootfs = rootfs
        self._patience_s = patience_s
        self._agents: list[ContainerBackend] = []
        self._owners: list[Owner] = []
        self._specs: dict[str, ContainerSpec] = {}

    async def agent(self, owner: Owner = OWNER) -> ContainerBackend:
        """Open and return a new backend object, as an agent that restarts after a crash does.

        It uses the state of the previous object, which is not closed.
        """
        backend = self._factory(owner)
        self._agents.append(backend)
        if owner not in self._owners:
            self._owners.append(owner)
        await backend.open()
        return backend

    def spec(self, *argv: str, owner: Owner = OWNER, **changes: Any) -> ContainerSpec:
        """Return a spec with a new handle and directory. `changes` override `ContainerSpec`
        fields.
        """
        handle = f"t-suite-{next(_NUMBERS)}"  # like a cell, never reuse a handle
        directory = self._folder / handle
        directory.mkdir(parents=True)
        fields: dict[str, Any] = {
            "handle": handle,
            "owner": owner,
            "directory": directory,
            "rootfs": self._rootfs,
            "argv": argv,
            "env": {},
            "working_dir": "",
            "user": "",
            "hostname": "suite",
            "limits": Limits(memory_mb=64, cpu_weight=50, max_pids=128, disk_mb=64),
            "labels": {"kind": "task", "guid": "suite"},
        }
        return self._noted(ContainerSpec(**{**fields, **changes}))

    def with_changes(self, spec: ContainerSpec, **changes: Any) -> ContainerSpec:
        """Return a spec for the same container with some fields replaced."""
        return self._noted(replace(spec, **changes))

    def _noted(self, spec: ContainerSpec) -> ContainerSpec:
        self._specs[spec.handle] = spec
        return spec

    def description(self) -> str:
        """Return the command, the variables and the output of the test's last containers."""
        lines = []
        for spec in [*self._specs.values()][-_DESCRIBED_MAX:]:
            lines += [f"{spec.handle}: {shlex.join(spec.argv)[:_QUOTED_BYTES]}"]
            lines += [f"  {name}={value[:_QUOTED_BYTES]}" for name, value in spec.env.items()]
            lines += [f"  {e}: {output(spec, e)[-_QUOTED_BYTES:]!r}" for e in ("stdout", "stderr")]
        return "\n".join(lines)

    async def start(self, backend: ContainerBackend, spec: ContainerSpec) -> ContainerStatus:
        """Prepare, create and start a container. Return the status from `start`."""
        await backend.prepare(spec)
        await backend.create(spec)
        return await backend.start(spec.handle)

    async def in_time(self, work: Awaitable[T]) -> T:
        """Await `work` and return its result. Raise TimeoutError if it exceeds the timeout."""
        async with asyncio.timeout(self._patience_s):
            return await work

    async def run(self, backend: ContainerBackend, spec: ContainerSpec) -> ContainerStatus:
        """Start a container, wait for it to exit, and return its final status."""
        await self.start(backend, spec)
        return await self.in_time(backend.wait(spec.handle))

    async def until(self, condition: Callable[[], bool], what: str) -> None:
        """Wait until `condition` is true. On a timeout, fail with `what` as the description."""
        try:
            async with asyncio.timeout(self._patience_s):
                while not condition():  # noqa: ASYNC110 (no event signals file growth)
                    await asyncio.sleep(0.02)
        except TimeoutError:
            raise AssertionError(
                f"timed out after {self._patience_s:g} s waiting until {what}"
            ) from None

    async def wait_for_output(self, spec: ContainerSpec, text: bytes) -> None:
        """Wait until the container has written `text` to stdout. Fail on a timeout."""
        await self.until(lambda: text in output(spec), f"{spec.handle} has written {text!r}")

    async def end(self) -> None:
        """Remove everything that the test created on the host, and close every backend object."""
        for owner in self._owners:
            cleaner = self._factory(owner)
            self._agents.append(cleaner)
            await cleaner.open()
            await cleaner.sweep()
        for agent in self._agents:
            await agent.close()


def records(spec: ContainerSpec) -> list[LogRecord]:
    """Return the records in the container's log so far, or none if it has no log yet."""
    try:
        return list(parse((spec.directory / LOG_FILE).read_bytes()))
    except FileNotFoundError:
        return []


def output(spec: ContainerSpec, stream: str = "stdout") -> bytes:
    """Return the bytes that the container has written to one stream so far."""
    return b"".join(record.data for record in records(spec) if record.stream == stream)


def starts(spec: ContainerSpec) -> int:
    """Return how many times the WITNESS command was started in this container."""
    return output(spec).split(b"\n").count(b"started")


def free_port() -> int:
    """Return a TCP port that is currently unused. Each call returns a different one."""
    return free_ports(1)[0]


async def connected(address: str, port: int) -> None:
    """Retry until a TCP connection to the address is accepted, and then close it."""
    while True:
        try:
            _, writer = await asyncio.open_connection(address, port)
        except OSError:
            await asyncio.sleep(0.05)
        else:
            writer.close()
            await writer.wait_closed()
            return


class _AbandonedError(Exception):
    """The agent was killed at this await."""


class _Dying:
    """Awaits a coroutine up to its n-th suspension, and never resumes it after that.

    This simulates SIGKILL: no `finally` or `except` block runs, but the operation that the
    coroutine was waiting for may still take effect.
    """

    def __init__(self, work: Coroutine[Any, Any, object], suspensions: int) -> None:
        self._work = work
        self._suspensions = suspensions

    def __await__(self) -> Generator[Any, None, None]:
        resume: Callable[[], Any] = partial(self._work.send, None)
        for remaining in range(self._suspensions, -1, -1):
            try:
                waiting_for = resume()
            except StopIteration:
                return
            if not remaining:
                raise _AbandonedError
            try:
                yield waiting_for
                resume = partial(self._work.send, None)
            except BaseException as error:  # pass the awaited operation's error to the coroutine
                resume = partial(self._work.throw, error)


async def _die(work: Coroutine[Any, Any, object], suspensions: int) -> None:
    await _Dying(work, suspensions)


class Killer:
    """Simulates agent crashes in the middle of a call. Holds the coroutines until the test ends."""

    def __init__(self) -> None:
        self._abandoned: list[Coroutine[Any, Any, object]] = []

    async def survived(self, work: Coroutine[Any, Any, object], suspensions: int) -> bool:
        """Run `work` for at most this many suspensions. Return False if it was killed
        unfinished.
        """
        self._abandoned.append(work)
        try:
            # Use a separate task, so that a timeout set by the killed agent cannot cancel the test.
            await asyncio.create_task(_die(work, suspensions))
        except _AbandonedError:
            return False
        return True

    def bury(self) -> None:
        """Close all abandoned coroutines."""
        for coroutine in self._abandoned:
            with suppress(RuntimeError):  # it tried to await while it was being closed
                coroutine.close()


@contextmanager
def killer() -> Iterator[Killer]:
    """Yield a `Killer`, and close its abandoned coroutines on exit."""
    hand = Killer()
    try:
        yield hand
    finally:
        hand.bury()

"""Waits for an LRP to start or stop, and reports its progress.

Interrupting the wait does not affect the cluster.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

from diegod.deploy.caller import Caller
from diegod.deploy.checks.limits import warn_of_unenforced_limit
from diegod.deploy.events import InstanceProgress, WorkloadReady, WorkloadStatus
from diegod.deploy.lookup.dependencies import has_unplaced
from diegod.deploy.waiting.dependencies import DependencyWait
from diegod.deploy.waiting.removal import LrpRemoval
from diegod.deploy.waiting.slow_instances import SlowInstances
from diegod.models.network.workload_names import name_of
from diegod.status.rollout.progress import InstanceReplaced, RolloutProgress
from diegod.status.rollout.result import WaitResult
from diegod.status.workload_texts import instances_text
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.record_pb2 import ActualLrp, Change, DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


class LrpWatcher(Protocol):
    """Processes an LRP's changes in order. `now` comes from any monotonic clock."""

    desired: DesiredLrp

    def observe(self, change: Change, now: float) -> list[str]: ...

    def state(self) -> str:
        """Return what follows the LRP's name in a line of progress, or "" for none."""

    def verdict(self, now: float) -> WaitResult | None: ...

    def deadline(self, now: float) -> float | None: ...


async def wait_until_up(
    caller: Caller,
    client: "Client",
    desired: DesiredLrp,
    dependencies: DependencyWait | None = None,
    *,
    latest: bool = False,
) -> None:
    """Report how its instances start. Raises DeployError if they do not.

    `latest`: if it has a waiting version, wait for that one instead of the current one.
    """
    guid, name = desired.process_guid, name_of(desired)
    awaited = desired.waiting.definition_revision if latest else 0
    if awaited:
        caller.step(f"{guid}  version {desired.version} stays until the dependencies are met")
    else:
        caller.step(f"{guid}  {_headline(desired)}", name)
    progress = RolloutProgress(
        desired, caller.clock.monotonic(), awaited_revision=awaited, cli=caller.cli
    )
    with _interruption_reported(caller, guid):
        verdict = await follow_rollout(caller, client, progress, dependencies)
    cell_id = next((row.cell_id for row in progress.rows.values() if row.cell_id), "")
    await warn_of_unenforced_limit(caller, client, guid, desired.needs, cell_id)
    if verdict.runs:
        caller.report(WorkloadReady(verdict.message, name))
    else:
        caller.report(WorkloadStatus(verdict.message, name, is_over=True))


async def follow_rollout(
    caller: Caller,
    client: "Client",
    progress: RolloutProgress,
    dependencies: DependencyWait | None = None,
) -> WaitResult:
    """Report the progress, and return the result. Raises DeployError if the rollout fails."""

    def waiting_row() -> DesiredLrp | None:
        row = progress.desired
        if row.HasField("waiting"):
            return row if progress.awaited_revision else None
        return row if has_unplaced(progress.rows.values()) and progress.rows else None

    lrp = progress.desired
    caller.status(name_of(lrp), f"is {progress.activity}")
    with caller.awaiting(name_of(lrp)):
        return await (dependencies or DependencyWait(caller, client)).during(
            _outcome(caller, client, progress), name_of(lrp), waiting_row
        )


async def wait_until_replaced(
    caller: Caller, client: "Client", desired: DesiredLrp, old: ActualLrp
) -> None:
    """Wait until a replacement runs. An instance that was not running is already recreated."""
    gone = frozenset([old.instance_guid]) if was_running(old) else frozenset()
    began_at = caller.clock.monotonic()
    progress = InstanceReplaced(desired, began_at, must_go=gone, index=old.index)
    await _watch(caller, client, progress)


def was_running(row: ActualLrp) -> bool:
    """Whether a newly retired instance has a process that must exit."""
    return row.state in (ActualLrp.CLAIMED, ActualLrp.RUNNING)


async def wait_until_gone(
    caller: Caller, client: "Client", desired: DesiredLrp, *, removed: bool
) -> None:
    """Wait until no instance is left, and with `removed`, until the LRP is gone too."""
    ending = LrpRemoval(desired, caller.clock.monotonic(), removed=removed)
    caller.status(name_of(desired), ending.state())
    await _watch(caller, client, ending)


def _headline(desired: DesiredLrp) -> str:
    version = f"version {desired.version} · " if desired.version else ""
    if desired.mode == LrpDefinition.GLOBAL:
        wanted = "one instance on each cell"
    else:
        wanted = instances_text(desired.instances)
    return f"{version}{wanted}  (revision {desired.definition_revision})"


async def _watch(caller: Caller, client: "Client", watcher: LrpWatcher) -> None:
    name = name_of(watcher.desired)
    with _interruption_reported(caller, watcher.desired.process_guid), caller.awaiting(name):
        verdict = await _outcome(caller, client, watcher)
    caller.report(WorkloadStatus(verdict.message, name, is_over=True))


@contextmanager
def _interruption_reported(caller: Caller, guid: str) -> Iterator[None]:
    try:
        yield
    except asyncio.CancelledError:
        caller.note(f"\nstopped waiting; the cluster continues. See {caller.cli} lrp show {guid}")
        raise


async def _outcome(caller: Caller, client: "Client", watcher: LrpWatcher) -> WaitResult:
    verdict = await _verdict(caller, client, watcher)
    verdict.check()
    return verdict


async def _verdict(caller: Caller, client: "Client", watcher: LrpWatcher) -> WaitResult:
    """Watch until there is a result. Check after each change, and at the watcher's deadline."""
    guid, name = watcher.desired.process_guid, name_of(watcher.desired)
    clock, replies = caller.clock, client.lrps.watch(guid)
    begun, state = False, ""
    slow = SlowInstances()
    coming = asyncio.ensure_future(anext(replies))
    try:
        while True:
            deadlines = (watcher.deadline(clock.monotonic()), slow.deadline())
            at = min((each for each in deadlines if each is not None), default=None)
            timeout_s = None if at is None else max(0.0, at - clock.monotonic())
            await asyncio.wait((coming,), timeout=timeout_s)
            lines: list[tuple[str, bool]] = []
            if coming.done():
                reply = coming.result()
                coming = asyncio.ensure_future(anext(replies))
                begun = begun or reply.rows_end
                lines += _observe(watcher, slow, reply, clock.monotonic())
            lines += ((line, True) for line in slow.due_lines(clock.monotonic()))
            for line, needs_attention in lines:
                caller.report(InstanceProgress(line, guid, name, needs_attention))
            verdict = watcher.verdict(clock.monotonic())
            if begun and verdict is not None:
                return verdict
            if begun and watcher.state() not in ("", state):
                state = watcher.state()
                caller.status(name, state)
    finally:
        coming.cancel()


def _observe(
    watcher: LrpWatcher, slow: SlowInstances, reply: WatchReply, now: float
) -> Iterator[tuple[str, bool]]:
    """Yield each line, and whether it needs the user's attention."""
    for change in [*reply.rows, *reply.changes]:
        yield from ((line, False) for line in watcher.observe(change, now))
        yield from ((line, True) for line in slow.observe(change, now))

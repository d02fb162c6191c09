"""Reports what a workload waits for, and fails the wait if a dependency cannot be met.

The cluster decides when a workload starts. This module only observes, so interrupting it or running
with --detach changes nothing.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NoReturn, TypeVar

from diegod.deploy.caller import Caller
from diegod.deploy.lookup.dependencies import AwaitedDependency, DependencyReader, has_unplaced
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.models.lifecycle.dependencies import DependencyState
from diegod.status.rollout.progress import PLACEMENT_PATIENCE_S, is_refused
from diegod.status.workload_texts import task_result
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout, Task

if TYPE_CHECKING:
    from diegod.client import Client

_T = TypeVar("_T")
_POLL_FIRST_S, _POLL_LAST_S = 0.25, 2.0
#: Rollouts that only a user can continue.
_HALTED = (Rollout.PAUSED, Rollout.CANARIES)
_LOG_LINES = 10
_LOG_LINE_CHARS = 500

#: Returns the workload's row while it may be waiting for dependencies, and None otherwise.
WaitingRow = Callable[[], Task | DesiredLrp | None]


@dataclass(frozen=True)
class _Obstacle:
    """Why a dependency will not be met without help. It may be an indirect dependency."""

    text: str
    reason: Reason
    cause: AwaitedDependency


class DependencyWait:
    """Shared by the waits of one command, so that each failed job's logs are reported once."""

    def __init__(self, caller: Caller, client: "Client") -> None:
        self._caller = caller
        self._client = client
        self.reader = DependencyReader(client)
        self._reported: set[str] = set()

    async def during(
        self, waiting: Awaitable[_T], name: str, row: WaitingRow, label: str = ""
    ) -> _T:
        """Return the result of `waiting`. Raises DeployError if a dependency fails first."""
        main = asyncio.ensure_future(waiting)
        observer = asyncio.ensure_future(self._observe(name, label or name, row))
        try:
            await asyncio.wait((main, observer), return_when=asyncio.FIRST_COMPLETED)
            return main.result() if main.done() else observer.result()
        finally:
            main.cancel()
            observer.cancel()
            await asyncio.gather(main, observer, return_exceptions=True)

    async def report_logs(self, label: str, task: Task) -> None:
        """Report the last log lines of a failed task."""
        if task.task_guid in self._reported or not task.cell_id:
            return
        self._reported.add(task.task_guid)
        try:
            text = await self._client.logs(task, tail_lines=_LOG_LINES).text()
        except DomainError as error:
            self._caller.note(f"cannot read the logs of {label}: {error.message}")
            return
        if lines := text.splitlines()[-_LOG_LINES:]:
            self._caller.note(f"last log lines of {label}:")
        for line in lines:
            self._caller.note(f"  | {one_line(line[:_LOG_LINE_CHARS])}")

    async def _observe(self, name: str, label: str, current: WaitingRow) -> NoReturn:
        clock, poll_s = self._caller.clock, _POLL_FIRST_S
        reported: set[str] = set()
        stuck_since: float | None = None
        while True:
            row = current()
            unmet = await self.reader.unmet(row) if row is not None else []
            for each in unmet:
                awaited = each.label if isinstance(each.found, Task) else str(each)
                if each.status.state is DependencyState.PENDING and awaited not in reported:
                    reported.add(awaited)
                    self._caller.status(name, f"waits for {awaited}", label=label)
            obstacle, now = await self._obstacle(unmet, set()), clock.monotonic()
            if obstacle is None or row is None:
                stuck_since = None
            else:
                stuck_since = now if stuck_since is None else stuck_since
                if obstacle.reason == Reason.FAILED or now - stuck_since >= PLACEMENT_PATIENCE_S:
                    await self._fail(label, row, obstacle)
            await asyncio.sleep(poll_s)
            poll_s = min(poll_s * 1.2, _POLL_LAST_S)

    async def _fail(self, name: str, row: Task | DesiredLrp, obstacle: _Obstacle) -> NoReturn:
        found = obstacle.cause.found
        if isinstance(found, Task) and found.failed:
            await self.report_logs(obstacle.cause.label, found)
        if isinstance(row, DesiredLrp) and row.HasField("waiting"):
            outcome = f"{name} stays at version {row.version}"
        else:
            outcome = f"{name} has not started"
        raise DeployError(obstacle.reason, f"{outcome}, because {obstacle.text}")

    async def _obstacle(
        self, unmet: Iterable[AwaitedDependency], path: set[str]
    ) -> _Obstacle | None:
        """Find why a dependency cannot be met. `path` is the chain of dependencies so far."""
        for each in unmet:
            if each.label in path:
                text = f"{each.label} is in a dependency cycle. Remove one of the dependencies"
                return _Obstacle(text, Reason.NOT_PLACED, each)
            obstacle = _own_obstacle(each)
            if obstacle is None and (row := _waiting_row(each.found)) is not None:
                obstacle = await self._obstacle(await self.reader.unmet(row), {*path, each.label})
            if obstacle is not None:
                return obstacle
        return None


def _waiting_row(found: Task | GetLrpReply | None) -> Task | DesiredLrp | None:
    if not isinstance(found, GetLrpReply):
        return found
    may_wait = found.desired_lrp.HasField("waiting") or has_unplaced(found.instances)
    return found.desired_lrp if may_wait else None


def _own_obstacle(awaited: AwaitedDependency) -> _Obstacle | None:
    found, label, state = awaited.found, awaited.label, awaited.status.state
    if state is DependencyState.FAILED and isinstance(found, Task):
        return _Obstacle(failure_text(label, found), Reason.FAILED, awaited)
    if state is not DependencyState.PENDING:
        hint = f". For details: diegod explain {_guid(found)}" if found is not None else ""
        reason = Reason.FAILED if state is DependencyState.FAILED else Reason.NOT_PLACED
        return _Obstacle(f"it waits for {awaited}{hint}", reason, awaited)
    lrp = found.desired_lrp if isinstance(found, GetLrpReply) else None
    if lrp is not None and lrp.rollout.state in _HALTED and not lrp.HasField("waiting"):
        hint = f"For details: diegod explain {lrp.process_guid}"
        return _Obstacle(f"the rollout of {label} is halted. {hint}", Reason.NOT_PLACED, awaited)
    rows: list[Task | ActualLrp] = []
    if found is not None:
        rows += [found] if isinstance(found, Task) else found.instances
    if found is not None and (why := next((r.placement_error for r in rows if is_refused(r)), "")):
        text = f"{label} could not be placed: {why}. For details: diegod explain {_guid(found)}"
        return _Obstacle(text, Reason.NOT_PLACED, awaited)
    return None


def failure_text(label: str, task: Task) -> str:
    return f"{label} failed: {one_line(task_result(task).removeprefix('failed: '))}"


def _guid(found: Task | GetLrpReply) -> str:
    return found.task_guid if isinstance(found, Task) else found.desired_lrp.process_guid

"""Keeps the `Board` up to date: watches the cluster's rows, and polls for everything else."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.client.problems import read_problems
from diegod.dashboard.apps import AppReader, ShownApp
from diegod.dashboard.board import Board
from diegod.dashboard.log_excerpts import LogExcerpts
from diegod.dashboard.problem_rows import problem_row
from diegod.dashboard.rights import read_user
from diegod.models.errors import DomainError
from diegod.status.network_findings import ADVICE
from diegod.status.problems.ingress import SITE_FAILING
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.user_pb2 import User
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

_KINDS = ("cell", "actual_lrp", "desired_lrp", "task")
_AGAIN_S = 1.0
_ASK_S = 2.0
_PROBLEMS_MAX, _EXCERPTS_MAX = 100, 10
#: To spare a large cluster, the pause between polls is this multiple of a poll's duration. The
#: shortest of the latest polls applies, so that a single stall does not freeze the problems.
_REST, _POLLS_COMPARED = 10, 3


@dataclass
class ClusterFollower:
    client: "Client"
    board: Board
    clock: Clock
    context: str | None  # for the commands of problems; None: the current one
    is_filled: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        self._apps = AppReader(self.client, self.board)
        self._excerpts = LogExcerpts(self.client, self.board)

    @asynccontextmanager
    async def following(self) -> AsyncIterator[Awaitable[object]]:
        """Follow the cluster during the block, which starts once the `Board` is filled.

        The yielded awaitable completes only if there is an error.
        """
        work = [asyncio.create_task(each) for each in (self._follow_rows(), self._ask_again())]
        filled, end = asyncio.create_task(self.is_filled.wait()), asyncio.gather(*work)
        try:
            await asyncio.wait((filled, work[0]), return_when=asyncio.FIRST_COMPLETED)
            if work[0].done():
                work[0].result()  # raises the error of the initial load
            yield end
        finally:
            for each in (*work, filled):
                each.cancel()
            await asyncio.gather(*work, filled, end, return_exceptions=True)

    async def _follow_rows(self) -> None:
        """Watch the rows indefinitely. Start a new watch if one cannot be resumed."""
        while True:
            try:
                await self._follow_once()
            except DomainError as error:
                if not self.is_filled.is_set():
                    raise  # there is no data to show yet, so the caller gets the error
                self.board.set_silence(error.message)
            await asyncio.sleep(_AGAIN_S)

    async def _ask_again(self) -> None:
        """Poll for problems and schedules, which no watch reports, while a browser is connected."""
        durations = deque([0.0], _POLLS_COMPARED)
        while True:
            await self.board.wait_for_reader()
            try:
                durations.append(await self._ask())
            except DomainError as error:
                self.board.set_silence(error.message)
            await asyncio.sleep(max(_ASK_S, _REST * min(durations)))

    async def _follow_once(self) -> None:
        self.board.begin()
        async for reply in self.client.watch(WatchRequest(kinds=_KINDS)):
            for change in [*reply.rows, *reply.changes]:
                self.board.observe(change)
            if reply.rows_end:
                self.board.complete()
                self.is_filled.set()

    async def _ask(self) -> float:
        """Poll once and return the duration.

        It excludes reading the logs, which an unreachable cell can delay.
        """
        client, board, began_at = self.client, self.board, self.clock.monotonic()
        status, reply, schedules = await asyncio.gather(
            client.status(), read_problems(client), client.schedules.list()
        )
        user = await read_user(client)
        # Only an admin can follow the advice on isolation.
        problems = [x for x in reply.problems if x.kind != ADVICE or user.role == User.ADMIN]
        apps = {f"app/{each.key}": each for each in await self._apps.read(user)}
        duration, rows = self.clock.monotonic() - began_at, []
        for number, each in enumerate(problems[:_PROBLEMS_MAX]):
            lines = await self._log_lines(each, apps) if number < _EXCERPTS_MAX else ()
            rows.append(problem_row(each, board.lrps, self.context, lines))
        self._excerpts.retain({key for each in problems for key in (each.subject, each.about)})
        board.set_problems(problems)
        board.set_schedules(schedules, self.clock.wall())
        omitted = reply.omitted + len(problems) - len(rows)
        board.set_cluster(_summary(status) | {"alarms": rows, "omitted": omitted})
        return duration

    async def _log_lines(
        self, problem: ClusterProblem, apps: Mapping[str, ShownApp]
    ) -> Sequence[str]:
        """Return the log lines that explain a failing site, LRP or release."""
        if problem.kind == SITE_FAILING and problem.about in self.board.lrps:
            return await self._excerpts.of_site(problem.about, problem.since.seconds)
        if problem.count and problem.about in self.board.lrps:
            return await self._excerpts.of_lrp(problem.about)
        app = apps.get(problem.subject)
        if app and (release := app.failed_release):
            same = (f"{app.key} {each}" for each in (release.number, release.commit.id[:7]))
            return await self._excerpts.of_release(app, release) if problem.about in same else ()
        return ()


def _summary(reply: GetStatusReply) -> dict[str, object]:
    return {"silence": "", "leader": reply.bbs.leader_id}

"""Keeps the `Board` up to date: watches the cluster's rows, and polls for everything else."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Awaitable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from diegod.dashboard.alarms import DashboardAlarm, Shortfalls, alarms
from diegod.dashboard.apps import AppReader, ShownApp
from diegod.dashboard.board import Board
from diegod.dashboard.commands import command_line
from diegod.dashboard.crashes import without_output
from diegod.dashboard.log_excerpts import LogExcerpts
from diegod.dashboard.rights import has_domain, read_user
from diegod.models.errors import DomainError
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.event_pb2 import WatchRequest
from diegod.v1.record_pb2 import Cell, Change, DesiredLrp
from diegod.v1.user_pb2 import User
from diegod.views.attention import Concern
from diegod.views.cluster_health import read_health
from diegod.world import Clock

if TYPE_CHECKING:
    from diegod.client import Client

_KINDS = ("cell", "actual_lrp", "desired_lrp", "task")
_AGAIN_S = 1.0
_ASK_S = 2.0
_EXCERPTS_MAX = 10
#: To spare a large cluster, the pause between polls is this multiple of a poll's duration. The
#: shortest of the latest polls applies, so that a single stall does not freeze the alarms.
_REST, _POLLS_COMPARED = 10, 3


@dataclass
class ClusterFollower:
    client: "Client"
    board: Board
    clock: Clock
    context: str | None  # for the commands of alarms; None: the current one
    is_filled: asyncio.Event = field(default_factory=asyncio.Event)
    _short: Shortfalls = field(default_factory=Shortfalls)
    _cells: dict[str, Cell] = field(default_factory=dict)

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
        """Poll for alarms and schedules, which no watch reports, while a browser is connected."""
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
        self._cells.clear()
        async for reply in self.client.watch(WatchRequest(kinds=_KINDS)):
            for change in [*reply.rows, *reply.changes]:
                self.board.observe(change)
                if change.HasField("cell"):
                    self._cells[change.cell.cell_id] = change.cell
                    if change.verb == Change.REMOVED:
                        del self._cells[change.cell.cell_id]
            if reply.rows_end:
                self.board.complete()
                self.is_filled.set()

    async def _ask(self) -> float:
        """Poll once and return the duration.

        It excludes reading the logs, which an unreachable cell can delay.
        """
        client, board, began_at = self.client, self.board, self.clock.monotonic()
        reading = read_health(client, list(self._cells.values()))
        health, schedules = await asyncio.gather(reading, client.schedules.list())
        reply = health.status
        domains = await client.domains.list() if reply.stale_domains else []
        now = self.clock.wall()
        user = await read_user(client)
        if user.role != User.ADMIN:  # only an admin can follow this advice
            health.findings = [e for e in health.findings if e.kind != "isolation_recommended"]
        own = {guid: row for guid, row in board.lrps.items() if has_domain(user, row.domain)}
        board.set_failing_sites(health.ingress.failing_sites)
        short = self._short.settled(reply, board.why_short, now, board.failing())
        found = alarms(health, (e for e in short if e.about in own), domains, own.values(), now)
        apps = await self._apps.read(user)
        duration = self.clock.monotonic() - began_at
        found = await self._with_logs(found, apps)
        board.set_schedules(schedules, now)
        board.set_cluster(_summary(reply) | {"alarms": [each.form(self.context) for each in found]})
        return duration

    async def _with_logs(
        self, found: list[DashboardAlarm], apps: list[ShownApp]
    ) -> list[DashboardAlarm]:
        """Add the releases that have failed, and log lines to the first problems of workloads."""
        failing = [n for n, x in enumerate(found) if x.page.startswith("lrp/") and x.is_serious]
        for position in failing[:_EXCERPTS_MAX]:
            found[position] = await self._explained(found[position])
        failed = [(each, release) for each in apps if (release := each.failed_release)]
        for number, (shown, release) in enumerate(failed):
            lines = (
                await self._excerpts.of_release(shown, release) if number < _EXCERPTS_MAX else ()
            )
            text = f"release {release.number} failed: {release.failure_reason}"
            command = command_line(("app", "logs", shown.app.name, "-d", shown.app.domain))
            concern = Concern(shown.app.name, text, command)
            page = f"app/{shown.key}"
            same = (page, release.commit.id[:7])  # the alarm of its deployment has no log lines
            found = [x for x in found if not x.subject or (x.page, x.subject) != same]
            found.append(DashboardAlarm(concern, False, page, lines))
        self._excerpts.retain({key for each in found for key in (each.page, each.concern.about)})
        return sorted(
            found, key=lambda each: (not each.is_serious, not (each.is_serious or each.page))
        )

    async def _explained(self, alarm: DashboardAlarm) -> DashboardAlarm:
        """Add log lines to an alarm. They replace the output that a crash's reason quotes."""
        concern, lrp = alarm.concern, self.board.lrps.get(alarm.concern.about, DesiredLrp())
        site = self.board.failing_sites.get(lrp.process_guid)
        if site and concern.about not in self.board.failing():
            lines = await self._excerpts.of_site(site)
        elif lines := await self._excerpts.of_lrp(concern.about):
            text = without_output(concern.text, self.board.instances_of(concern.about))
            concern = replace(concern, text=text)
        page = f"app/{lrp.domain}/{lrp.app}" if lrp.app else alarm.page
        return replace(alarm, concern=concern, page=page, lines=lines)


def _summary(reply: GetStatusReply) -> dict[str, object]:
    return {"silence": "", "leader": reply.bbs.leader_id}

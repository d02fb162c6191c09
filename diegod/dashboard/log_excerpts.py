"""Reads the log lines that explain a failure, for the list of problems."""

from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from diegod.dashboard.apps import ShownApp
from diegod.dashboard.board import Board
from diegod.dashboard.log_lines import printable
from diegod.deploy.apps.crash_logs import crash_excerpt
from diegod.deploy.logs.containers import replaced_instances
from diegod.deploy.logs.sources import app_source
from diegod.deploy.lookup.workloads import or_none
from diegod.models.errors import DomainError
from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import seconds
from diegod.v1.app_pb2 import GetAppReply, Release
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Task
from diegod.v1.stream_pb2 import RetainedLog
from diegod.views.records import instance_note

if TYPE_CHECKING:
    from diegod.client import Client

_READ_LINES = 200
_SHOWN_LINES = 12
_LINE_CHARS_MAX = 300
_SITE_LOGS_MAX = 5
_TIMEOUT_S = 3.0


class LogExcerpts:
    def __init__(self, client: "Client", board: Board) -> None:
        self._client, self._board = client.with_timeout(_TIMEOUT_S), board
        #: By an LRP's guid or an app's page, with the revision, release or time of the lines.
        self._known: dict[str, tuple[int, Sequence[str]]] = {}

    def retain(self, pages: set[str]) -> None:
        self._known = {page: each for page, each in self._known.items() if page in pages}

    async def of_lrp(self, guid: str) -> Sequence[str]:
        """Return a log excerpt for a failing LRP.

        A restarting instance has no log yet, so the earlier lines are retained.
        """
        rows = sorted(self._board.instances_of(guid), key=_failure_rank, reverse=True)[:1]
        version, lines = self._known.get(guid, (0, ()))
        for row in rows:
            if row.provenance.revision != version or not lines:
                lines = (await self._excerpt(row))[1] or lines
                self._known[guid] = (row.provenance.revision, lines)
        return lines

    async def of_site(self, guid: str, since: int) -> Sequence[str]:
        """Return an exception logged since the failure began, possibly by a replaced instance."""
        if self._known.get(guid, (0, ()))[0] != since:
            with suppress(DomainError):  # the next poll tries again
                self._known[guid] = since, await self._of_site(self._board.lrps[guid], since)
        return self._known.get(guid, (0, ()))[1]

    async def _of_site(self, lrp: DesiredLrp, since: int) -> Sequence[str]:
        replies = await self._client.list_logs(lrp.domain, lrp_name=name_of(lrp), since=since)
        logs = [log for reply in replies for log in reply.logs if not log.deleted]
        latest: Sequence[str] = ()
        for log in sorted(logs, key=lambda log: -seconds(log.last_at))[:_SITE_LOGS_MAX]:
            exception, lines = await self._excerpt(log)
            if exception:
                return lines
            latest = latest or lines
        return latest

    async def of_release(self, shown: ShownApp, failed: Release) -> Sequence[str]:
        page = f"app/{shown.key}"
        if self._known.get(page, (0, ()))[0] != failed.number:
            self._known[page] = (failed.number, await self._of_release(shown, failed))
        return self._known[page][1]

    async def _of_release(self, shown: ShownApp, failed: Release) -> Sequence[str]:
        """Return a log excerpt for a failed release.

        A replaced instance may belong to a healthy release, so its log is used only if it contains
        an exception.
        """
        guid = shown.app.release_task_guid
        task = await or_none(self._client.tasks.get(guid)) if guid else None
        if task and task.failed and seconds(task.created_at) >= seconds(failed.created_at):
            return (await self._excerpt(task))[1]
        app = GetAppReply(app=shown.app, lrps=shown.processes.values())
        async for _, row in replaced_instances(
            self._client, await app_source(self._client, app), 1
        ):
            exception, lines = await self._excerpt(row)
            if exception:
                return lines
        return ()

    async def _excerpt(
        self, container: ActualLrp | Task | RetainedLog
    ) -> tuple[str, Sequence[str]]:
        try:
            text = await self._client.logs(container, tail_lines=_READ_LINES).text()
        except DomainError:  # the problem is listed without lines
            return "", ()
        exception, lines = crash_excerpt(
            [printable(e[:_LINE_CHARS_MAX]) for e in text.splitlines()]
        )
        return exception, lines[-_SHOWN_LINES:]


def _failure_rank(row: ActualLrp) -> tuple[bool, bool, bool]:
    return has_crashed(row), bool(instance_note(row)), bool(row.cell_id)

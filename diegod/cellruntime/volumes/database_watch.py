"""Follows the reports of this cell's database servers, for alarms and for queries of the BBS.

A server that has crashed is followed until its next container, so its alarms outlast a crash loop.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import chain, zip_longest
from pathlib import Path

from diegod.cellruntime.core.events import Ended
from diegod.cellruntime.volumes.database_report import read_report
from diegod.cellruntime.volumes.manager import CellVolumes, VolumeRecords
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.contracts.backend import BackendError
from diegod.internal.v1 import database_status_pb2 as api
from diegod.internal.v1.command_pb2 import Command, ReportWithdrawal
from diegod.models.databases.members import is_database_member
from diegod.models.databases.names import trial_name, volume_name
from diegod.models.databases.servers import PREVIEW_TAG, VERSION_TAG
from diegod.models.definitions.volume_locations import directory_of
from diegod.models.errors import DomainError
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import seconds
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.status.database_alarms import DatabaseServer, database_status, is_disk_full, is_fresh
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.database_pb2 import DatabaseReport
from diegod.v1.record_pb2 import ActualLrp
from diegod.v1.volume_pb2 import DatabaseStatus
from diegod.world import Clock

_READ_EVERY_S = 5.0
#: Shorter than a member's timeout for the reply.
_READ_WAIT_S = 0.5
#: A server restarts within a minute. Without a new container by then, it was stopped or moved.
_RESTART_WAIT_S = 90.0
#: The BBS rejects a withdrawal until it has the new primary.
_WITHDRAWAL_ATTEMPTS = 30


@dataclass
class _Watched:
    server: DatabaseServer
    handle: str
    since: float  # monotonic
    crashed_at: float | None = None  # monotonic
    degraded_since: float = math.inf
    withdrawal: int = 0  # the last one in a report
    attempts_left: int = 0  # to report that to the BBS
    directory: Path | None = None
    report: DatabaseReport = field(default_factory=DatabaseReport)
    #: There is at most one, so a disk that hangs blocks one thread and no other database.
    reading: "asyncio.Task[None] | None" = None

    def awaits_restart(self, now: float) -> bool:
        """A cell whose disk is full starts no container, however long that lasts."""
        is_full = is_disk_full(self.report)
        return self.crashed_at is not None and (is_full or now < self.crashed_at + _RESTART_WAIT_S)

    def note_memory_kill(self, wall: float) -> None:
        self.server = replace(self.server, memory_killed_at=max(wall, self.server.memory_killed_at))


class DatabaseWatch:
    def __init__(
        self,
        users: DirectoryUsers,
        volumes: CellVolumes,
        records: VolumeRecords,
        clock: Clock,
        submit: Callable[[Command], Awaitable[object]],
    ) -> None:
        self._submit = submit
        self._users, self._volumes, self._records, self._clock = users, volumes, records, clock
        self._by_instance: dict[tuple[str, int], _Watched] = {}  # by volume and index
        users.on_exit = self._note_exit

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.DatabaseStatusService/List": self.list_statuses}

    async def list_statuses(
        self, request: api.ListDatabaseStatusesRequest, caller: Principal
    ) -> api.ListDatabaseStatusesReply:
        await self._refresh()
        return api.ListDatabaseStatusesReply(by_volume=self._statuses())

    def alarms(self) -> Iterator[Alarm]:
        """Yield the alarms, alternating between domains, because the leader limits their number."""
        by_domain: dict[str, list[Alarm]] = {}
        for status in self._statuses().values():
            for alarm in status.alarms:
                by_domain.setdefault(alarm.domain, []).append(alarm)
        return filter(None, chain.from_iterable(zip_longest(*by_domain.values())))

    async def keep_reading(self) -> None:
        while True:
            await self._refresh()
            await asyncio.sleep(_READ_EVERY_S)

    def _statuses(self) -> dict[str, DatabaseStatus]:
        """Return each database's status by volume.

        After `lrp scale`, only one instance of a database is ready, and it takes precedence.
        """
        now, wall = self._clock.monotonic(), self._clock.wall()
        return {
            each.server.volume: database_status(
                each.server, each.report, now - each.since, wall, now - each.degraded_since
            )
            for each in sorted(self._by_instance.values(), key=lambda each: each.server.is_ready)
        }

    def _note_exit(self, event: Ended) -> None:
        """Record a crash. Its container can start and exit between two passes."""
        if self._users.active_row(event.handle) is None:
            return
        self._follow_containers()
        for watched in self._by_instance.values():
            if watched.handle == event.handle:
                watched.since = watched.crashed_at = self._clock.monotonic()
                watched.server = replace(watched.server, is_ready=False)
                if event.exit and event.exit.oom_killed:
                    watched.note_memory_kill(self._clock.wall())

    def _follow_containers(self) -> None:
        known, now = self._by_instance, self._clock.monotonic()
        self._by_instance = {key: each for key, each in known.items() if each.awaits_restart(now)}
        for handle, index, server in self._servers():
            last = known.get((server.volume, index))
            watched = last if last and last.handle == handle else _Watched(server, handle, now)
            killed_at = 0.0
            if last and (last is watched or last.crashed_at is not None):
                watched.report = last.report
                if last.server.memory_mb == server.memory_mb:
                    killed_at = last.server.memory_killed_at
            cells = watched.server.member_cells
            watched.server = replace(server, memory_killed_at=killed_at, member_cells=cells)
            self._by_instance[server.volume, index] = watched

    async def _refresh(self) -> None:
        self._follow_containers()
        started = []
        for watched in self._by_instance.values():
            if watched.reading is None or watched.reading.done():
                watched.reading = asyncio.create_task(self._read(watched))
            started.append(watched.reading)
        if started:
            await asyncio.wait(started, timeout=_READ_WAIT_S)

    def _servers(self) -> Iterator[tuple[str, int, DatabaseServer]]:
        for handle, (_, definition) in self._users.instances_with_mounts().items():
            if VERSION_TAG in definition.metric_tags and (row := self._users.active_row(handle)):
                name, is_ready = name_of(definition), row.state == ActualLrp.RUNNING
                volume, memory_mb = volume_name(row.domain, name), definition.memory_mb
                if any(each.volume == volume for each in definition.volume_mounts):
                    is_preview = PREVIEW_TAG in definition.metric_tags
                    trial = "" if is_preview else trial_name(row.domain, name)
                    server = DatabaseServer(name, row.domain, volume, trial, memory_mb, is_ready)
                    member = row.index if is_database_member(row) else None
                    yield handle, row.index, replace(server, member=member)

    async def _read(self, watched: _Watched) -> None:
        """Read a database's report.

        If this fails repeatedly, the report becomes stale, which raises an alarm.
        """
        was_ready = watched.server.is_ready  # until then, the report is of an earlier container
        try:
            watched.directory = watched.directory or await self._directory(watched.server)
            if watched.directory:
                watched.report = await asyncio.to_thread(read_report, watched.directory)
        except (BackendError, DomainError, OSError):
            if watched.crashed_at is not None:  # its volume can have been deleted
                watched.report = DatabaseReport()
        if is_disk_full(watched.report):  # it cannot start or report until there is space again
            watched.since = self._clock.monotonic()
        if was_ready:
            watched.note_memory_kill(seconds(watched.report.memory_killed_at))
        since = min(watched.degraded_since, self._clock.monotonic())
        watched.degraded_since = since if watched.report.replication.failover_obstacle else math.inf
        with suppress(DomainError):  # the next pass retries
            await self._follow_members(watched)

    async def _follow_members(self, watched: _Watched) -> None:
        server, replication = watched.server, watched.report.replication
        if any(each.is_slow for each in replication.members):
            volumes = (each for each in await self._records.list() if each.name == server.volume)
            cells = {x.index: x.cell_id for each in volumes for x in each.folders}
            watched.server = replace(watched.server, member_cells=cells)
        if (cause := replication.withdrawal) != watched.withdrawal:
            watched.withdrawal, watched.attempts_left = cause, _WITHDRAWAL_ATTEMPTS
        if cause and watched.attempts_left and is_fresh(watched.report, self._clock.wall()):
            watched.attempts_left -= 1
            report = ReportWithdrawal(domain=server.domain, name=server.name, cause=cause)
            await self._submit(Command(cause="the primary has withdrawn", report_withdrawal=report))
            watched.attempts_left = 0

    async def _directory(self, server: DatabaseServer) -> Path | None:
        for volume in await self._records.list():
            if volume.name == server.volume and (found := directory_of(volume, server.member or 0)):
                return await self._volumes.data_of(found.folder_id)
        return None

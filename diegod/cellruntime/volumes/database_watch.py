"""Follows the reports of this cell's database servers, for alarms and for queries of the BBS."""

import asyncio
import math
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import chain, zip_longest
from pathlib import Path

from diegod.cellruntime.volumes.database_report import read_report
from diegod.cellruntime.volumes.manager import CellVolumes, VolumeRecords
from diegod.cellruntime.volumes.users import DirectoryUsers
from diegod.contracts.backend import BackendError
from diegod.internal.v1 import database_status_pb2 as api
from diegod.models.databases.members import is_database_member
from diegod.models.databases.names import trial_name, volume_name
from diegod.models.databases.servers import PREVIEW_TAG, VERSION_TAG
from diegod.models.definitions.volume_locations import directory_of
from diegod.models.errors import DomainError
from diegod.models.network.workload_names import name_of
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.status.database_alarms import DatabaseServer, database_status
from diegod.v1.cluster_pb2 import Alarm
from diegod.v1.database_pb2 import DatabaseReport
from diegod.v1.record_pb2 import ActualLrp
from diegod.v1.volume_pb2 import DatabaseStatus
from diegod.world import Clock

_READ_EVERY_S = 5.0
#: Shorter than a member's timeout for the reply.
_READ_WAIT_S = 0.5


@dataclass
class _Watched:
    server: DatabaseServer
    since: float  # monotonic
    degraded_since: float = math.inf
    directory: Path | None = None
    report: DatabaseReport = field(default_factory=DatabaseReport)
    #: There is at most one, so a disk that hangs blocks one thread and no other database.
    reading: "asyncio.Task[None] | None" = None


class DatabaseWatch:
    def __init__(
        self, users: DirectoryUsers, volumes: CellVolumes, records: VolumeRecords, clock: Clock
    ) -> None:
        self._users, self._volumes, self._records, self._clock = users, volumes, records, clock
        self._by_handle: dict[str, _Watched] = {}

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
            for each in sorted(self._by_handle.values(), key=lambda each: each.server.is_ready)
        }

    async def _refresh(self) -> None:
        known, self._by_handle, started = self._by_handle, {}, []
        for handle, server in self._servers():
            watched = known.get(handle) or _Watched(server, self._clock.monotonic())
            watched.server, self._by_handle[handle] = server, watched
            if watched.reading is None or watched.reading.done():
                watched.reading = asyncio.create_task(self._read(watched))
            started.append(watched.reading)
        if started:
            await asyncio.wait(started, timeout=_READ_WAIT_S)

    def _servers(self) -> Iterator[tuple[str, DatabaseServer]]:
        for handle, (_, definition) in self._users.instances_with_mounts().items():
            if VERSION_TAG in definition.metric_tags and (row := self._users.active_row(handle)):
                name, is_ready = name_of(definition), row.state == ActualLrp.RUNNING
                volume, memory_mb = volume_name(row.domain, name), definition.memory_mb
                if any(each.volume == volume for each in definition.volume_mounts):
                    is_preview = PREVIEW_TAG in definition.metric_tags
                    trial = "" if is_preview else trial_name(row.domain, name)
                    server = DatabaseServer(name, row.domain, volume, trial, memory_mb, is_ready)
                    member = row.index if is_database_member(row) else None
                    yield handle, replace(server, member=member)

    async def _read(self, watched: _Watched) -> None:
        """Read a database's report.

        If this fails repeatedly, the report becomes stale, which raises an alarm.
        """
        with suppress(BackendError, DomainError, OSError):
            watched.directory = watched.directory or await self._directory(watched.server)
            if watched.directory:
                watched.report = await asyncio.to_thread(read_report, watched.directory)
        since = min(watched.degraded_since, self._clock.monotonic())
        watched.degraded_since = since if watched.report.replication.failover_obstacle else math.inf

    async def _directory(self, server: DatabaseServer) -> Path | None:
        for volume in await self._records.list():
            if volume.name == server.volume and (found := directory_of(volume, server.member or 0)):
                return await self._volumes.data_of(found.folder_id)
        return None

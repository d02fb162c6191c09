"""A cell that runs databases. Its agent and its exec sessions are real, and its containers not."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from diegod.cellruntime.container_access.flow import RateLimiter
from diegod.cellruntime.container_access.service import RECONNECT_TIMEOUT_S, ContainerService
from diegod.cellruntime.container_access.session import ResumableSession
from diegod.contracts.backend import ContainerSpec, ContainerState, ExecResult
from diegod.database_tools import layout
from diegod.internal.v1.command_pb2 import ReportVolumeBackup
from diegod.internal.v1.database_status_pb2 import ListDatabaseStatusesReply
from diegod.models.backups.volumes import VolumeBackupError
from diegod.models.databases.names import volume_name
from diegod.models.errors import DomainError, Reason
from diegod.node.cell_parts.volumes import VolumesOfBbs
from diegod.rpc.methods.internal import DatabaseStatusApi, VolumeBackupApi
from diegod.rpc.methods.resources import ImageApi
from diegod.rpc.methods.workloads import LogApi
from diegod.v1.container_pb2 import ExecEnd, ExecReply
from diegod.v1.image_pb2 import ResolveImageReply
from diegod.v1.record_pb2 import Cell, Volume
from diegod.v1.volume_pb2 import ListVolumeBackupsReply, VolumeBackup
from tests.sim.databases.servers import BROKEN, MEMBER, SINGLE, Server, Servers
from tests.sim.roles import SimCell
from tests.sim.topology import CellPlan
from tests.sim.world.containers import SimBackend

#: The fraction of builds, checks, restores and trials that fail during the faults.
_FAILING_TASKS = 0.1
_OFFSITE_ID = "0" * 64


class DatabaseCell(SimCell):
    joins_network = False

    def __init__(self, servers: Servers, name: str, directory: Path) -> None:
        super().__init__(servers.ring, CellPlan(name, "z1", 8192, 40))
        self.servers = servers
        self.volumes_directory, self.restore_backup = directory / name, self._restore_backup
        #: The local backups, with the name and the ID of their volume.
        self._backups: list[tuple[str, int, VolumeBackup]] = []

    def describe(self, cell: Cell) -> None:
        cell.machine_id, cell.os, cell.arch = f"{self.name}-{cell.machine_id}", "linux", "amd64"

    def server_count(self) -> int:
        return sum(each in self.servers.by_handle for each in self.host.running())

    def backend(self) -> SimBackend:
        return _Backend(self)

    def extend_agent(self, process, volumes, records) -> None:
        handlers = self.ring.network.listener(f"{self.name}:1801").handlers
        handlers |= _Commands(self).handlers()
        handlers[ImageApi.RESOLVE.name] = _resolve
        handlers[LogApi.READ.name] = _read_logs
        handlers[DatabaseStatusApi.LIST.name] = self._list_statuses
        handlers[VolumeBackupApi.LIST.name] = self._list_backups
        handlers[VolumeBackupApi.BACK_UP.name] = partial(self._back_up, records)
        process.main(self._keep_backing_up(records))

    async def _back_up(self, records: VolumesOfBbs, request, caller):
        await asyncio.sleep(1.0)
        for volume in (x.volume for x in await records.statuses() if x.volume.name == request.name):
            yield self._add_backup(volume)
            return
        raise DomainError(Reason.RESOURCE_NOT_FOUND, "the volume was removed")

    def _add_backup(self, volume: Volume) -> VolumeBackup:
        backup = VolumeBackup(id=f"{len(self._backups) + 1:x}", cell_id=self.name, consistent=True)
        backup.taken_at.FromSeconds(int(self.machine.wall()))
        self._backups.append((volume.name, volume.volume_id, backup))
        return backup

    async def _list_backups(self, request, caller) -> ListVolumeBackupsReply:
        own = (each for _, owner, each in self._backups if owner == request.local_volume_id)
        return ListVolumeBackupsReply(backups=own)

    async def _restore_backup(self, volume, folder, scratch: Path) -> Path:
        await asyncio.sleep(2.0)
        ring, refill = self.ring, folder.refill
        known = {_OFFSITE_ID, *(x.id for name, _, x in self._backups if name == refill.source)}
        if refill.source and (refill.snapshot_id not in known or _task_fails(ring)):
            raise VolumeBackupError(f"cannot restore the backup {refill.snapshot_id}")
        ring.counts["restore of a backup"] += bool(refill.source)
        (files := scratch / "volume").mkdir(parents=True)
        return files

    async def _keep_backing_up(self, records: VolumesOfBbs) -> None:
        """Report one backup of each directory, because `db recover` needs it. It is also local."""
        while True:
            await asyncio.sleep(3.0)
            with suppress(DomainError):
                for volume in [each.volume for each in await records.recent_statuses()]:
                    for each in volume.folders:
                        if each.cell_id == self.name and not each.backup.snapshot_id:
                            report = ReportVolumeBackup(name=volume.name, folder_id=each.folder_id)
                            report.backup.snapshot_id = _OFFSITE_ID
                            report.backup.taken_at.CopyFrom(self._add_backup(volume).taken_at)
                            report.backup.attempted_at.FromSeconds(int(self.machine.wall()))
                            await records.report_backup(report)

    async def _list_statuses(self, request, caller) -> ListDatabaseStatusesReply:
        reply = ListDatabaseStatusesReply()
        for server in filter(None, map(self.servers.by_handle.get, self.host.running())):
            if server.is_primary.done():
                status = reply.by_volume[volume_name("default", server.name)]
                status.report.CopyFrom(self.servers.report(server.name))
        return reply


def _task_fails(ring) -> bool:
    has_faults = ring.loop.time() < ring.faults_end_s
    return has_faults and ring.chance("database tasks").random() < _FAILING_TASKS


async def _resolve(request, caller) -> ResolveImageReply:
    return ResolveImageReply(image=f"{request.image}@sha256:{'0' * 64}")


async def _read_logs(request, caller):
    raise DomainError(Reason.RESOURCE_NOT_FOUND, "simulated containers have no logs")
    yield


class _Backend(SimBackend):
    def __init__(self, cell: DatabaseCell) -> None:
        super().__init__(cell.owner, cell.host)
        self._cell, self._ring = cell, cell.ring

    @property
    def capabilities(self):
        given = super().capabilities
        return replace(given, rootfs=True, limits=True, secrets=given.secrets | {"secret_files"})

    async def rootfs_providers(self) -> Sequence[str]:
        return [*await super().rootfs_providers(), "docker"]

    async def prepare(self, spec: ContainerSpec) -> None:
        await super().prepare(spec)
        container = self._known(spec.handle)
        container.script = replace(container.script, term_status=0, **self._behavior(spec))

    def _behavior(self, spec: ContainerSpec) -> dict[str, object]:
        ring, chance = self._ring, self._ring.chance("database tasks")
        if not spec.handle.startswith("t-"):
            return {"runs_s": 0.05, "status": 1} if BROKEN in spec.env else {}
        fails = _task_fails(ring)
        packages = f"17.6 {int(ring.loop.time()) // 60:016}"  # there are newer ones each minute
        results = {"/diegod/result": packages, layout.RESULT_FILE: f"{ring.right_time_s()}\n"}
        leaves = {path: text.encode() for path, text in results.items()}
        return {"runs_s": chance.uniform(0.3, 3.0), "status": int(fails), "leaves": leaves}

    async def start(self, handle: str):
        """The server starts with its container, also if the agent dies meanwhile."""
        container, host, servers = self._known(handle), self._host, self._cell.servers

        def is_running() -> bool:
            return container.state is ContainerState.RUNNING and not host.is_lost

        async def serve(server: Server) -> None:
            if await self._ring.until(is_running, 2.0, 0.05):
                await server.serve()

        earlier = servers.by_handle.get(handle)  # a rebooted machine can start an instance again
        if [*container.spec.argv] in (SINGLE, MEMBER) and not (earlier and earlier.is_running()):
            name = self._ring.history.instances[handle.removeprefix("l-")][0]
            server = servers.by_handle[handle] = Server(servers, name, container.spec, is_running)
            if BROKEN not in container.spec.env:
                self._cell.os.spawn(serve(server))
        return await super().start(handle)

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        result = await super().exec(handle, argv, env, timeout_s)
        server = self._cell.servers.by_handle.get(handle)
        return ExecResult(int(not await server.passes(argv[-1])), b"") if server else result


class _Commands(ContainerService):
    def __init__(self, cell: DatabaseCell) -> None:
        super().__init__(cell.name, cell.agent)
        self._cell = cell

    def _start_session(self, begin, caller) -> ResumableSession:
        server = self._cell.servers.by_handle[self._container(begin).handle]
        return _Session(self._cell, server, [*begin.command])


class _Session(ResumableSession):
    """As on a real cell, its command continues after the caller or the agent is lost."""

    def __init__(self, cell: DatabaseCell, server: Server, command: list[str]) -> None:
        self._cell, self._server, self._command, self._given = cell, server, command, b""
        super().__init__(RateLimiter(), RECONNECT_TIMEOUT_S)

    async def _serve(self) -> ExecEnd:
        await self._feed(self, stops_at_end=True)
        running = self._cell.os.spawn(self._server.run(self._command, self._given.decode()))
        status, output = await asyncio.shield(running)
        if output:
            await self._side.tell(ExecReply(output=output.encode()))
        return ExecEnd(exit_status=status)

    async def _control(self, request) -> None:
        """Do nothing, because no caller sends a signal."""

    async def write(self, data: bytes) -> None:
        self._given += data

    async def end_input(self) -> None:
        """Do nothing, because `_serve` starts the command after its input."""

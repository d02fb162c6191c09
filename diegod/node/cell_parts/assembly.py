"""Creates the parts of a cell and connects them. `roles/cell.py` runs them."""

import asyncio
import os
import sys
from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from diegod.cellruntime.agent import Agent
from diegod.cellruntime.bbs_link.ping import CellPingService
from diegod.cellruntime.builds.service import CellBuilds
from diegod.cellruntime.container_access.service import ContainerService
from diegod.cellruntime.container_access.usage import UsageService
from diegod.cellruntime.containers.api_socket import ApiSocket
from diegod.cellruntime.containers.host_access import HostGuard
from diegod.cellruntime.containers.host_paths import HostPaths
from diegod.cellruntime.containers.socket_table import KernelSockets
from diegod.cellruntime.disk.directories import FileDirectories
from diegod.cellruntime.disk.disk_gc import DiskCleaner
from diegod.cellruntime.disk.image_space import ImageSpace
from diegod.cellruntime.disk.layout import CellLayout
from diegod.cellruntime.disk.service import CellDiskService
from diegod.cellruntime.history import CellHistory
from diegod.cellruntime.images.image_copies import ImageCopies
from diegod.cellruntime.images.imported import ImportService
from diegod.cellruntime.images.peers import PeerCells
from diegod.cellruntime.images.service import ImageService
from diegod.cellruntime.images.store import ImageStore
from diegod.cellruntime.images.tools import free_bytes
from diegod.cellruntime.layers.store import LayerStore
from diegod.cellruntime.logs.forwarding import ContainerLogForwarder
from diegod.cellruntime.logs.service import LogService
from diegod.cellruntime.parts import AgentHost, CellParts
from diegod.cellruntime.process_backend.processes import boot_id
from diegod.cellruntime.records.store import FileRecords
from diegod.cellruntime.volumes.container_data import ContainerData
from diegod.cellruntime.volumes.copies import VolumeCopies
from diegod.cellruntime.volumes.database_watch import DatabaseWatch
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.replication.service import VolumeReplicaService
from diegod.cellruntime.volumes.saved_files import SavedFiles
from diegod.cellruntime.volumes.unsaved_data import UnsavedData
from diegod.config.schema import Settings
from diegod.contracts.backend import BackendError, ContainerBackend
from diegod.models.cluster.disk_reserves import build_reserve_bytes
from diegod.node.cell_parts.actions import make_actions, make_uploads
from diegod.node.cell_parts.description import (
    cell_data_directory,
    described_cell,
    make_backends,
    owner_of,
)
from diegod.node.cell_parts.images import logins_of, make_images
from diegod.node.cell_parts.imported_images import KeptByBbs, open_kept_images
from diegod.node.cell_parts.own_paths import own_paths
from diegod.node.cell_parts.replication import make_replication
from diegod.node.cell_parts.services import make_services
from diegod.node.cell_parts.volume_backups import make_volume_backups
from diegod.node.cell_parts.volume_drivers import make_volume_drivers
from diegod.node.cell_parts.volumes import VolumesOfBbs
from diegod.node.metrics.cell_metrics import CellFigures
from diegod.node.plugins import load_all_plugins
from diegod.node.roles import host_faults
from diegod.node.roles.mesh import make_mesh
from diegod.process import identity
from diegod.process.disk_probe import DiskProbe
from diegod.process.disk_reserve import reserve_for_start
from diegod.process.endpoints import endpoints_file, known_endpoints
from diegod.process.live_value import LiveValue
from diegod.process.ports import listening_ports_in
from diegod.process.statuses import PERMANENT_FAILURE, StartError
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods import served_by
from diegod.rpc.node_alarms import NodeAlarms
from diegod.rpc.revocation import CallerRules
from diegod.rpc.ring import RingClient
from diegod.rpc.server import Server
from diegod.rpc.traffic import TrafficReports
from diegod.v1.disk_pb2 import DiskPart
from diegod.world import Clock, Ids

_MIB = 1024 * 1024
_DAY_S = 24 * 3600.0
_ALL_PORTS = range(1, 65_536)
#: These directories give access to all others.
_KERNEL_DIRECTORIES = ("/proc", "/sys", "/dev")
_CONTAINER_PROGRAMS = ("skopeo", "umoci", "dnsmasq", "ip")

T = TypeVar("T")


class AssembledCell:
    """A cell's parts, created in dependency order and not yet running."""

    def __init__(
        self, live: LiveValue[Settings], clock: Clock, ids: Ids, who: identity.RoleIdentity
    ) -> None:
        self.settings = settings = live.current
        self.clock, self.ids, self.who = clock, ids, who
        self.cell_id, self.data = settings.node.id, cell_data_directory(settings)
        self.owner = owner_of(settings, ids)
        try:
            backends = make_backends(settings, self.owner)
        except BackendError as error:  # their settings are invalid
            raise StartError(f"{error}. Run diegod doctor", PERMANENT_FAILURE) from None
        self.dialer = who.dialer()
        endpoints = known_endpoints(settings.cluster.endpoints, self.data)
        self.client = ClusterClient(self.dialer, endpoints, clock, ids)
        self.bbs = RingClient(self.client)
        self._add_images(live)
        self._add_volumes()
        self._add_logs(live)
        self._add_agent(backends)
        self._add_server()
        self._add_alarms()

    def _add_images(self, live: LiveValue[Settings]) -> None:
        data, clock = self.data, self.clock
        self._imported = open_kept_images(data)
        records = KeptByBbs(self.client, self.bbs, self._incarnation)
        self._image_copies = copies = ImageCopies(
            self.cell_id, self._imported, records, self.dialer, clock, _in_thread, self._image_store
        )
        peers = PeerCells(self.cell_id, records.list, self.dialer, _in_thread)
        self._images: ImageStore = make_images(
            self.settings, data, clock, _in_thread, logins_of(self.bbs), copies, peers, live
        )
        self._layers = LayerStore(data / "layers", copies, clock, _in_thread, boot_id())
        reserve_bytes = build_reserve_bytes(self.settings.cell.min_free_disk_mb)
        self._builds = CellBuilds(
            data / "builds", self._images, self._imported, clock, _in_thread, reserve_bytes
        )

    def _add_volumes(self) -> None:
        self._volume_records = records = VolumesOfBbs(self.client, self.bbs, self._incarnation)
        drivers = make_volume_drivers(self.settings.cell.volumes.drivers, self.data)
        self._volumes = CellVolumes(
            self.data / "volumes", records, self.ids, _in_thread, drivers, self.cell_id
        )

    def _add_logs(self, live: LiveValue[Settings]) -> None:
        settings, data = self.settings, self.data
        kept_bytes = settings.cell.kept_output_mb * _MIB
        keep_s = settings.cell.kept_output_days * _DAY_S
        self._directories = FileDirectories(
            data, _in_thread, keep_s=keep_s, total_bytes_max=kept_bytes
        )
        self._forwarder = ContainerLogForwarder(
            self.cell_id, self._directories, data / "forwarded_logs.json", self.clock
        )
        target = live.select(lambda each: each.telemetry.container_logs_to)
        target.on_change(self._forwarder.set_target)
        self._forwarder.set_target(target.current)

    def _add_agent(self, backends: Mapping[str, ContainerBackend]) -> None:
        settings, data, clock = self.settings, self.data, self.clock
        self._actions = make_actions(settings, data, clock, _in_thread, self.bbs)
        self.mesh = make_mesh(settings, self.bbs, data)
        self.services = make_services(settings, self.owner, data, self.bbs, self.mesh, clock)
        self._traffic = TrafficReports(self.bbs, self.services.requests, from_outside=False)
        self._described, protected = described_cell(settings), own_paths(settings, backends)
        ports = range(settings.cell.host_ports.first, settings.cell.host_ports.last + 1)
        host = AgentHost(
            owner=self.owner,
            clock=clock,
            ids=self.ids,
            directories=self._directories,
            records=FileRecords(data / "records", _in_thread),
            checks={name: record.factory for name, record in load_all_plugins().checks.items()},
            host_ports=ports,
            busy_ports=partial(listening_ports_in, ports),
            boot_id=boot_id(),
        )
        guarded = [*protected, *map(Path, _KERNEL_DIRECTORIES)]
        self._api_socket = ApiSocket(data / "api", self._member_addresses)
        self._saved_files = SavedFiles(
            self.data / "saved_files",
            self._volumes,
            self._volume_records.next_mounts,
            self._images.held_by,
        )
        parts = CellParts(
            api_socket=self._api_socket,
            images=self._images,
            layers=self._layers,
            builds=self._builds,
            volumes=self._volumes,
            saved_files=self._saved_files,
            actions=self._actions,
            services=self.services,
            sockets=KernelSockets(self.services.is_container) if sys.platform == "linux" else None,
            host_paths=HostPaths(self._described, protected),
            host_guard=HostGuard(guarded, partial(listening_ports_in, _ALL_PORTS)),
            log_observers=(self._directories.catalog.add, self._forwarder.add),
        )
        self.agent: Agent = Agent(self._described, self.bbs, backends, host, parts)

    def _member_addresses(self) -> list[str]:
        known = dict.fromkeys([self.client.leader_address, *self.client.addresses])
        return [self.who.local.get(each, each) for each in known]

    def _add_server(self) -> None:
        settings, cell_id, agent, clock = self.settings, self.cell_id, self.agent, self.clock
        volumes, records, images = self._volumes, self._volume_records, self._images
        self.caller_rules = CallerRules()
        self.server = Server(
            self.who.server(),
            settings.cluster.name,
            clock,
            by_members_only=lambda: agent.has_users,
            caller_rules=self.caller_rules,
            identity=self.who.source,
        )
        self.sessions = ContainerService(cell_id, agent, until_started=agent.until_started)
        users = agent.directory_users.by_directory
        self._volume_copies = VolumeCopies(
            cell_id, volumes, records, self.dialer, users, _in_thread
        )
        self._backups, self._refills = make_volume_backups(
            settings, self.data, agent, volumes, records, images.free_caches, clock
        )
        images.last_resort = self._backups.local.space.free_space_if_enough
        self._replication = make_replication(
            settings, self.data, agent, volumes, records, self.dialer, clock, self.ids
        )
        self._databases = DatabaseWatch(
            agent.directory_users, volumes, records, clock, records.submit
        )
        self._history = CellHistory(
            self.data,
            agent,
            clock,
            self.bbs.list_history_events,
            lambda: self.services.with_domains(self._traffic.counts),
        )
        services = (
            self._history,
            self.sessions,
            UsageService(cell_id, agent, clock),
            LogService(cell_id, agent, self._directories, _in_thread),
            ImageService(cell_id, images),
            ImportService(
                cell_id, self._imported, images.free_space, _in_thread, images.shared_blob
            ),
            self._disk_service(),
            self._volume_copies,
            CellPingService(self._described, clock, self.services.reached_cells),
            self._backups,
            VolumeReplicaService(self._replication),
            self._databases,
        )
        handlers = {name: call for each in services for name, call in each.handlers().items()}
        self.server.add(served_by("cell"), handlers)

    def _add_alarms(self) -> None:
        data, stores = (
            self.data,
            (self._builds, self._images, self._layers, self._actions, self._directories),
        )
        probe = DiskProbe(endpoints_file(data), self._check_disk)
        self.agent.release_lease_while(probe.is_lost)
        self._cleaner = cleaner = DiskCleaner(
            partial(free_bytes, data),
            self.settings.cell.min_free_disk_mb,
            [
                *(each.free_space for each in (*stores, self._backups)),
                partial(self._volumes.deleted.free_space, partial(free_bytes, data)),
            ],
            self.agent.row.report_disk_problem,
            probe.problem,
        )
        self.alarms = alarms = NodeAlarms(self.bbs)
        if mesh := self.mesh:
            alarms.add_source(lambda: mesh.alarms(probes_tunnels=self.services.probes_tunnels))
        alarms.add_source(
            lambda: (
                [*probe.alarms()]
                or host_faults.disk_alarms(data, cleaner.problem, cleaner.is_short)
            )
        )
        if sys.platform == "linux" and os.geteuid() == 0:  # only root can configure the network
            alarms.add_source(self.services.alarms)
        alarms.add_source(_program_watch(self.settings).alarms)
        self._unsaved = UnsavedData(self.agent.directory_users, self._images.held_by)
        for source in (self._replication, self._volumes, self._image_copies, self._unsaved):
            alarms.add_source(source.alarms)
        self._container_data = ContainerData(
            self.agent.directory_users, self._images.held_by, self.clock
        )
        for other in (self._databases, self._saved_files, self._container_data):
            alarms.add_source(other.alarms)

    def _disk_service(self) -> CellDiskService:
        node_data, backends = Path(self.settings.node.data_dir), self.settings.cell.backends
        return CellDiskService(
            CellLayout(self.cell_id, self.data, node_data, backends),
            ImageSpace(self._images, self._layers, self._imported, self._image_copies, _in_thread),
            self._volume_records,
            self._volumes.unused_directories,
            {
                DiskPart.BUILD_CACHES: (self._builds.free_space, self._actions.free_space),
                DiskPart.LOGS: (self._directories.free_space,),
            },
            _in_thread,
        )

    def _check_disk(self) -> str:
        reserve_for_start(self.data, self.settings.cell.min_free_disk_mb)
        return host_faults.write_error(self.data)

    def figures(self) -> CellFigures:
        return CellFigures(
            self.data,
            self.agent,
            self._images,
            self._directories,
            _in_thread,
            lambda: self._traffic.counts,
            self._replication.measurements,
        )

    def upkeep(self) -> list[Callable[[], Coroutine[Any, Any, None]]]:
        """Return the loops that run while the cell is registered."""
        uploads = make_uploads(self.settings, self.data, self.agent, self.bbs)
        return [
            *(self._image_copies.keep, self._volume_copies.keep, uploads.keep),
            partial(self._directories.catalog.keep_writing, _in_thread),
            *(self._forwarder.keep_forwarding, self._api_socket.keep_serving),
            *(self._cleaner.keep_watching, self._traffic.keep, self._builds.keep_cleaning),
            *(self._backups.keep, self._refills.keep, self._unsaved.keep_checking),
            self._container_data.keep_checking,
            *(self._databases.keep_reading, self._history.keep_recording, self._backups.keep_space),
        ]

    async def close(self) -> None:
        await self.sessions.close()
        await asyncio.gather(self.server.stop(0.5), self.bbs.close())
        await self.dialer.close()
        await self._history.close()

    # The agent and the images need parts that call them later.

    def _incarnation(self) -> int:
        return self.agent.status().incarnation

    def _image_store(self) -> ImageStore:
        return self._images


def _program_watch(settings: Settings) -> host_faults.ProgramWatch:
    backends = (load_all_plugins().backends[name] for name in settings.cell.backends)
    of_backends = [
        program
        for backend in backends
        for program in backend.configured(settings.backends).programs
    ]
    return host_faults.ProgramWatch(_CONTAINER_PROGRAMS if of_backends else (), of_backends)


async def _in_thread(function: Callable[[], T]) -> T:
    return await asyncio.to_thread(function)

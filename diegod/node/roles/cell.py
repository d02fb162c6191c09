"""The cell role, assembled from its settings, its backend and the checks that are installed."""

import asyncio
import os
import platform
import sys
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any, TypeVar

import structlog

from diegod.cellruntime.agent import Agent
from diegod.cellruntime.bbs_link.ping import CellPingService
from diegod.cellruntime.bbs_link.registration import ClonedCellError
from diegod.cellruntime.builds.service import CellBuilds
from diegod.cellruntime.container_access.service import ContainerService
from diegod.cellruntime.container_access.usage import UsageService
from diegod.cellruntime.containers.host_access import HostGuard
from diegod.cellruntime.containers.host_paths import HostPaths
from diegod.cellruntime.containers.socket_table import KernelSockets
from diegod.cellruntime.disk.capacity import usable_disk_mb
from diegod.cellruntime.disk.directories import FileDirectories
from diegod.cellruntime.disk.disk_gc import DiskCleaner
from diegod.cellruntime.images.image_copies import ImageCopies
from diegod.cellruntime.images.imported import ImportService
from diegod.cellruntime.images.peers import PeerCells
from diegod.cellruntime.images.service import ImageService
from diegod.cellruntime.images.store import ImageStore
from diegod.cellruntime.images.tools import free_bytes
from diegod.cellruntime.layers.store import LayerStore
from diegod.cellruntime.logs.service import LogService
from diegod.cellruntime.network.host_view import machine_id
from diegod.cellruntime.process_backend.processes import boot_id
from diegod.cellruntime.records.store import FileRecords
from diegod.cellruntime.services.service import CellServices
from diegod.cellruntime.volumes.copies import VolumeCopies
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.replication.service import VolumeReplicaService
from diegod.config.schema import Settings
from diegod.contracts.backend import BackendError, ContainerBackend, Owner
from diegod.models.network.host_port import join_host_port
from diegod.node.cell_parts.actions import make_actions, make_uploads
from diegod.node.cell_parts.clone import keep_reporting_clone
from diegod.node.cell_parts.images import logins_of, make_images
from diegod.node.cell_parts.imported_images import KeptByBbs, open_kept_images
from diegod.node.cell_parts.offsite_volumes import make_offsite_volumes
from diegod.node.cell_parts.own_paths import own_paths
from diegod.node.cell_parts.replication import make_replication
from diegod.node.cell_parts.services import make_services, remove_services
from diegod.node.cell_parts.volume_drivers import make_volume_drivers
from diegod.node.cell_parts.volumes import VolumesOfBbs
from diegod.node.metrics.cell_metrics import CellFigures
from diegod.node.metrics.health import Ready, of_cell
from diegod.node.plugins import backend_settings, load_all_plugins
from diegod.node.roles import host_faults
from diegod.node.roles.mesh import make_mesh
from diegod.node.roles.mesh import remove as remove_mesh
from diegod.node.roles.router import router_beside
from diegod.process import folder, identity, notify
from diegod.process.endpoints import known_endpoints
from diegod.process.host_memory import host_memory_mb
from diegod.process.host_shutdown import is_shutting_down
from diegod.process.live_value import LiveValue
from diegod.process.ports import listened_to, unusable
from diegod.process.renewal import keep_in_touch, kept_in_touch
from diegod.process.statuses import FAILED, HOST_FAULT, NOT_CURABLE, StartError
from diegod.router.service import Router
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods import served_by
from diegod.rpc.node_alarms import NodeAlarms
from diegod.rpc.revocation import CallerRules
from diegod.rpc.ring import RingClient
from diegod.rpc.server import PortInUse, Server
from diegod.rpc.traffic import TrafficReports
from diegod.security.identity import Role
from diegod.telemetry.health import Health
from diegod.v1.record_pb2 import Cell, HostFolder, Resources
from diegod.world import Clock, Ids
from diegod.world.atomic_files import write_atomically

_log = structlog.get_logger("cell")

_MIB = 1024 * 1024
#: What `auto` leaves to the host.
#: The names that images have for them.
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
_HOST_SHARE = 0.1
_ALL_PORTS = range(1, 65_536)
#: Through these every other directory can be reached.
_KERNEL_DIRECTORIES = ("/proc", "/sys", "/dev")
_CONTAINER_PROGRAMS = ("skopeo", "umoci", "dnsmasq", "ip")
_OWNER_FILE = "owner-id"
_STORE = "store"  # of a BBS member, as `raftbbs` calls it, which a cell does not load

T = TypeVar("T")


def data_folder(settings: Settings) -> Path:
    """Beside a BBS member of the same settings the cell has a folder of its own below `data_dir`:
    each of them locks its own. A cell that has lived in `data_dir` itself stays there. Where the
    settings name no roles, the member shows by its store, which is made before it ever runs."""
    data = Path(settings.node.data_dir)
    has_member = "bbs" in settings.roles or (not settings.roles and (data / _STORE).exists())
    return data / "cell" if has_member and not (data / _OWNER_FILE).exists() else data


async def run(live: LiveValue[Settings], clock: Clock, ids: Ids, ready: Ready) -> None:
    settings = live.current
    who = identity.load(settings, Role.CELL, clock)
    connecting = host_faults.connect(settings, who, data_folder(settings), clock, ids)
    try:
        await _hold_and_serve(live, clock, ids, ready, who)
    except ClonedCellError:
        async with connecting as bbs:
            await keep_reporting_clone(settings, bbs)
    except StartError as error:
        if error.status in (FAILED, HOST_FAULT) and not isinstance(error, folder.FolderInUse):
            async with connecting as bbs:
                await host_faults.report_failed_start(bbs, error.message, data_folder(settings))
        raise


async def _hold_and_serve(
    live: LiveValue[Settings], clock: Clock, ids: Ids, ready: Ready, who: identity.RoleIdentity
) -> None:
    held = folder.hold(data_folder(live.current))
    try:
        await _serve(live, clock, ids, ready, who)
    except (BackendError, OSError) as error:
        raise StartError(f"{error}. Run diegod doctor", HOST_FAULT) from None
    finally:
        held.release()


async def _serve(
    live: LiveValue[Settings],
    clock: Clock,
    ids: Ids,
    ready: Ready,
    who: identity.RoleIdentity,
) -> None:
    settings = live.current
    data = data_folder(settings)
    owner = owner_of(settings, ids)
    try:
        backends = make_backends(settings, owner)
    except BackendError as error:  # their settings are invalid
        raise StartError(f"{error}. Run diegod doctor", NOT_CURABLE) from None
    kept_bytes = settings.cell.kept_output_mb * _MIB
    directories = FileDirectories(data, _in_thread, total_bytes_max=kept_bytes)
    dialer = who.dialer()
    endpoints = known_endpoints(settings.cluster.endpoints, data)
    client = ClusterClient(dialer, endpoints, clock, ids)
    bbs = RingClient(client)
    alarms = NodeAlarms(bbs)
    host_ports = range(settings.cell.host_ports.first, settings.cell.host_ports.last + 1)
    cell_id, kept = settings.node.id, open_kept_images(data)
    kept_by_bbs = KeptByBbs(client, bbs, lambda: agent.status().incarnation)
    volumes_of_bbs = VolumesOfBbs(client, bbs, lambda: agent.status().incarnation)
    copies = ImageCopies(cell_id, kept, kept_by_bbs, dialer, clock, _in_thread, lambda: images)
    peers = PeerCells(cell_id, kept_by_bbs.list, dialer, _in_thread)
    images: ImageStore = make_images(
        settings, data, clock, _in_thread, logins_of(bbs), copies, peers, live
    )
    layers = LayerStore(data / "layers", copies, clock, _in_thread, boot_id())
    builds = CellBuilds(data / "builds", images, kept, clock, _in_thread)
    drivers = make_volume_drivers(settings.cell.volumes.drivers, data)
    volumes = CellVolumes(data / "volumes", volumes_of_bbs, ids, _in_thread, drivers, cell_id)
    volume_copies = VolumeCopies(
        cell_id,
        volumes,
        volumes_of_bbs,
        dialer,
        lambda: agent.directory_users.by_directory(),
        _in_thread,
    )
    actions = make_actions(settings, data, clock, _in_thread, bbs)
    mesh = make_mesh(settings, bbs)
    services_here = make_services(settings, owner, data, bbs, mesh, clock)
    traffic = TrafficReports(bbs, services_here.requests, from_outside=False)
    described, protected = _described(settings), own_paths(settings)
    agent = Agent(
        described,
        owner,
        bbs,
        backends,
        {name: record.factory for name, record in load_all_plugins().checks.items()},
        FileRecords(data / "records", _in_thread),
        clock,
        ids,
        directories,
        host_ports,
        lambda: listened_to(host_ports),
        boot_id(),
        images,
        volumes,
        actions,
        services_here,
        HostGuard([*protected, *map(Path, _KERNEL_DIRECTORIES)], lambda: listened_to(_ALL_PORTS)),
        layers=layers,
        builds=builds,
        host_paths=HostPaths(described, protected),
        sockets=KernelSockets(services_here.is_container) if sys.platform == "linux" else None,
    )
    caller_rules = CallerRules()
    server = Server(
        who.server(),
        settings.cluster.name,
        clock,
        by_members_only=lambda: agent.has_users,
        caller_rules=caller_rules,
        identity=who.source,
    )
    inside = ContainerService(cell_id, agent)
    backups, refills = make_offsite_volumes(settings, data, agent, volumes, volumes_of_bbs, clock)
    replication = make_replication(
        settings, data, agent, volumes, volumes_of_bbs, dialer, clock, ids
    )
    services = (
        inside,
        UsageService(cell_id, agent, clock),
        LogService(cell_id, agent, directories, _in_thread),
        ImageService(cell_id, images),
        ImportService(cell_id, kept, images.free_space, _in_thread, images.shared_blob),
        volume_copies,
        CellPingService(described, clock),
        backups,
        VolumeReplicaService(replication),
    )
    server.add(served_by("cell"), {k: v for each in services for k, v in each.handlers().items()})
    try:
        try:
            await server.start(settings.node.bind, settings.cell.port)
        except PortInUse:
            raise unusable(settings.node.bind, settings.cell.port) from None
        notify.tell_serving()
        figures = CellFigures(
            data,
            agent,
            images,
            directories,
            _in_thread,
            lambda: traffic.counts,
            replication.measurements,
        )
        router: Router | None = None

        def health() -> Health:
            https = router.status().certificates if router is not None else ()
            return of_cell(agent.status(), who.source, figures.measure, https)

        announcing = asyncio.create_task(
            _announce(agent, services_here, settings, lambda: ready(health))
        )
        room = DiskCleaner(
            lambda: free_bytes(data),
            settings.cell.min_free_disk_mb,
            [each.free_space for each in (builds, images, layers, actions, directories)],
            agent.row.report_disk_problem,
            lambda: asyncio.to_thread(host_faults.write_error, data),
        )
        alarms.add_source(lambda: host_faults.disk_alarms(data, room.problem, room.is_short))
        if sys.platform == "linux" and os.geteuid() == 0:  # others cannot configure the network
            alarms.add_source(services_here.alarms)
        alarms.add_source(_program_watch(settings).alarms)
        for source in (replication, volumes, copies):
            alarms.add_source(source.alarms)
        uploads = make_uploads(settings, data, agent, bbs)
        kept_on = (copies.keep, volume_copies.keep, uploads.keep, room.keep_watching, traffic.keep)
        keeping = asyncio.create_task(
            _keep_services(agent, (*kept_on, builds.keep_cleaning, backups.keep, refills.keep))
        )
        reporting = asyncio.create_task(_keep_services(agent, [alarms.keep_reporting]))
        encrypting = asyncio.create_task(_keep_services(agent, [mesh.keep])) if mesh else None
        in_touch = keep_in_touch(who.source, client, clock, ids, data, caller_rules)
        try:
            async with (
                kept_in_touch(in_touch),
                router_beside(settings, bbs, clock, ids, mesh, alarms) as router,
            ):
                await run_until_cancelled(agent, is_shutting_down)
        finally:
            if encrypting is not None:
                encrypting.cancel()
            announcing.cancel()
            keeping.cancel()
            reporting.cancel()
    except ClonedCellError:
        await agent.remove_all()
        await asyncio.to_thread(remove_services, settings, owner)
        if mesh is not None:  # it has the original's key
            await asyncio.to_thread(remove_mesh, settings)
        raise
    finally:
        await inside.close()
        await asyncio.gather(server.stop(0.5), bbs.close())
        await dialer.close()


def _program_watch(settings: Settings) -> host_faults.ProgramWatch:
    backends = (load_all_plugins().backends[name] for name in settings.cell.backends)
    of_backends = [
        program
        for backend in backends
        for program in backend.configured(settings.backends).programs
    ]
    return host_faults.ProgramWatch(_CONTAINER_PROGRAMS if of_backends else (), of_backends)


async def run_until_cancelled(agent: Agent, is_last: Callable[[], Awaitable[bool]]) -> None:
    """Containers outlive an agent that is told to end. Only with the host they end, and before it.

    `is_last`: whether the host is being shut down.
    """
    running = asyncio.create_task(agent.run())
    try:
        await asyncio.shield(running)
    except asyncio.CancelledError:
        if not running.done() and await is_last():
            _log.info("host.shuts_down")
            await agent.stop_for_shutdown()
        running.cancel()
        await asyncio.wait([running])
        raise


async def _keep_services(
    agent: Agent, services: Sequence[Callable[[], Coroutine[Any, Any, None]]]
) -> None:
    """What it tells the BBS of copies is said under its registration."""
    await agent.registered()
    await asyncio.gather(*(keep() for keep in services))


async def _announce(
    agent: Agent, services: CellServices, settings: Settings, ready: Callable[[], None]
) -> None:
    """Ready is a cell that takes work: its trial container has passed by then."""
    await agent.ready()
    await services.joined()
    ready()
    _log.info("cell.started", port=settings.cell.port, backends=settings.cell.backends)


def owner_of(settings: Settings, ids: Ids) -> Owner:
    """Whose containers these are: an id of this data folder, made once.

    Two cells of one host differ in it even where they bear the same name in clusters of the same
    name, so neither ever touches the other's containers.
    """
    path = data_folder(settings) / _OWNER_FILE
    if not path.exists():
        # With another id, the cell would not recognize its own containers.
        write_atomically(path, ids.new_id(), sync=True)
    return Owner(path.read_text().strip(), settings.node.id)


def make_backends(settings: Settings, owner: Owner) -> dict[str, ContainerBackend]:
    """All that the settings name, in their order. Whether they work is seen when they open."""
    return {name: _make_backend(name, settings, owner) for name in settings.cell.backends}


def _make_backend(name: str, settings: Settings, owner: Owner) -> ContainerBackend:
    plugins = load_all_plugins()
    record = plugins.backends.get(name)
    if record is None:
        raise StartError(plugins.why_not("backend", name) + ".", NOT_CURABLE)
    return record.factory(owner, data_folder(settings) / name, backend_settings(name, settings))


def _described(settings: Settings) -> Cell:
    """What its backends offer is added when they are open."""
    cell = settings.cell
    host = settings.node.advertise or settings.node.bind
    data = data_folder(settings)
    return Cell(
        cell_id=settings.node.id,
        zone=settings.node.zone,
        address=join_host_port(host, cell.port),
        capacity=Resources(
            memory_mb=cell.memory_mb or _of_host(host_memory_mb()),
            disk_mb=cell.disk_mb or _of_host(usable_disk_mb(data)),
            containers=cell.max_containers,
            cpu_percent=cell.cpu_percent,
            pids=cell.max_pids,
        ),
        placement_tags=cell.placement_tags,
        optional_placement_tags=cell.optional_placement_tags,
        backend=", ".join(cell.backends),
        os=platform.system().lower(),
        os_version=platform.release(),
        arch=_ARCHITECTURES.get(machine := platform.machine().lower(), machine),
        host_folders=[
            HostFolder(name=name, **asdict(folder)) for name, folder in cell.volumes.host.items()
        ],
        rootfs_paths=[
            HostFolder(name=name, **asdict(folder)) for name, folder in cell.rootfs_paths.items()
        ],
        exec_domains=cell.exec_domains,
        machine_id=machine_id(boot_id()),
    )


def _of_host(amount: int) -> int:
    return int(amount * (1 - _HOST_SHARE))


async def _in_thread(function: Callable[[], T]) -> T:
    return await asyncio.to_thread(function)

"""Derives a cell's directory, identity, backends and capacity from its settings and its host."""

import platform
from dataclasses import asdict, replace
from pathlib import Path

from diegod.cellruntime.disk.capacity import usable_disk_mb
from diegod.cellruntime.network.host_view import machine_id
from diegod.cellruntime.process_backend.processes import boot_id
from diegod.config.schema import Settings
from diegod.contracts.backend import ContainerBackend, HostFacts, Owner
from diegod.models.network.host_port import join_host_port
from diegod.node.plugins import backend_settings, load_all_plugins
from diegod.process.host_memory import host_memory_mb
from diegod.process.statuses import PERMANENT_FAILURE, StartError
from diegod.v1.record_pb2 import Cell, HostFolder, Resources
from diegod.world import Ids
from diegod.world.atomic_files import write_atomically

#: Maps machine architectures to the names that images use.
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
#: The share of memory and disk that `auto` leaves to the host.
_HOST_SHARE = 0.1
#: The memory that `auto` leaves to diegod and the operating system, up to a third of the host's.
_HOST_MEMORY_MB = 320
#: Cells that release 0.4 or earlier created lack this file. They leave only `_HOST_SHARE`, because
#: their workloads must still fit after an upgrade.
_HOST_MEMORY_FILE = "reserves-host-memory"
_OWNER_FILE = "owner-id"
_STORE = "store"  # a BBS member's store; duplicated because a cell does not import `raftbbs`


def cell_data_directory(settings: Settings) -> Path:
    """Return the cell's data directory.

    If a BBS member uses the same settings, the cell gets a subdirectory of `data_dir`, because each
    role locks its own directory. A cell that already uses `data_dir` itself stays there. If the
    settings list no roles, a member is detected by its store, which is created before its first
    start.
    """
    data = Path(settings.node.data_dir)
    has_member = "bbs" in settings.roles or (not settings.roles and (data / _STORE).exists())
    return data / "cell" if has_member and not (data / _OWNER_FILE).exists() else data


def owner_of(settings: Settings, ids: Ids) -> Owner:
    """Return the owner of the cell's containers, with an id generated once per data directory.

    Two cells on one host get different ids even if their names and cluster names are equal, so
    neither touches the other's containers.
    """
    path = cell_data_directory(settings) / _OWNER_FILE
    if not path.exists():
        write_atomically(path.with_name(_HOST_MEMORY_FILE), "")
        # With another id, the cell would not recognize its own containers.
        write_atomically(path, ids.new_id(), sync=True)
    return Owner(path.read_text().strip(), settings.node.id)


def make_backends(settings: Settings, owner: Owner) -> dict[str, ContainerBackend]:
    """Create the configured backends in order. They are tested only when they are opened."""
    return {name: _make_backend(name, settings, owner) for name in settings.cell.backends}


def _make_backend(name: str, settings: Settings, owner: Owner) -> ContainerBackend:
    plugins = load_all_plugins()
    record = plugins.backends.get(name)
    if record is None:
        raise StartError(plugins.why_not("backend", name), PERMANENT_FAILURE)
    node = settings.node
    facts = HostFacts(
        name, Path(node.run_dir), node.advertise or node.bind, settings.cell.container_subnet or ""
    )
    state_dir = cell_data_directory(settings) / name
    return record.factory(replace(owner, host=facts), state_dir, backend_settings(name, settings))


def described_cell(settings: Settings) -> Cell:
    """Return the cell's description. The backends' features are added after they are opened."""
    cell = settings.cell
    host = settings.node.advertise or settings.node.bind
    data = cell_data_directory(settings)
    return Cell(
        cell_id=settings.node.id,
        zone=settings.node.zone,
        address=join_host_port(host, cell.port),
        capacity=Resources(
            memory_mb=cell.memory_mb or offered_memory_mb(data, host_memory_mb()),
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


def offered_memory_mb(data: Path, host_mb: int) -> int:
    reserved_mb = min(_HOST_MEMORY_MB, host_mb // 3) if (data / _HOST_MEMORY_FILE).exists() else 0
    return min(_of_host(host_mb), host_mb - reserved_mb)


def _of_host(amount: int) -> int:
    return int(amount * (1 - _HOST_SHARE))

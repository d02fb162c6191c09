"""The objects that an agent is assembled from."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from diegod.cellruntime.actions.container_setup import ContainerActions
from diegod.cellruntime.containers.api_socket import ApiSocket
from diegod.cellruntime.containers.host_access import HostGuard
from diegod.cellruntime.interfaces import (
    Builds,
    ContainerRecords,
    ContainerSockets,
    Directories,
    GrantedPaths,
    Images,
)
from diegod.cellruntime.layers.store import LayerStore
from diegod.cellruntime.services.service import CellServices
from diegod.cellruntime.volumes.manager import CellVolumes
from diegod.cellruntime.volumes.saved_files import SavedFiles
from diegod.contracts.backend import (
    Owner,
)
from diegod.plugins.types import CheckFactory
from diegod.v1.stream_pb2 import RetainedLog
from diegod.world import Clock, Ids


@dataclass(frozen=True, kw_only=True)
class AgentHost:
    """The dependencies that every cell has, on a real machine or in a simulation."""

    owner: Owner
    clock: Clock
    ids: Ids
    directories: Directories
    records: ContainerRecords
    checks: Mapping[str, CheckFactory]
    host_ports: range
    #: Returns the ports in `host_ports` on which host processes listen.
    busy_ports: Callable[[], frozenset[int]] | None = None
    boot_id: str = ""  # differs after each boot; empty: unknown


@dataclass(frozen=True, kw_only=True)
class CellParts:
    """The optional facilities. A cell without one rejects the workloads that need it."""

    images: Images | None = None
    layers: LayerStore | None = None
    builds: Builds | None = None
    volumes: CellVolumes | None = None
    saved_files: SavedFiles | None = None
    actions: ContainerActions | None = None
    services: CellServices | None = None
    sockets: ContainerSockets | None = None
    host_paths: GrantedPaths | None = None
    host_guard: HostGuard | None = None
    api_socket: ApiSocket | None = None
    #: Each receives the handle and the log of a container that starts or is recovered.
    log_observers: Sequence[Callable[[str, RetainedLog], None]] = ()


NO_PARTS = CellParts()

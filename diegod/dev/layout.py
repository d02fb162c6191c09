"""Defines a dev cluster's parts, and the layout of its directory.

DIR/cluster.json          the parts, their ports, the backend
DIR/ca/                   its certificate authority
DIR/client/               the user's certificate, for the context
DIR/parts/PART/           diegod.toml, tls/, data/, log
DIR/run/                  sockets

Only the parts' settings contain the directory's path, and they are rewritten at each start. The
directory can therefore be moved, or copied for a second cluster. `provision.py` creates the files.
"""

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from diegod.process.directory_lock import LOCK_FILE
from diegod.world.atomic_files import write_atomically

HOST = "127.0.0.1"
USER = "dev"
_LAYOUT_FILE = "cluster.json"
#: The output of the background process. The directory also holds the task starts that `verify`
#: counts (RUN.lines).
BACKGROUND_LOG = "dev.log"
_MADE_HERE = frozenset(
    [
        *(_LAYOUT_FILE, f".{_LAYOUT_FILE}.new", LOCK_FILE, BACKGROUND_LOG),
        *("ca", "client", "parts", "run", "config"),
    ]
)


@dataclass(frozen=True)
class Part:
    name: str  # bbs-1, brain-1, cell-2
    role: str
    port: int
    raft_port: int = 0  # BBS members only
    zone: str = ""  # cells only
    host_ports: str = ""  # cells only


@dataclass(frozen=True)
class Layout:
    name: str  # the name of the context, and the value of `--name`
    directory: Path
    backend: str  # one name, or several with commas
    parts: tuple[Part, ...]
    cluster_id: str
    cluster: str = ""  # the name in the certificates; it can differ from `name` in a copy

    def __post_init__(self) -> None:
        object.__setattr__(self, "cluster", self.cluster or self.name)

    @property
    def runs_processes(self) -> bool:
        """Whether workloads that choose no backend run as plain processes."""
        return self.backend.partition(",")[0] == "exec"

    def of_role(self, role: str) -> list[Part]:
        return [part for part in self.parts if part.role == role]

    def part_dir(self, part: Part) -> Path:
        return self.directory / "parts" / part.name

    def config(self, part: Part) -> Path:
        return self.part_dir(part) / "diegod.toml"

    def log(self, part: Part) -> Path:
        return self.part_dir(part) / "log"

    @property
    def run_dir(self) -> Path:
        return self.directory / "run"

    @property
    def shared_dir(self) -> Path:
        """The host directory `shared`, which each cell offers to containers."""
        return self.directory / "parts" / "shared"

    @property
    def shared_volumes_dir(self) -> Path:
        """The data directory of the volume driver `shared_folder`, for all cells."""
        return self.directory / "parts" / "shared-volumes"

    @property
    def router_dir(self) -> Path:
        """The directory with the certificate of the router that runs inside `diegod dev`."""
        return self.directory / "parts" / "router"

    @property
    def client_dir(self) -> Path:
        return self.directory / "client"

    @property
    def own_directories(self) -> list[Path]:
        """The data, keys and settings of all parts."""
        parts = map(self.part_dir, self.parts)
        return [*parts, self.router_dir, self.client_dir, self.directory / "ca"]

    @property
    def control_socket(self) -> Path:
        return self.run_dir / "control"

    @property
    def bbs_addresses(self) -> list[str]:
        return [f"{HOST}:{part.port}" for part in self.of_role("bbs")]


def load(directory: Path) -> Layout | None:
    """Load the layout of an earlier start, or return None if none was saved."""
    try:
        stored = json.loads((directory / _LAYOUT_FILE).read_text())
    except FileNotFoundError:
        return None
    return Layout(
        stored["name"],
        directory,
        stored["backend"],
        tuple(Part(**part) for part in stored["parts"]),
        stored["cluster_id"],
        stored.get("cluster", ""),
    )


def save(layout: Layout) -> None:
    stored = {
        "name": layout.name,
        "cluster": layout.cluster,
        "backend": layout.backend,
        "cluster_id": layout.cluster_id,
        "parts": [asdict(part) for part in layout.parts],
    }
    write_private(layout.directory / _LAYOUT_FILE, json.dumps(stored, indent=1))


def write_private(path: Path, text: str) -> None:
    """Write a file atomically, readable only by its owner."""
    write_atomically(path, text, mode=0o600)


def generated_entries(directory: Path) -> list[Path]:
    """Return the entries that a dev cluster created in the directory. The rest are the user's."""
    return [
        each for each in directory.iterdir() if each.name in _MADE_HERE or each.suffix == ".lines"
    ]


def is_dev_directory(directory: Path) -> bool:
    """Whether the directory holds a dev cluster, or nothing but a partly created one."""
    whole = (directory / _LAYOUT_FILE).exists()
    return whole or len(generated_entries(directory)) == len(list(directory.iterdir()))


def ca_dir_of_client(tls_dir: Path) -> Path | None:
    """Return the CA's directory if `tls_dir` has the client certificate of a dev cluster."""
    directory = tls_dir.parent
    is_dev = tls_dir.name == "client" and (directory / _LAYOUT_FILE).exists()
    return directory / "ca" if is_dev else None

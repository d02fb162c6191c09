"""Builds the names of a cell's host resources. Each name includes the cell's short ID.

Two clusters, or two cells of one cluster, can share a host because each cell handles only the names
that start with its own short ID. This module does no I/O.
"""

import hashlib
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from diegod.contracts.backend import Owner

CGROUP_ROOT = "/diegod"
BRIDGE_PREFIX = "dg"
_OWN_IDS = Path("/run/diegod/userns")


def short_id(owner: Owner, run_dir: Path, suffix: str = "") -> str:
    """Return the cell's short ID: eight hex digits, as interface names allow only 15 characters.

    The ID depends on the run directory, so two agents with the same name but different run
    directories, as in concurrent tests, do not share resources. `suffix` separates the backends of
    one cell.
    """
    text = f"{owner.cluster_id}\0{owner.cell_id}\0{run_dir}" + (suffix and f"\0{suffix}")
    return hashlib.sha256(text.encode()).hexdigest()[:8]


@dataclass(frozen=True)
class Names:
    short: str
    run_dir: Path  # only this owner's; a reboot clears it, along with everything it refers to

    @classmethod
    def of(cls, owner: Owner, run_dir: Path, suffix: str = "") -> "Names":
        short = short_id(owner, run_dir, suffix)
        return cls(short, run_dir / short)

    @property
    def bridge(self) -> str:
        return f"{BRIDGE_PREFIX}{self.short}"

    @property
    def bridge_mac(self) -> str:
        """A fixed MAC address. Without one, a bridge's address changes with its ports."""
        return "02:" + ":".join(self.short[at : at + 2] for at in range(0, 8, 2)) + ":01"

    @property
    def veth_prefix(self) -> str:
        return f"dv{self.short}"

    def veth(self, slot: int) -> str:
        """Return the name of the host's end of the veth pair for `slot`."""
        return f"{self.veth_prefix}{slot:04x}"

    @property
    def table(self) -> str:
        return f"diegod_{self.short}"

    @property
    def cgroup(self) -> str:
        return f"{CGROUP_ROOT}/{self.short}"

    @property
    def conmon_cgroup(self) -> str:
        """The cgroup for conmon.

        It is outside the agent's cgroup, so stopping the agent's systemd unit does not kill conmon.
        """
        return f"{CGROUP_ROOT}/{self.short}-conmon"

    @property
    def cgroup_root(self) -> str:
        """The parent cgroup that all cells on this host share."""
        return CGROUP_ROOT

    def container_cgroup(self, handle: str) -> str:
        return f"{self.cgroup}/{handle}"

    @property
    def runtime_root(self) -> Path:
        return self.run_dir / "runc"

    @property
    def runtimes(self) -> Path:
        """The directory with one subdirectory for each OCI runtime other than the default."""
        return self.run_dir / "runtimes"

    @property
    def sockets(self) -> Path:
        """The directory of conmon's attach sockets."""
        return self.run_dir / "s"

    @staticmethod
    def socket(handle: str) -> str:
        """Return a short name for a container's socket. A handle is too long for a socket path."""
        return hashlib.sha256(handle.encode()).hexdigest()[:12]

    def private(self, handle: str) -> Path:
        """Return the mount point of the tmpfs for a container's secrets."""
        return self.run_dir / "private" / handle

    def joined_network(self, handle: str = "") -> Path:
        """Return the mount directory for the network namespace that a container shares.

        The namespace belongs to another container, and the bind mount keeps it alive.
        """
        return self.run_dir / "joined" / handle

    @cached_property
    def netns(self) -> Path:
        return self.run_dir / "netns"

    def own_ids(self, handle: str = "") -> Path:
        """Return the directory of a container's user namespace.

        The container's root user must be able to enter it, so it is not in the run directory, which
        may be in a user's home.
        """
        return _OWN_IDS / self.short / handle

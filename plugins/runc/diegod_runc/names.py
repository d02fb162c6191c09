"""Builds the names of all host resources. Each name includes the owner's short ID. Pure.

Two clusters, or two cells of one cluster, can share a host because each handles only the names that
start with its own short ID.
"""

import hashlib
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from diegod.contracts.backend import Owner

CGROUP_ROOT = "/diegod"
BRIDGE_PREFIX = "dg"
_OWN_IDS = Path("/run/diegod/userns")


def short_id(owner: Owner, run_dir: Path) -> str:
    """Eight hexadecimal digits: interface names have room for 15 characters.

    The run folder is part of it: two agents that were given one name, each with a run folder of
    its own (a test beside another test), are two owners.
    """
    text = f"{owner.cluster_id}\0{owner.cell_id}\0{run_dir}"
    return hashlib.sha256(text.encode()).hexdigest()[:8]


@dataclass(frozen=True)
class Names:
    short: str
    run_dir: Path  # of this owner alone; lost when the machine restarts, as are all it points to

    @classmethod
    def of(cls, owner: Owner, run_dir: Path) -> "Names":
        short = short_id(owner, run_dir)
        return cls(short, run_dir / short)

    @property
    def bridge(self) -> str:
        return f"{BRIDGE_PREFIX}{self.short}"

    @property
    def bridge_mac(self) -> str:
        """A bridge without an address of its own takes one of its ports', and changes it."""
        return "02:" + ":".join(self.short[at : at + 2] for at in range(0, 8, 2)) + ":01"

    @property
    def veth_prefix(self) -> str:
        return f"dv{self.short}"

    def veth(self, slot: int) -> str:
        """The host's end of the cable to the container in `slot`."""
        return f"{self.veth_prefix}{slot:04x}"

    @property
    def table(self) -> str:
        return f"diegod_{self.short}"

    @property
    def cgroup(self) -> str:
        return f"{CGROUP_ROOT}/{self.short}"

    @property
    def conmon_cgroup(self) -> str:
        """Apart from the agent's: whoever ends all of a systemd unit ends no conmon."""
        return f"{CGROUP_ROOT}/{self.short}-conmon"

    @property
    def cgroup_root(self) -> str:
        """Shared by all owners of this host."""
        return CGROUP_ROOT

    def container_cgroup(self, handle: str) -> str:
        return f"{self.cgroup}/{handle}"

    @property
    def runc_root(self) -> Path:
        return self.run_dir / "runc"

    @property
    def runtimes(self) -> Path:
        """Contains a directory for each OCI runtime other than the default."""
        return self.run_dir / "runtimes"

    @property
    def sockets(self) -> Path:
        """Where conmon puts its attach sockets."""
        return self.run_dir / "s"

    @staticmethod
    def socket(handle: str) -> str:
        """A container's socket in there. Paths of sockets must be short, and handles are long."""
        return hashlib.sha256(handle.encode()).hexdigest()[:12]

    def private(self, handle: str) -> Path:
        """Where a container's secrets are mounted."""
        return self.run_dir / "private" / handle

    def joined_network(self, handle: str = "") -> Path:
        """Where a container mounts the network namespace that it shares with another."""
        return self.run_dir / "joined" / handle

    @cached_property
    def netns(self) -> Path:
        return self.run_dir / "netns"

    def own_ids(self, handle: str = "") -> Path:
        """Of a container with a user namespace. Its root must get there: so not in the run folder,
        which may lie in somebody's home."""
        return _OWN_IDS / self.short / handle

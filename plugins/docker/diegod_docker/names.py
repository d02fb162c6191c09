"""Builds the names and ownership labels of this backend's Docker resources.

A cell never touches the resources of another cell or of other software: a resource belongs to a
cell only if it has all of that cell's labels. This module does no I/O.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from diegod.contracts.backend import Owner
from diegod.world.iptables import CHAIN_PREFIX

_CLUSTER, _CELL, _STATE = "diegod.cluster", "diegod.cell", "diegod.state"
#: Labels for containers (HANDLE) and images. Any container inherits its image's labels.
HANDLE, IMAGE_OF, SOURCE = "diegod.handle", "diegod.image", "diegod.source"


@dataclass(frozen=True)
class DockerNames:
    owner: Owner
    short: str
    labels: Mapping[str, str]  # on each container and network of this owner

    @classmethod
    def of(cls, owner: Owner, state_dir: Path) -> "DockerNames":
        """Return the Docker names and labels of the cell `owner`.

        The names depend on the state directory, so two agents with the same cell ID but different
        state directories do not share resources.
        """
        text = f"{owner.cluster_id}\0{owner.cell_id}\0{state_dir}"
        short = hashlib.sha256(text.encode()).hexdigest()[:8]
        labels = {_CLUSTER: owner.cluster_id, _CELL: owner.cell_id, _STATE: short}
        return cls(owner, short, labels)

    def container(self, handle: str) -> str:
        return f"diegod-{self.short}-{handle}"

    @property
    def network(self) -> str:
        return f"diegod-{self.short}"

    @property
    def table(self) -> str:
        """The nftables table for service routing."""
        return f"diegod_docker_{self.short}"

    @property
    def cluster_table(self) -> str:
        """The nftables table that limits direct access to containers to the cluster network."""
        return f"diegod_docker_net_{self.short}"

    @property
    def chain(self) -> str:
        """The name of the backend's chains in the iptables tables `filter` and `raw`."""
        return f"{CHAIN_PREFIX}DOCKER-{self.short}"

    @property
    def images(self) -> str:
        """The repository of the images that were imported from root file systems."""
        return f"diegod-{self.short}"

    def filters(self, **more: list[str]) -> dict[str, str]:
        """Return the query parameter that limits a Docker API listing to this cell's resources."""
        labels = [f"{name}={value}" for name, value in self.labels.items()]
        return {"filters": json.dumps({"label": labels, **more})}

    def is_owned(self, labels: Mapping[str, str] | None) -> bool:
        return {*self.labels.items()} <= {*(labels or {}).items()}

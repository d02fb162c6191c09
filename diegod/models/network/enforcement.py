"""Decides whether a cell can enforce domain isolation.

Isolation is enforced on the cell of the container that opens a connection. So if one cell cannot
enforce isolation, the containers on that cell can reach every domain.
"""

from diegod.models.definitions.features import CONFINED_DOMAINS, DEFAULT_ISOLATION
from diegod.v1.record_pb2 import Cell, NetworkNode


def has_joined(cell: Cell, node: NetworkNode | None) -> bool:
    """Return whether the cell is in the cluster network.

    A cell of release 0.2 never is. Its stored row has no features, and remains until `cell rm`.
    """
    return bool(cell.features) and node is not None and not node.HasField("removed_at")


def can_isolate(cell: Cell, node: NetworkNode | None) -> bool:
    return node is not None and has_joined(cell, node) and not node.cannot_isolate


def can_isolate_by_default(cell: Cell, node: NetworkNode | None) -> bool:
    """Whether the cell enforces the isolation of new domains. Other cells still get workloads."""
    # For 0.6 only: its cells lack this feature.
    return can_isolate(cell, node) and DEFAULT_ISOLATION in cell.features


def can_confine(cell: Cell, node: NetworkNode | None) -> bool:
    return can_isolate(cell, node) and CONFINED_DOMAINS in cell.features


def isolation_obstacle(cell: Cell, node: NetworkNode | None) -> tuple[str, str]:
    """Return the reason and the fix for a cell that cannot enforce isolation or confinement."""
    remove = f"remove it: diegod cell drain {cell.cell_id}, then diegod cell rm {cell.cell_id}"
    if can_isolate(cell, node):  # For 0.6 only: its cells lack the default isolation.
        return "its version of diegod is too old", f"upgrade it, or {remove}"
    if node is not None and has_joined(cell, node):
        fix = "use only the runc or docker backend on it and fix what diegod doctor reports there"
        return node.cannot_isolate, f"{fix}, or {remove}"
    if cell.state == Cell.MISSING:
        return (
            "it is missing, and has not joined the cluster network",
            f"start it with this version of diegod, or remove it: diegod cell rm {cell.cell_id}",
        )
    return "it has not joined the cluster network yet", "run diegod doctor on it if this persists"

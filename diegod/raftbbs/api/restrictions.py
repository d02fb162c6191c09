"""Admission of work from users who are not admins: a priority cap, and restricted use of the host.

The restriction is recorded in the row, where the brain, `apply` and the cell enforce it
(`models.host_access`). Work that no cell would accept is rejected here at once, with the setting
that allows it. Nothing applies before cluster format 4, or in a cluster without users.
"""

from diegod.models import host_access
from diegod.models.actions import kind_of, of_definition
from diegod.models.defaults import DEFAULT_PRIORITY, value_of
from diegod.models.errors import DomainError, Reason
from diegod.models.features import HOST_ACCESS
from diegod.raftbbs.core.formats import OWNERS_FROM
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import PlacementNeeds
from diegod.v1.user_pb2 import User


def restrict(
    state: StateView,
    caller: Principal,
    definition: TaskDefinition | LrpDefinition,
    needs: PlacementNeeds,
    present_priority: int = 0,
) -> None:
    """Record the caller's restriction in `needs`. Raises PERMISSION_DENIED.

    `definition` has its defaults. `present_priority`: of the work that it replaces, which an admin
    may have set above the cap; an update may keep it.
    """
    user = state.user(caller.id)
    if user is None or user.role == User.ADMIN or state.cluster_format() < OWNERS_FROM:
        return
    _check_priority(state, definition.domain, value_of(needs, "priority"), present_priority)
    host_access.restrict(needs, definition.domain, definition.rootfs)
    _check_cells(state, definition.rootfs, needs)
    if _is_checked_by_the_cell(state, definition, needs):
        needs.features.append(HOST_ACCESS)


def _is_checked_by_the_cell(
    state: StateView, definition: TaskDefinition | LrpDefinition, needs: PlacementNeeds
) -> bool:
    """Whether it has a fixed host port, or a transfer to which its domain's egress rules apply."""
    if needs.host_ports:
        return True
    if not any(
        kind_of(action) in ("download", "upload") for _, action in of_definition(definition)
    ):
        return False
    domain = state.domain(definition.domain)
    return domain is not None and bool(domain.egress_rules)


def _check_priority(state: StateView, domain: str, priority: int, present: int) -> None:
    row = state.domain(domain)
    has_cap = row is not None and row.quota.HasField("max_priority")
    cap = row.quota.max_priority if row is not None and has_cap else DEFAULT_PRIORITY
    if priority > max(cap, present):
        raise DomainError(
            Reason.PERMISSION_DENIED,
            f"priority {priority} is above the cap of domain {domain}, which is {cap}. Lower it, "
            f"or ask an admin for: diegod domain quota {domain} --max-priority {priority}",
        )


def _check_cells(state: StateView, rootfs: str, needs: PlacementNeeds) -> None:
    """Work waits as usual if no cell offers its root file system at all, unless it names a path."""
    access = host_access.access_of(needs)
    why = f"no cell lists {needs.rootfs_path} in [cell.rootfs_paths]" if needs.rootfs_path else ""
    for cell in state.tables.cells.scan(state.transaction):
        if needs.cell_id in ("", cell.cell_id) and needs.rootfs_provider in cell.rootfs_providers:
            refusal = host_access.refusal(cell, needs.rootfs_provider, access)
            if not refusal:
                return
            why = f"cell {cell.cell_id} {refusal}"
    if why:
        raise DomainError(
            Reason.PERMISSION_DENIED,
            f"only an admin may run {rootfs} on these cells: {why}. An admin can change that in "
            "the cell's diegod.toml",
        )

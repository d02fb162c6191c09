"""Admission of workloads from users who are not admins: a priority cap, and limited host access.

The restriction is recorded in the row, and the brain, `apply` and the cell enforce it
(`models.definitions.host_access`). A workload that no cell would accept is rejected here, and the
error names the setting that allows it. No restriction applies in a cluster without users.
"""

from collections.abc import Iterator

from diegod.models.definitions import host_access
from diegod.models.definitions.backend_choice import provides
from diegod.models.definitions.rows import rootfs_provider
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.git.credentials import deployment_scope
from diegod.raftbbs.api.member_handle import StepCaller
from diegod.raftbbs.core.resources.owners import above_cap, foreign_network, restricted_user
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal
from diegod.v1.container_pb2 import ExecBeginning
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import Cell, PlacementNeeds
from diegod.v1.user_pb2 import User


def restrict(
    state: StateView,
    caller: Principal,
    definition: TaskDefinition | LrpDefinition,
    needs: PlacementNeeds,
    present_priority: int = 0,
) -> None:
    """Record the caller's restriction in `needs`. Raises PERMISSION_DENIED.

    `definition` has its defaults filled in. `present_priority` is the priority of the workload that
    it replaces, which an admin may have set above the cap; an update may keep it.
    """
    if (user := _restricted(state, caller)) is None:
        return
    refusal = above_cap(state, definition.domain, needs, present_priority) or foreign_network(
        user, definition.networks, _networks_in(state, definition.domain)
    )
    if refusal:
        raise DomainError(refusal.reason, refusal.message)
    host_access.restrict(needs, definition, state.domain(definition.domain))
    _check_cells(state, definition.rootfs, needs)


def _restricted(state: StateView, caller: Principal) -> User | None:
    """Return the user whose limits apply. A preview and a removed user have an operator's."""
    if not state.has_users():
        return None
    if scope := deployment_scope(state, caller):
        return scope.operator
    if isinstance(caller, StepCaller) and (caller.is_preview or not state.user(caller.id)):
        return User(name=caller.id, role=User.OPERATOR, domains=[caller.step.domain])
    return restricted_user(state, str(caller))


def _networks_in(state: StateView, domain: str) -> Iterator[str]:
    """Yield the networks that a domain has joined, which are those of its LRPs."""
    for _, row in state.tables.desired_lrps.scan(state.transaction):
        yield from row.networks if row.domain == domain else ()


def _check_cells(state: StateView, rootfs: str, needs: PlacementNeeds) -> None:
    """Raise PERMISSION_DENIED if no cell allows the workload's host access.

    If no cell supports its root file system at all, the workload waits as usual, unless it names a
    path.
    """
    access = host_access.access_of(needs)
    why = f"no cell lists {needs.rootfs_path} in [cell.rootfs_paths]" if needs.rootfs_path else ""
    for cell in state.scan(Cell):
        if needs.cell_id in ("", cell.cell_id) and provides(cell, needs):
            refusal = host_access.denial_reason(cell, needs.rootfs_provider, needs.backend, access)
            if not refusal:
                return
            why = f"cell {cell.cell_id} {refusal}"
    if why:
        raise DomainError(
            Reason.PERMISSION_DENIED,
            f"only an admin may run {rootfs} on these cells: {why}. An admin can change that in "
            "the cell's diegod.toml",
        )


def check_exec(state: StateView, caller: Principal, begin: ExecBeginning, cell: Cell) -> None:
    """Raise PERMISSION_DENIED if an exec would give an operator extra host access.

    An admin's workload may have more access than the operator's own could have.
    """
    if restricted_user(state, str(caller)) is None:
        return
    definition: TaskDefinition | LrpDefinition
    if instance := state.actual_lrp(begin.instance_guid):
        stored = state.lrp_definition(instance.process_guid, instance.definition_revision)
        definition = LrpDefinition.FromString(stored or b"")
    else:
        definition = TaskDefinition.FromString(state.task_definition(begin.task_guid) or b"")
    rootfs, backend = definition.rootfs, definition.container.backend
    access = host_access.HostAccess(definition.domain, host_access.host_path(rootfs))
    if why := host_access.denial_reason(cell, rootfs_provider(rootfs), backend, access):
        raise DomainError(
            Reason.PERMISSION_DENIED,
            f"only an admin may run commands in a container with rootfs {rootfs}: "
            f"cell {cell.cell_id} {why}",
        )

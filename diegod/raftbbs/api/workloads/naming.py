"""Chooses the guid of an LRP or a task that a request identifies by its name in a domain.

The choice is made before the command is replicated, and `apply` rejects it if a concurrent request
has taken the guid or the name (`core.resources.scoped_names`). The guid is then chosen again.
"""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from diegod.models.definitions import features
from diegod.models.errors import DomainError, Reason
from diegod.models.network import claims
from diegod.models.network.workload_names import distinct_name, guid_of, name_of, set_identity
from diegod.models.validation import field_rules
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.core.resources.scoped_names import generated_guids, lrp_in, task_in
from diegod.raftbbs.core.tasks.array_names import reserving_array
from diegod.raftbbs.store.state import StateView
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import Cell, DesiredLrp, Task
from diegod.v1.task_pb2 import DesireTaskRequest

_Definition = LrpDefinition | TaskDefinition
_Request = DesireLrpRequest | DesireTaskRequest
_R = TypeVar("_R", DesireLrpRequest, DesireTaskRequest)
_T = TypeVar("_T")

#: The reasons with which `apply` rejects a guid or a name that is in use.
_TAKEN = (Reason.INVALID_REQUEST, Reason.RESOURCE_CONFLICT, Reason.RESOURCE_EXISTS)


def is_by_name(request: _Request) -> bool:
    """Whether the BBS chooses the guid."""
    definition = request.definition
    if not guid_of(definition):
        return bool(definition.name)
    return request.by_name and not distinct_name(definition)


def with_guid(handle: MemberHandle, request: _R) -> _R:
    """Return the request with the guid that its name has or gets. Raises INVALID_REQUEST."""
    if not is_by_name(request):
        return request
    chosen = type(request)()
    chosen.CopyFrom(request)
    _set_guid(handle, chosen.definition)
    return chosen


def _set_guid(handle: MemberHandle, definition: _Definition) -> None:
    """Set the definition's guid. An invalid name or domain is left for admission to report."""
    name, domain = name_of(definition), definition.domain or DEFAULT_DOMAIN
    is_valid = not [*field_rules.guid("name", name), *field_rules.domain("domain", domain)]
    identity = _identity(handle, definition, domain, name) if is_valid else (name, "")
    set_identity(definition, *identity)


async def desire_by_name(
    handle: MemberHandle, request: _R, desire: Callable[[_R], Awaitable[_T]]
) -> _T:
    """Call `desire` with the chosen guid, and again if a concurrent request changes the choice."""
    chosen = with_guid(handle, request)
    while True:
        try:
            return await desire(chosen)
        except DomainError as error:
            if error.reason not in _TAKEN:
                raise
            tried, chosen = guid_of(chosen.definition), with_guid(handle, request)
            if guid_of(chosen.definition) == tried:
                raise


def check_support(handle: MemberHandle, definition: _Definition) -> None:
    """Raise INVALID_REQUEST if a cell would misapply the workload's names.

    An existing workload may keep its name and its networks when such a cell joins.
    """
    if features.SCOPED_NAMES not in features.used_by(definition):
        return
    with handle.state() as state:
        present = _row(state, definition, guid_of(definition))
        why = _needs_every_cell(definition, present) and _cell_obstacle(state)
    if why:
        message = f"name and networks are not available, because {why}"
        raise DomainError(Reason.INVALID_REQUEST, message)


def _cell_obstacle(state: StateView) -> str:
    """Name a cell that would resolve names cluster-wide and ignore `networks`, or return ""."""
    for cell in state.scan(Cell):
        if features.SCOPED_NAMES not in cell.features:
            return (
                f"cell {cell.cell_id} lacks {features.SCOPED_NAMES}: use only backends that join "
                "the cluster network on it, or remove it"
            )
    return ""


def _needs_every_cell(definition: _Definition, present: DesiredLrp | Task | None) -> bool:
    if present is None:
        return bool(distinct_name(definition) or definition.networks)
    return bool(definition.networks) and definition.networks != present.networks


def _identity(
    handle: MemberHandle, definition: _Definition, domain: str, name: str
) -> tuple[str, str]:
    """Return the guid and the name."""
    with handle.state() as state:
        find = lrp_in if isinstance(definition, LrpDefinition) else task_in
        if row := find(state, domain, name):
            return guid_of(row), row.name
        if isinstance(definition, TaskDefinition) and _was_deleted(state, domain, name):
            return next(generated_guids(domain, name)), name  # `apply` rejects a late retry
        holder = _row(state, definition, name)
        if holder is None and not _differs_only_in_case(state, definition, domain, name):
            return name, ""
        if not (why := _cell_obstacle(state)):
            guids = generated_guids(domain, name)
            return next(guid for guid in guids if not _row(state, definition, guid)), name
    if holder is None:
        return name, ""
    raise DomainError(
        Reason.INVALID_REQUEST,
        f"{name} is in domain {holder.domain}, and two domains cannot use the same name, "
        f"because {why}",
    )


def _was_deleted(state: StateView, domain: str, name: str) -> bool:
    """Whether the generated guid of this name is still reserved for a deleted task."""
    free_at_ns = state.tombstone(next(generated_guids(domain, name)))
    return free_at_ns is not None and free_at_ns > state.counters().at_ns


def _differs_only_in_case(
    state: StateView, definition: _Definition, domain: str, name: str
) -> bool:
    """Whether the name, as a guid, would give the automatic host name of another domain's LRP."""
    if not isinstance(definition, LrpDefinition):
        return False
    return any(each.domain != domain for each in state.claimants(claims.service(name.lower())))


def _row(state: StateView, definition: _Definition, guid: str) -> DesiredLrp | Task | None:
    if isinstance(definition, LrpDefinition):
        return state.desired_lrp(guid)
    return state.task(guid) or reserving_array(state, guid)

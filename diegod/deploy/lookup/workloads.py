"""Resolves the name of an LRP or a task: in the caller's domain first, then as an exact guid.

The caller's domain is that of `-d`, of the environment or of the context, or else "default". With
`-d`, a command that changes something never gets a record of another domain. Without it, a guid
finds its record in any domain, as existing scripts expect.
"""

from collections.abc import Awaitable, Iterable
from typing import TYPE_CHECKING, TypeVar

from diegod.deploy.lookup.refs import chosen, named
from diegod.deploy.lookup.selected_domain import FlaggedDomain
from diegod.models.arrays.elements import split_element_name
from diegod.models.arrays.indexes import parse_indexes
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.models.lifecycle.dependencies import has_completed
from diegod.models.network.workload_names import distinct_name, guid_of, name_of
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import DesiredLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client

T = TypeVar("T")
Row = DesiredLrp | Task


def caller_domain(client: "Client") -> str:
    return client.domain or DEFAULT_DOMAIN


async def or_none(getting: Awaitable[T]) -> T | None:
    try:
        return await getting
    except DomainError as error:
        if error.reason is not Reason.RESOURCE_NOT_FOUND:
            raise
        return None


async def find_lrp(client: "Client", ref: str, command: str = "") -> GetLrpReply:
    """Return the LRP. `command` is the command that will change it; "" for a read-only one."""
    found = await or_none(client.lrps.find(ref, caller_domain(client)))
    if found is None:
        guid = _by_prefix(client, ref, await client.lrps.list(), "LRP", command)
        found = await client.lrps.get(guid)
    check_domain(client, found.desired_lrp, command)
    return found


async def find_task(client: "Client", ref: str, command: str = "") -> Task:
    """Return the task. `command` is the command that will change it; "" for a read-only one."""
    found = await or_none(client.tasks.find(ref, caller_domain(client)))
    if found is None:
        await reject_missing_element(client, ref)
        tasks = await client.tasks.list(without_elements=True)
        guid = _by_prefix(client, ref, tasks, "task", command)
        found = await client.tasks.get(guid)
    check_domain(client, found, command)
    return found


async def reject_missing_element(client: "Client", ref: str) -> None:
    """Raise DeployError with the reason if `ref`, which has no record, belongs to a task array."""
    if (parts := split_element_name(ref)) is None:
        return
    name, index = parts
    array = await or_none(client.tasks.find(name, caller_domain(client)))
    if array is None or not array.HasField("array"):
        return
    indexes = parse_indexes(array.definition.array.indexes)
    if index not in indexes:
        why = f"array {name} has no index {index}"
    elif indexes.index(index) < array.array.created:
        why = "it has finished, and its record was deleted"
    elif has_completed(array):
        why = f"array {name} stopped before creating it"
    else:
        why = f"array {name} has not created it yet"
    raise DeployError(
        Reason.RESOURCE_NOT_FOUND, f'task "{ref}" not found: {why}. See diegod task show {name}'
    )


def check_domain(client: "Client", row: Row, command: str) -> None:
    """Raise DeployError if `command` would change a record outside the domain of -d."""
    is_flagged = isinstance(client.domain, FlaggedDomain)
    if command and is_flagged and client.domain not in ("", row.domain):
        kind = "task" if isinstance(row, Task) else "LRP"
        raise DeployError(
            Reason.RESOURCE_NOT_FOUND,
            f'{kind} "{guid_of(row)}" not found in domain {one_line(client.domain)}. Domain '
            f"{row.domain} has one: to use that, add -d {row.domain}",
        )


def references(client: "Client", ref: str, rows: Iterable[Row]) -> dict[str, str]:
    """Map the words that `ref` may abbreviate to guids. Matches in a selected domain come first."""
    known = {guid_of(row): row for row in rows}
    own = {name_of(row): guid for guid, row in known.items() if row.domain == caller_domain(client)}
    if client.domain and any(name.startswith(ref) for name in own):
        return own
    shown_by_name = {guid for name, guid in own.items() if name.startswith(ref)}
    return {guid: guid for guid in known if guid not in shown_by_name} | own


def _by_prefix(client: "Client", ref: str, rows: Iterable[Row], kind: str, command: str) -> str:
    known = references(client, ref, rows)
    return known[named(ref, known, kind, command) if command else chosen(ref, known, kind)]


async def stored_lrp(client: "Client", definition: LrpDefinition) -> GetLrpReply | None:
    """Return the LRP that this definition would replace."""
    return await or_none(client.lrps.get(definition.process_guid, in_domain=_scope(definition)))


async def stored_task(client: "Client", definition: TaskDefinition) -> Task | None:
    """Return the task that has this definition's name."""
    return await or_none(client.tasks.get(definition.task_guid, in_domain=_scope(definition)))


def _scope(definition: LrpDefinition | TaskDefinition) -> str:
    """Return the domain for the lookup, or "" if the definition has both a guid and a name."""
    return "" if distinct_name(definition) else definition.domain or DEFAULT_DOMAIN


async def present(client: "Client", guid: str) -> GetLrpReply | None:
    """Return the LRP with exactly this guid, or None."""
    return await or_none(client.lrps.get(guid))

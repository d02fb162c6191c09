"""Resolves a reference to a record of any kind: `web`, `web/0`, a guid, `task:web`, `cell:c-1`.

Does not belong here: lookups where the command already knows the kind (such as `task/group.py`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from diegod.deploy.lookup.refs import chosen, not_found, split_instance
from diegod.deploy.lookup.workloads import (
    caller_domain,
    or_none,
    references,
    reject_missing_element,
)
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.hints.printable import one_line
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import ActualLrp, Task, TaskSchedule

if TYPE_CHECKING:
    from diegod.client import Client

TASK, LRP, CELL, SCHEDULE = "task", "lrp", "cell", "schedule"
#: The kinds of workload, and the cells that run them.
_KINDS = (TASK, LRP, CELL)
EVERYTHING = (*_KINDS, SCHEDULE)
_NOUNS = {TASK: "task", LRP: "LRP", CELL: "cell", SCHEDULE: "schedule"}


@dataclass(frozen=True)
class Subject:
    """A resolved record. Exactly one of the four is set; `index` selects an LRP's instance."""

    ref: str
    task: Task | None = None
    lrp: GetLrpReply | None = None
    cell: CellStatus | None = None
    schedule: TaskSchedule | None = None
    index: int | None = None

    @property
    def kind(self) -> str:
        return next(kind for kind in EVERYTHING if getattr(self, kind) is not None)

    @property
    def instances(self) -> list[ActualLrp]:
        """The instances at `index`, or all instances, in order."""
        rows = self.lrp.instances if self.lrp is not None else ()
        meant = [row for row in rows if self.index in (None, row.index)]
        return sorted(meant, key=lambda row: (row.index, row.presence, row.instance_guid))


async def find(client: "Client", ref: str, kinds: Sequence[str] = _KINDS) -> Subject:
    """Resolve a reference. Raises DeployError: not found (3), ambiguous (2)."""
    kind, colon, rest = ref.partition(":")
    if colon and kind in kinds:
        kinds, ref = [kind], rest
    name, index = split_instance(ref)
    if index is not None:
        kinds = [LRP]
    exact = await _exact(client, name, kinds)
    if not exact:
        found_kind, name = await _by_prefix(client, name, kinds)
        exact = await _exact(client, name, [found_kind], by_guid=True)
    if not exact:  # removed between the two lookups
        raise DeployError(Reason.RESOURCE_NOT_FOUND, f"{one_line(name)} was just removed")
    if len(exact) > 1:
        named = " or ".join(f"{each}:{name}" for each, _ in exact)
        raise DeployError(Reason.INVALID_REQUEST, f'"{one_line(name)}" is ambiguous. Use {named}')
    kind, record = exact[0]
    return Subject(ref, **{kind: record}, index=index)


async def _exact(
    client: "Client", name: str, kinds: Sequence[str], *, by_guid: bool = False
) -> list[tuple[str, Any]]:
    """Return the records with exactly this name, by kind.

    A workload of a selected domain hides the others.
    """
    domain = caller_domain(client)
    getters: dict[str, Callable[[str], Awaitable[Any]]] = {
        TASK: client.tasks.get if by_guid else partial(client.tasks.find, domain=domain),
        LRP: client.lrps.get if by_guid else partial(client.lrps.find, domain=domain),
        CELL: client.cells.get,
        SCHEDULE: client.schedules.get,
    }
    lookups = (or_none(getters[kind](name)) for kind in kinds)
    results = await asyncio.gather(*lookups, return_exceptions=True)
    found = [(kind, each) for kind, each in zip(kinds, results, strict=True) if each is not None]
    if client.domain and any(_domain_of(each) == domain for _, each in found):
        found = [(kind, each) for kind, each in found if not _is_foreign(each, domain)]
    for _, each in found:
        if isinstance(each, BaseException):
            raise each
    return found


def _domain_of(result: object) -> str:
    if isinstance(result, GetLrpReply):
        return result.desired_lrp.domain
    return result.domain if isinstance(result, Task) else ""


def _is_foreign(result: object, domain: str) -> bool:
    if isinstance(result, DomainError):
        return result.reason is Reason.PERMISSION_DENIED
    return _domain_of(result) not in ("", domain)


async def _by_prefix(client: "Client", ref: str, kinds: Sequence[str]) -> tuple[str, str]:
    """Return the kind, and the guid or name of the record."""
    known = await _known(client, ref, kinds)
    if not any(ref and word.startswith(ref) for word in known):
        what = " or ".join(_NOUNS[kind] for kind in kinds)
        raise DeployError(Reason.RESOURCE_NOT_FOUND, not_found(ref, known, what))
    return known[chosen(ref, known, "name")]


async def _known(client: "Client", ref: str, kinds: Sequence[str]) -> dict[str, tuple[str, str]]:
    known: dict[str, tuple[str, str]] = {}
    if SCHEDULE in kinds:
        known |= {each.name: (SCHEDULE, each.name) for each in await client.schedules.list()}
    if CELL in kinds:
        cell_ids = [status.cell.cell_id for status in await client.cells.list()]
        known |= {cell_id: (CELL, cell_id) for cell_id in cell_ids}
    if LRP in kinds:
        lrps = references(client, ref, await client.lrps.list())
        known |= {word: (LRP, guid) for word, guid in lrps.items()}
    if TASK in kinds:
        await reject_missing_element(client, ref)
        tasks = references(client, ref, await client.tasks.list(without_elements=True))
        known |= {word: (TASK, guid) for word, guid in tasks.items()}
    return known

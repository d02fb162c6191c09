"""Finds the grants that workloads lack before they are stored, and the commands that add them."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import TYPE_CHECKING

from diegod.models.definitions.backend_choice import provides
from diegod.models.definitions.constraints import attributes_of, parse_constraint
from diegod.models.definitions.rows import lrp_row, schedule_row, task_row
from diegod.models.definitions.volume_locations import VolumeNeed, place_of
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.models.settings.grants import Grant
from diegod.models.settings.keys import GRANTS
from diegod.models.settings.needed_grants import NeededGrants, missing_grants, needed_grants
from diegod.models.settings.table import SettingsTable, set_command
from diegod.models.validation.admission import fill_defaults
from diegod.specs.apply_order import Document
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition
from diegod.v1.record_pb2 import Cell, PlacementNeeds, Volume

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass(frozen=True)
class _Workload:
    name: str
    needs: PlacementNeeds
    needed: NeededGrants
    is_global: bool


@dataclass(frozen=True)
class WantedGrants:
    domain: str
    cell_ids: Sequence[str]
    grants: Sequence[Grant]

    def command(self, cli: str) -> str:
        return set_command(GRANTS, self.domain, self.cell_ids, self.grants, cli)


@dataclass(frozen=True)
class MissingGrants:
    lines: Sequence[str] = ()  # one for each workload that lacks a grant, then the commands to run
    wanted: Sequence[WantedGrants] = ()


async def require_grants(
    client: "Client", documents: Iterable[Document], cli: str = "diegod"
) -> None:
    """Raise DeployError if a workload has its grants on no cell that could run it."""
    if obstacles := await grant_obstacles(client, documents, cli):
        raise DeployError(Reason.RESOURCE_CONFLICT, "nothing was stored", obstacles)


async def grant_obstacles(
    client: "Client", documents: Iterable[Document], cli: str = "diegod"
) -> list[str]:
    """Return a line for each workload that lacks a grant, followed by the commands to run."""
    return [*(await grants_to_add(client, documents, cli)).lines]


async def grants_to_add(
    client: "Client", documents: Iterable[Document], cli: str = "diegod"
) -> MissingGrants:
    workloads = [each for document in documents for each in _workloads(document)]
    if not workloads:
        return MissingGrants()
    cells = [status.cell for status in await client.cells.list()]
    statuses = await client.volumes.list() if any(each.needs.volumes for each in workloads) else ()
    volumes = {status.volume.name: status.volume for status in statuses}
    needs, wanted = _GrantPlan(workloads, cells, volumes, await settings_of(client)).missing()
    commands = [f"an admin can run: {each.command(cli)}" for each in wanted]
    if commands and len(cells) > 1:
        commands.append("if the data or the device is on another cell, change --cell")
    return MissingGrants([*needs, *commands], wanted)


async def settings_of(client: "Client") -> SettingsTable:
    return SettingsTable(await client.settings.list())


def _workloads(document: Document) -> Iterator[_Workload]:
    if not isinstance(document, LrpDefinition | TaskDefinition | TaskScheduleDefinition):
        return
    if isinstance(document, TaskDefinition) and not (
        document.volume_mounts or document.HasField("container")
    ):
        return  # files can have very many tasks
    filled = deepcopy(document)
    fill_defaults(filled)
    if isinstance(filled, TaskScheduleDefinition):
        row = schedule_row(filled)
        name, all_needs = filled.name, [each.needs for each in row.steps or [row.task]]
    else:
        made = lrp_row(filled) if isinstance(filled, LrpDefinition) else task_row(filled)
        name, all_needs = name_of(filled), [made.needs]
    is_global = isinstance(filled, LrpDefinition) and filled.mode == LrpDefinition.GLOBAL
    for needs in all_needs:
        if needed := needed_grants(needs):
            yield _Workload(name, needs, needed._replace(domain=filled.domain), is_global)


class _GrantPlan:
    """Chooses the cells on which to grant. Workloads get the same cell if they can use it."""

    def __init__(
        self,
        workloads: Sequence[_Workload],
        cells: Sequence[Cell],
        volumes: Mapping[str, Volume],
        settings: SettingsTable,
    ) -> None:
        self._workloads = workloads
        self._cells = {cell.cell_id: cell for cell in cells}
        self._volumes = volumes
        self._settings = settings
        #: For each workload: the cells that could run it, and the grants that it lacks on each.
        self._missing = [self._missing_by_cell(each) for each in workloads]

    def missing(self) -> tuple[list[str], list[WantedGrants]]:
        """Return what each workload lacks, and what to grant."""
        needs: list[str] = []
        wanted: dict[tuple[str, str], set[Grant]] = {}
        ranks = {cell_id: self._rank(cell) for cell_id, cell in self._cells.items()}
        for workload, missing in zip(self._workloads, self._missing, strict=True):
            if not missing or not all(missing.values()):
                continue
            best = min(missing, key=ranks.__getitem__)
            needs.append(f"{workload.name} needs a grant for {', '.join(map(str, missing[best]))}")
            for cell_id in missing if workload.is_global else [best]:
                wanted.setdefault((workload.needed.domain, cell_id), set()).update(missing[cell_id])
        cells_of: dict[tuple[str, tuple[Grant, ...]], list[str]] = {}
        for (domain, cell_id), grants in sorted(wanted.items()):
            cells_of.setdefault((domain, _widest(grants)), []).append(cell_id)
        return needs, [WantedGrants(d, ids, grants) for (d, grants), ids in cells_of.items()]

    def _rank(self, cell: Cell) -> tuple[bool, int, int, str]:
        lacking = [each[cell.cell_id] for each in self._missing if cell.cell_id in each]
        is_available = cell.state == Cell.PRESENT and not (cell.cordoned or cell.unhealthy_reason)
        return not is_available, -len(lacking), sum(map(len, lacking)), cell.cell_id

    def _missing_by_cell(self, workload: _Workload) -> dict[str, list[Grant]]:
        needed, settings = workload.needed, self._settings
        return {
            cell_id: missing_grants(cell, settings.granted(needed.domain, cell_id), needed)
            for cell_id, cell in self._cells.items()
            if _fits(cell, workload.needs) and self._has_data(cell_id, workload)
        }

    def _has_data(self, cell_id: str, workload: _Workload) -> bool:
        for use in workload.needs.volumes:
            place = place_of(self._volumes, VolumeNeed(use.volume, use.index, use.domain))
            if place.cell_id not in ("", cell_id):
                return False
        names_cell = workload.is_global or bool(workload.needs.cell_id)
        return names_cell or not self._settings.location_problem(cell_id, workload.needed)


def _fits(cell: Cell, needs: PlacementNeeds) -> bool:
    tags, required = {*needs.placement_tags}, {*cell.placement_tags}
    return (
        needs.cell_id in ("", cell.cell_id)
        and provides(cell, needs)
        and required <= tags <= required | {*cell.optional_placement_tags}
        and all(parse_constraint(text).holds(attributes_of(cell)) for text in needs.constraints)
    )


def _widest(grants: set[Grant]) -> tuple[Grant, ...]:
    """Leave out each grant that another one includes."""
    return tuple(
        grant
        for grant in sorted(grants)
        if not any(other != grant and other.covers(grant) for other in grants)
    )

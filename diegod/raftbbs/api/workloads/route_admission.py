"""The checks of an LRP's routes that depend on its stored routes or on the cluster."""

from collections.abc import Iterator

from diegod.models.definitions import features
from diegod.models.errors import Problem
from diegod.models.network.route_options import is_protected
from diegod.models.network.routes import new_route_problems
from diegod.raftbbs.store.state import StateView
from diegod.v1.definition_pb2 import Routes
from diegod.v1.record_pb2 import Cell


def route_change_problems(state: StateView, routes: Routes, before: Routes) -> Iterator[Problem]:
    yield from new_route_problems("routes", routes, before)
    if any(map(is_protected, routes.http)) and not any(map(is_protected, before.http)):
        yield from _earlier_cell(state)


def _earlier_cell(state: StateView) -> Iterator[Problem]:
    """An earlier cell may run a router, so it would receive the LRP with a closed first port
    (`service_feed.withheld_routes`), and give that port to its containers as the LRP's address."""
    for cell in state.scan(Cell):
        if features.ROUTE_OPTIONS not in features.of_cell(cell):
            yield Problem(
                "routes",
                "basic authentication and allow-lists are not available yet, because cell "
                f"{cell.cell_id} runs an earlier release: upgrade or remove it",
            )
            return

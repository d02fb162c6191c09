"""Edits an LRP's routes for `route move`, and applies past moves to an earlier definition.

A move changes only the `DesiredLrp` records, and not the stored definitions. Each record lists the
routes that its LRP has received and lost, so that an earlier definition cannot undo the move.
`raftbbs.core.lrps.route_moves` decides whether a move is allowed.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import TypeAlias

from diegod.models import limits
from diegod.models.network.routes import claims
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, PortMapping, Routes, TcpRoute
from diegod.v1.record_pb2 import DesiredLrp

AnyRoute: TypeAlias = HttpRoute | TcpRoute
_HasRoutes: TypeAlias = DesiredLrp | LrpDefinition


def routes_by_claim(routes: Routes) -> dict[str, AnyRoute]:
    every: list[AnyRoute] = [*routes.http, *routes.tcp]
    return dict(zip(claims(routes), every, strict=True))


def matching_port(port: int, before: Sequence[PortMapping], after: Sequence[PortMapping]) -> int:
    """Return the container port in `after` that corresponds to `port` in `before`, or 0.

    The corresponding port has the same number, or else the same name, or else is the only port in
    `after`. UDP ports are ignored.
    """
    name = next((each.name for each in before if each.container_port == port), None)
    usable = [each for each in after if not each.udp]
    same = [each for each in usable if each.container_port == port]
    found = same or [each for each in usable if each.name == name] or usable
    return found[0].container_port if len(found) == 1 else 0


def put_route(lrp: _HasRoutes, claim: str, route: AnyRoute, port: int) -> None:
    """Add a copy of `route` to the LRP, and make the copy forward to `port`.

    The copy replaces any route with the same `claim` (host name and path, or external port).
    """
    copy = type(route).FromString(route.SerializeToString())
    copy.port = port
    _set_routes(lrp, {**routes_by_claim(lrp.routes), claim: copy})


def remove_routes(lrp: _HasRoutes, removed: Collection[str]) -> None:
    present = routes_by_claim(lrp.routes)
    if not present.keys().isdisjoint(removed):
        _set_routes(lrp, {claim: each for claim, each in present.items() if claim not in removed})


def record_move(row: DesiredLrp, moved: Collection[str]) -> None:
    """Record that the LRP has just received or lost the routes in `moved`."""
    present = set(claims(row.routes))
    received = {*row.routes_moved_in, *moved} & present
    lost = [each for each in dict.fromkeys([*moved, *row.routes_moved_out]) if each not in present]
    row.routes_moved_in[:] = sorted(received)
    row.routes_moved_out[:] = lost[: limits.ROUTES_MAX]  # retain the most recent ones


def carry_moves(old: DesiredLrp, new: DesiredLrp) -> None:
    """Copy the recorded route moves from `old` to `new`, except the moves that `new` reverses.

    A new definition may remove a route that was moved in, or add a route that was moved out.
    """
    new.routes_moved_in[:] = old.routes_moved_in
    new.routes_moved_out[:] = old.routes_moved_out
    record_move(new, ())


def apply_moves(row: DesiredLrp, earlier: _HasRoutes) -> None:
    """Update `earlier`, an older definition of the LRP, with the route moves recorded in `row`."""
    remove_routes(earlier, row.routes_moved_out)
    first = next((each.container_port for each in earlier.ports if not each.udp), 0)
    for claim, route in _moved_in(row):
        if port := matching_port(route.port, row.ports, earlier.ports) or first:
            put_route(earlier, claim, route, port)


def _moved_in(row: DesiredLrp) -> Iterator[tuple[str, AnyRoute]]:
    present = routes_by_claim(row.routes) if row.routes_moved_in else {}
    return ((claim, each) for claim, each in present.items() if claim in row.routes_moved_in)


def _set_routes(lrp: _HasRoutes, routes: dict[str, AnyRoute]) -> None:
    wanted = Routes(
        http=[each for each in routes.values() if isinstance(each, HttpRoute)],
        tcp=[each for each in routes.values() if isinstance(each, TcpRoute)],
    )
    lrp.ClearField("routes")
    if routes:
        lrp.routes.CopyFrom(wanted)

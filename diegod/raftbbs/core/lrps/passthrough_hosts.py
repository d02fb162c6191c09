"""The rule that a host name with TLS passthrough belongs to one LRP, with all of its paths.

A router cannot read the path of a connection that it does not decrypt, so the path routes of
another LRP would never receive an HTTPS request.
"""

from collections.abc import Iterator, Mapping

from diegod.models.errors import Reason
from diegod.models.network import claims
from diegod.models.network.routes import http_claim
from diegod.models.network.workload_names import name_of
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.view import View
from diegod.v1.definition_pb2 import HttpRoute
from diegod.v1.record_pb2 import DesiredLrp


def shared_host(
    view: View, desired: DesiredLrp, unwritten: Mapping[str, DesiredLrp] | None = None
) -> Refused | None:
    """Reject an LRP that would share a passthrough host name with another LRP.

    `unwritten`: the other rows that the same command changes, by guid.
    """
    for route, other, theirs in conflicts(view, desired, unwritten or {}):
        passing, hidden = (desired, theirs) if route.protocol == HttpRoute.TLS else (other, route)
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"{name_of(desired)} cannot share {route.hostname} with {name_of(other)}: routers pass "
            f"its TLS connections to {name_of(passing)} without decrypting them, so they cannot "
            f"route {http_claim(hidden.hostname, hidden.path)}. Use another host name, or give "
            "all of its routes to one LRP",
        )
    return None


def conflicts(
    view: View, desired: DesiredLrp, unwritten: Mapping[str, DesiredLrp]
) -> Iterator[tuple[HttpRoute, DesiredLrp, HttpRoute]]:
    """Yield each route that conflicts, with the other LRP and its route."""
    for route in desired.routes.http:
        is_passthrough = route.protocol == HttpRoute.TLS
        if is_passthrough:
            guids = {each.process_guid for each in view.holders(claims.host(route.hostname))}
        else:
            guids = {view.route_owner(http_claim(route.hostname, "/"))}
        for guid in sorted(guids - {"", desired.process_guid}):
            other = unwritten.get(guid) or view.desired_lrp(guid) or DesiredLrp()
            for theirs in other.routes.http:
                is_hidden = is_passthrough or theirs.protocol == HttpRoute.TLS
                if theirs.hostname == route.hostname and is_hidden:
                    yield route, other, theirs

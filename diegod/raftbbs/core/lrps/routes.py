"""Route ownership: the first LRP to use a route holds it until it drops the route or is removed.

Does not belong here: validating and comparing routes (`models.network.routes`).
"""

import shlex
from collections.abc import Iterator

from diegod.models.errors import Reason
from diegod.models.network.claims import ANY_HOST
from diegod.models.network.moved_routes import record_move
from diegod.models.network.routes import claims, http_claim
from diegod.models.settings.keys import DASHBOARD_HOST
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.lrps import passthrough_hosts
from diegod.raftbbs.core.resources import owners
from diegod.raftbbs.core.resources.settings import setting_value
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.definition_pb2 import Routes, TcpRoute
from diegod.v1.record_pb2 import DesiredLrp


def taken(view: View, desired: DesiredLrp) -> Refused | None:
    """Reject routes that are already in use. The message names their owners."""
    if reserved := _of_dashboard(view, desired):
        return Refused(
            Reason.RESOURCE_CONFLICT,
            f"{desired.process_guid} cannot use the route {reserved[0]}, because the dashboard has "
            "that host name. Choose another one",
        )
    others = _others(view, desired)
    if not others:
        return passthrough_hosts.shared_host(view, desired)
    found = [f"{claim} ({owner})" for claim, owner in others.items()]
    routes = shlex.join(claim.removeprefix("port ") for claim in others)
    them = "it" if len(found) == 1 else "them"
    what = "a route that belongs" if len(found) == 1 else "routes that belong"
    return Refused(
        Reason.RESOURCE_CONFLICT,
        f"{desired.process_guid} cannot use {what} to another LRP: {', '.join(found)}. Remove "
        f"{them} from the definition, or move {them} to an existing LRP with: diegod route move "
        f"{routes} {desired.process_guid}",
    )


def drop_taken_routes(view: View, desired: DesiredLrp, context: CommandContext) -> None:
    """Drop an earlier version's routes that another LRP or domain has since acquired."""
    lost = {*_others(view, desired), *_of_other_domains(view, desired, context)}
    lost.update(_of_dashboard(view, desired))
    shared = passthrough_hosts.conflicts(view, desired, {})
    lost.update(http_claim(route.hostname, route.path) for route, _, _ in shared)
    if not lost:
        return
    kept = Routes(
        http=[
            each
            for each in desired.routes.http
            if not lost.intersection(claims(Routes(http=[each])))
        ],
        tcp=[
            each for each in desired.routes.tcp if not lost.intersection(claims(Routes(tcp=[each])))
        ],
    )
    desired.routes.CopyFrom(kept)
    record_move(desired, ())


def _of_dashboard(view: View, desired: DesiredLrp) -> list[str]:
    """Return the routes that use the dashboard's host name.

    Any path on that host would share the dashboard's origin and cookie.
    """
    if not desired.routes.http:
        return []
    host = setting_value(view, DASHBOARD_HOST)
    return [http_claim(host, each.path) for each in desired.routes.http if each.hostname == host]


def _of_other_domains(view: View, desired: DesiredLrp, context: CommandContext) -> Iterator[str]:
    """Yield the routes that the LRP's domain has lost.

    The brain acts on behalf of the user who stored that version.
    """
    user = owners.restricted_user(view, context.by)
    if context.role == "user" and (user is None or not user.domains):
        return
    if context.role != "user" and not desired.needs.restricted_domain:
        return
    own_domains = user.domains if user is not None else ()
    for each in desired.routes.http:
        if owners.foreign_owner(view, each.hostname, desired.domain, own_domains):
            yield http_claim(each.hostname, each.path)
    present = owners.catch_all_ports(view, view.desired_lrp(desired.process_guid))
    for port in owners.catch_all_ports(view, desired) - present:
        if owners.foreign_owner(view, ANY_HOST, desired.domain):
            yield from claims(Routes(tcp=[TcpRoute(external_port=port)]))


def _others(view: View, desired: DesiredLrp) -> dict[str, str]:
    """Return the routes that other LRPs hold, each with its owner."""
    owners = {claim: view.route_owner(claim) for claim in claims(desired.routes)}
    return {
        claim: owner for claim, owner in owners.items() if owner not in ("", desired.process_guid)
    }

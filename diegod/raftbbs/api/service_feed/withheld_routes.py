"""Adapts the service feed to a router of the previous release, which ignores new route options.

Such a router keeps serving a route whose options are conveniences. A route that needs its options
is withheld. Omitting it would be unsafe: a shorter path, a wildcard or a catch-all would receive
its requests. So it forwards to an extra port that has no instances, and the router responds with
503.
"""

from collections.abc import Callable, Collection

from diegod.internal.v1.ring_pb2 import Service, WatchServicesReply
from diegod.models.definitions import features
from diegod.models.network.claims import wildcard_over
from diegod.models.network.route_options import essential_fields, is_protected
from diegod.raftbbs.api.service_feed.rows import add_proxy_rows
from diegod.raftbbs.store.state import StateView
from diegod.v1.definition_pb2 import HttpRoute, PortMapping, Routes
from diegod.v1.record_pb2 import ActualLrp, Change

#: No real port has this number.
_WITHHELD = PortMapping(name="withheld", container_port=0)


def adapt(reply: WatchServicesReply, supported: Collection[str], state: StateView) -> None:
    """Change a reply, in place, for a router that has only these features."""
    is_withheld = _withheld_by(supported)
    with_extra_port: set[str] = set()
    for service in reply.services:
        if _adapt_service(service, is_withheld):
            with_extra_port.add(service.process_guid)
            # The router must learn in the same reply that its instances lack the extra port.
            for row in state.instances(service.process_guid):
                if row.state == ActualLrp.RUNNING:
                    add_proxy_rows(reply, Change(verb=Change.CREATED, actual_lrp=row))
        _remove_unsupported_tcp(service.routes, supported)
    for guid in {each.process_guid for each in reply.instances if each.ports} - with_extra_port:
        lrp = state.desired_lrp(guid)
        if lrp is not None and any(map(is_withheld, lrp.routes.http)):
            with_extra_port.add(guid)
    for instance in reply.instances:
        # Without an entry for a port, a router would use the instance's only port instead.
        if instance.process_guid in with_extra_port:
            instance.ports.add(name=_WITHHELD.name, container_port=0, host_port=0)


def _withheld_by(supported: Collection[str]) -> Callable[[HttpRoute], bool]:
    return lambda route: bool(features.unsupported_fields(essential_fields(route), supported))


def _adapt_service(service: Service, is_withheld: Callable[[HttpRoute], bool]) -> bool:
    """Return whether a route of the service is withheld."""
    routes = service.routes.http
    withheld = [*filter(is_withheld, routes)]
    # The application may read //admin as /admin, so all routes that match the host name are unsafe.
    protected_hosts = {route.hostname for route in withheld if is_protected(route)}
    unsafe_hosts = protected_hosts | set(map(wildcard_over, protected_hosts))
    for route in routes:
        is_unsafe = (
            route.hostname in unsafe_hosts or wildcard_over(route.hostname) in protected_hosts
        )
        if is_unsafe or route in withheld:
            route.CopyFrom(HttpRoute(hostname=route.hostname, path=route.path, port=0))
    if protected_hosts:
        service.ports.insert(0, _WITHHELD)  # automatic host names use the first port
    elif withheld:
        service.ports.append(_WITHHELD)
    return bool(withheld)


def _remove_unsupported_tcp(routes: Routes, supported: Collection[str]) -> None:
    for position, route in reversed([*enumerate(routes.tcp)]):
        if features.unsupported_fields([field.name for field, _ in route.ListFields()], supported):
            del routes.tcp[position]

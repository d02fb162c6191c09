"""Maintains the backends and map entries of a router's HTTP routes. Pure.

Only the routes that differ from the previous table are converted again.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from diegod.contracts.routes import HttpOptions, HttpRoute, RouteTable, ServicePort
from diegod.haproxy.bucket_map import BucketMap
from diegod.haproxy.state import ProxyBackend
from diegod.router import haproxy_passthrough as passthrough
from diegod.router.access_log.log_format import map_value
from diegod.router.haproxy_backends import REJECTED, http_backends, route_backend, slot_backend
from diegod.router.haproxy_handover import HTTP2_MARK
from diegod.router.rules.connections import connection_rules
from diegod.router.rules.https import RouterHttps, https_rules
from diegod.router.rules.order import rules_of
from diegod.router.rules.parts import RouteRules
from diegod.router.table_changes import changed_ports, changed_routes, instance_guids


@dataclass(frozen=True)
class RouteContext:
    """The inputs that affect every route."""

    https: RouterHttps
    tls_port: int
    rejected: frozenset[str]  # the backend names of routes whose rules HAProxy does not accept
    has_pool_names: bool
    has_lua: bool

    def served(self, port: ServicePort) -> ServicePort:
        """Return the port without its pause if HAProxy cannot hold requests."""
        return replace(port, is_paused=False) if port.is_paused and not self.has_lua else port

    @property
    def default_rules(self) -> RouteRules:
        reuse = connection_rules(HttpOptions(), has_pool_names=self.has_pool_names)
        return https_rules(HttpOptions(), self.https) + reuse


def port_name(port: ServicePort) -> str:
    return f"{port.process_guid}:{port.port}"


class RouteBackends:
    def __init__(self) -> None:
        self._table = RouteTable()
        self._context: RouteContext | None = None
        self._pending: dict[str, HttpRoute] = {}  # by map key
        self._names: dict[str, list[str]] = {}  # map key -> the route's backends
        self._users: Counter[str] = Counter()  # backend -> the number of its routes
        # These are current after `follow`.
        self.port_names: Counter[str] = Counter()
        self.has_other_ports = False  # the keys of `port_names` have changed; the caller resets it
        self.running_servers: Counter[str] = Counter()
        self.passthrough_routes = self.routes_with_pages = 0
        # These are current after `convert`.
        self.backends: BucketMap[ProxyBackend] = BucketMap()
        self.owners: BucketMap[str] = BucketMap()  # backend -> process guid
        self.entries: BucketMap[str] = BucketMap()  # the entries of the route map
        self.paused: dict[str, str] = {}  # the entries of the map of paused backends
        self._spare: dict[str, ProxyBackend] = {}  # every slot, without servers
        self._shared_rules: dict[str, RouteRules] = {}  # by map key

    def follow(self, table: RouteTable) -> None:
        """Remove the routes that are gone, and queue the new and changed ones for `convert`."""
        before, self._table = self._table, table
        if before.ports is not table.ports:
            _recount(
                self.running_servers, *map(instance_guids, changed_ports(before.ports, table.ports))
            )
        if before.http is table.http:
            return
        removed, added = changed_routes(before.http, table.http)
        names = ([port_name(each.to) for each in routes] for routes in (removed, added))
        self.has_other_ports |= _recount(self.port_names, *names)
        for sign, routes in ((-1, removed), (1, added)):
            self.passthrough_routes += sign * sum(map(passthrough.is_passthrough, routes))
            self.routes_with_pages += sign * sum(bool(e.options.error_pages) for e in routes)
        for key in map(_map_key, removed):
            self._pending.pop(key, None)
            self._remove(key)
        self._pending.update((_map_key(each), each) for each in added)

    def convert(
        self, context: RouteContext, slots: Mapping[str, int], slot_count: int
    ) -> Iterator[None]:
        """Convert the queued routes in steps. A later call continues an interrupted one.

        A port must retain its slot while it has a route, and `slot_count` must not decrease.
        """
        if context != self._context:
            self._context, self._spare = context, {}
            self._pending = {_map_key(each): each for each in self._table.http}
        default_rules = context.default_rules
        for number in range(len(self._spare), slot_count):
            spare = http_backends(slot_backend(number), None, default_rules)
            self._spare |= spare
            self.backends.update(spare)
        for key in [*self._pending]:
            self._remove(key)
            self._add(key, self._pending[key], context, slots)
            del self._pending[key]
            yield
        self._pending = {}  # an emptied dict retains its size, which each iteration would scan

    def shared_rules(self) -> RouteRules:
        """Return the sections, files and maps that the routes need outside their backends."""
        ordered = [self._shared_rules[key] for key in sorted(self._shared_rules)]
        return RouteRules(
            sections=tuple(dict.fromkeys(s for each in ordered for s in each.sections)),
            files={name: data for each in ordered for name, data in each.files.items()},
            maps={name: entries for each in ordered for name, entries in each.maps.items()},
        )

    def _add(
        self, key: str, route: HttpRoute, context: RouteContext, slots: Mapping[str, int]
    ) -> None:
        name = counted = route_backend(route)
        is_rejected = name in context.rejected
        rules = https_rules(route.options, context.https) + rules_of(route, name)
        rules += connection_rules(route.options, has_pool_names=context.has_pool_names)
        if is_rejected:
            rules = REJECTED
        if passthrough.is_passthrough(route):
            https = replace(context.https, https_port=context.tls_port)
            backends = http_backends(name, None, passthrough.redirect_rules(https))
            counted = passthrough.passthrough_backend_name(route)
            backends[counted] = passthrough.passthrough_backend(route, is_rejected=is_rejected)
        else:
            if rules == context.default_rules:
                name = counted = slot_backend(slots[port_name(route.to)])
            elif rules.sections or rules.files or rules.maps:
                self._shared_rules[key] = rules
            backends = http_backends(name, port := context.served(route.to), rules)
            if port.is_paused:
                self.paused[name] = "1"
        self._names[key] = [*backends]
        self._users.update(self._names[key])
        self.backends.update(backends)
        self.owners[counted] = route.to.process_guid
        mark = HTTP2_MARK if route.options.protocol == "http2" else ""
        self.entries[key] = map_value(name, route.to.domain, route.hostname, route.path) + mark

    def _remove(self, key: str) -> None:
        self.entries.pop(key, None)
        self._shared_rules.pop(key, None)
        for name in self._names.pop(key, ()):
            if _recount(self._users, [name], ()):
                self.owners.pop(name, None)
                self.paused.pop(name, None)
                if name in self._spare:
                    self.backends[name] = self._spare[name]
                else:
                    del self.backends[name]


def _map_key(route: HttpRoute) -> str:
    return f"{route.hostname}{route.path.rstrip('/')}/"


def _recount(counts: Counter[str], removed: Iterable[str], added: Iterable[str]) -> bool:
    """Return whether a key has appeared or disappeared."""
    before = len(counts)
    counts.update(added)
    largest = len(counts)
    for key in removed:
        counts[key] -= 1
        if not counts[key]:
            del counts[key]
    return not before == largest == len(counts)

"""Builds the route table from the service directory. Pure.

Does not belong here: how the table is used (the emitters).
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from diegod.contracts.routes import (
    BasicAuth,
    HttpOptions,
    HttpRoute,
    RouteTable,
    RouteTarget,
    ServicePort,
    TcpRoute,
)
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance
from diegod.models.network.certificate_states import is_covered
from diegod.models.network.exposure import has_automatic_hostname
from diegod.models.network.instance_preference import preferred
from diegod.models.network.maintenance import entry_for
from diegod.models.network.service_directory import ChangeReader, DirectoryChanges, ServiceDirectory
from diegod.models.network.services import automatic_names
from diegod.models.network.traffic_split import weights
from diegod.router.dashboard_routes import DASHBOARD, dashboard_port, dashboard_routes
from diegod.router.host_routes import HostClaims, HostRoutes
from diegod.router.pauses import Pauses
from diegod.router.protection import maintenance_mode
from diegod.router.route_options import options_of
from diegod.router.table_changes import service_order
from diegod.v1 import definition_pb2
from diegod.v1.definition_pb2 import PortMapping
from diegod.v1.ingress_pb2 import IngressRouter
from diegod.v1.record_pb2 import RouteMaintenance

#: Returns the users in a secret, given its domain and name.
_AuthOf = Callable[[str, str], BasicAuth]
_Item = TypeVar("_Item")


def _no_users(domain: str, secret: str) -> BasicAuth:
    return BasicAuth(f"{domain}/{secret}")


class RouteTables:
    """Computes only the services that have changed, and the host names that they affect.

    `ip_of` resolves a cell's host. If it returns "", that cell's instances get no traffic. `domain`
    is the DNS domain of the automatic host names, or "" if there are none. With `names_all`, every
    service gets one.
    """

    def __init__(
        self,
        ip_of: Callable[[str], str],
        domain: str = "",
        auth_of: _AuthOf = _no_users,
        *,
        names_all: bool = False,
    ) -> None:
        self._names_all = names_all
        self._auth_of = auth_of
        self._ip_of = ip_of
        self._domain = domain
        self._changes = ChangeReader()
        self._hosts = HostRoutes()
        self._ports: list[ServicePort] = []  # sorted, as in the table
        self._http: list[HttpRoute] = []
        self._tcp: dict[str, list[TcpRoute]] = {}  # by process guid
        self._ips: dict[str, str] = {}  # the results of `ip_of` that are in use
        self._moved_hosts: set[str] = set()
        self._auths: dict[tuple[str, str], BasicAuth] = {}  # the same for `auth_of`
        self._dashboard = ("", 0)  # the host name and the relay's port in `latest`
        self._certified: set[str] = set()  # the `certified_names` in `latest`
        self.certified_names: set[str] = set()  # the names and wildcards that have a certificate
        self._is_first = True
        self.pauses = Pauses()
        self.relay_port = 0
        self.latest = RouteTable()

    def forget(self) -> None:
        """Call this when a result of `ip_of` has changed."""
        for host in [host for host, ip in self._ips.items() if self._ip_of(host) != ip]:
            del self._ips[host]
            self._moved_hosts.add(host)

    def naming(self, directory: ServiceDirectory) -> "IngressRouter.Naming.ValueType":
        if self._names_all:
            return IngressRouter.ALL
        is_private = directory.is_private_by_default
        return IngressRouter.ON_REQUEST if is_private else IngressRouter.UNLESS_PRIVATE

    def table(self, directory: ServiceDirectory, now: float = 0.0) -> RouteTable:
        for _ in self.update_in_steps(directory, now):
            pass
        return self.latest

    def update_in_steps(self, directory: ServiceDirectory, now: float = 0.0) -> Iterator[None]:
        """Set `latest`. The first step reads all rows, so the directory may change between steps.

        Otherwise, a route that moves to another service could be missing from both.
        """
        changes, is_first, self._is_first = self._changes.read(directory), self._is_first, False
        outdated = self._outdated(directory, changes) | self.pauses.expire(now)
        guids = sorted(outdated, key=service_order)
        rows = [(g, directory.services.get(g), [*directory.instances(g)]) for g in guids]
        maintenance, has_tcp_changes = dict(directory.maintenance), False
        naming, dashboard = self.naming(directory), (directory.dashboard_host, self.relay_port)
        for guid, service, instances in rows:
            has_crashed = guid in changes.crashes
            paused = self.pauses.update(
                guid, service, instances, now, has_crashed=has_crashed, is_first_table=is_first
            )
            ports = self._service_ports(service, instances, paused) if service else {}
            _replace_run(self._ports, _port_order, service_order(guid), [*ports.values()])
            has_tcp_changes |= self._tcp.pop(guid, None) is not None
            claims = None
            if service and ports:
                claims = self._claims(service, ports, maintenance.get(service.domain, ()), naming)
                if tcp := _tcp_routes(service, ports):
                    self._tcp[guid], has_tcp_changes = tcp, True
            self._hosts.replace(guid, claims)
            yield
        affected, to_dashboard = self._hosts.take_affected(), dashboard_port(self.relay_port)
        if dashboard != self._dashboard:
            affected |= {self._dashboard[0], dashboard[0]} - {""}
            self._dashboard, served = dashboard, [to_dashboard] if dashboard[0] else []
            _replace_run(self._ports, _port_order, service_order(DASHBOARD), served)
        for hostname in sorted(affected):
            routes = self._hosts.routes_of(hostname)
            if hostname == dashboard[0]:
                routes = dashboard_routes(hostname, to_dashboard)
            _replace_run(self._http, lambda each: each.hostname, hostname, routes)
            yield
        all_tcp = self._winning_tcp_routes() if has_tcp_changes else self.latest.tcp
        self.latest = RouteTable(tuple(self._ports), tuple(self._http), all_tcp)

    def _outdated(self, directory: ServiceDirectory, changes: DirectoryChanges) -> set[str]:
        guids = changes.services | changes.instances_of | changes.crashes
        domains = changes.maintenance
        for key in [key for key, auth in self._auths.items() if self._auth_of(*key) != auth]:
            del self._auths[key]
            domains.add(key[0])
        guids.update(guid for domain in domains for guid in directory.services_in(domain))
        moved, self._moved_hosts = self._moved_hosts, set()
        for guid in directory.services if moved else ():
            if any(each.address in moved for each in directory.instances(guid)):
                guids.add(guid)
        changed, self._certified = self._certified ^ self.certified_names, self.certified_names
        for guid, service in directory.services.items() if changed else ():
            if any(is_covered(each.hostname, changed) for each in service.routes.http):
                guids.add(guid)
        return guids

    def _winning_tcp_routes(self) -> tuple[TcpRoute, ...]:
        by_port: dict[int, TcpRoute] = {}
        for guid in sorted(self._tcp, key=service_order):
            for route in self._tcp[guid]:
                by_port.setdefault(route.external_port, route)
        return tuple(by_port[port] for port in sorted(by_port))

    def _claims(
        self,
        service: Service,
        ports: Mapping[int, ServicePort],
        maintenance: Sequence[RouteMaintenance],
        naming: "IngressRouter.Naming.ValueType",
    ) -> HostClaims:
        routes = [
            HttpRoute(each.hostname, each.path, to, self._options(maintenance, to, each))
            for each in service.routes.http
            if (to := ports.get(each.port))
        ]
        names = automatic_names(service.process_guid, service.name, service.domain)
        is_named = self._domain and has_automatic_hostname(service, naming)
        hostnames = [f"{name}.{self._domain}" for name in names if is_named]
        entries = (entry_for(maintenance, each, "/") for each in hostnames)
        closed = maintenance_mode(next(filter(None, entries), None))
        return HostClaims(routes, hostnames, next(iter(ports.values())), closed, bool(service.name))

    def _options(
        self,
        maintenance: Sequence[RouteMaintenance],
        to: ServicePort,
        route: definition_pb2.HttpRoute,
    ) -> HttpOptions:
        secret = route.basic_auth_secret
        entry = entry_for(maintenance, route.hostname, route.path)
        return replace(
            options_of(route, self._certified),
            basic_auth=self._auth(to.domain, secret) if secret else None,
            maintenance=maintenance_mode(entry),
        )

    def _auth(self, domain: str, secret: str) -> BasicAuth:
        return self._auths.setdefault((domain, secret), self._auth_of(domain, secret))

    def _ip(self, host: str) -> str:
        if host not in self._ips:
            self._ips[host] = self._ip_of(host)
        return self._ips[host]

    def _service_ports(
        self, service: Service, instances: Sequence[ServiceInstance], paused: set[int]
    ) -> Mapping[int, ServicePort]:
        instances = sorted(instances, key=lambda each: (each.index, each.instance_guid))
        return {
            port.container_port: ServicePort(
                service.process_guid,
                service.domain,
                port.name,
                port.container_port,
                tuple(self._targets(service, port, instances)),
                is_paused=port.container_port in paused,
            )
            for port in service.ports
        }

    def _targets(
        self, service: Service, port: PortMapping, instances: Sequence[ServiceInstance]
    ) -> Iterator[RouteTarget]:
        chosen = preferred(instances)
        places = ((each, self._ip(each.address), _host_port(port, each)) for each in instances)
        reachable = [(each, ip, host_port) for each, ip, host_port in places if ip and host_port]
        ready = (each for each, _, _ in reachable if each.instance_guid in chosen)
        shares = weights(service.split, {e.instance_guid: e.definition_revision for e in ready})
        for each, ip, host_port in reachable:
            guid = each.instance_guid
            is_draining = guid not in chosen
            is_canary = 0 != service.split.canary_revision == each.definition_revision
            weight = shares.get(guid, 1)
            yield RouteTarget(guid, each.index, ip, host_port, is_draining, weight, is_canary)


def _tcp_routes(service: Service, ports: Mapping[int, ServicePort]) -> list[TcpRoute]:
    routes = (each for each in service.routes.tcp if each.port in ports)
    return [TcpRoute(each.external_port, ports[each.port], each.proxy_protocol) for each in routes]


def _replace_run(
    items: list[_Item], key_of: Callable[[_Item], Any], key: Any, new: Sequence[_Item]
) -> None:
    """Replace the items of a sorted list that have this key."""
    items[bisect_left(items, key, key=key_of) : bisect_right(items, key, key=key_of)] = new


def _host_port(port: PortMapping, instance: ServiceInstance) -> int:
    """Return the instance's host port for a service port, or 0.

    An instance of an earlier version serves until it is replaced, and may use another port number.
    So fall back to the port with the same name, and then to the instance's only port.
    """
    for mapped in instance.ports:
        if mapped.container_port == port.container_port:
            return mapped.host_port
    named = [mapped for mapped in instance.ports if mapped.name == port.name]
    only = named or (instance.ports if len(instance.ports) == 1 else [])
    return only[0].host_port if only else 0


def _port_order(port: ServicePort) -> tuple[bool, str]:
    return service_order(port.process_guid)

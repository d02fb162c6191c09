"""Builds the route table from the service directory. Pure.

Does not belong here: how the table is used (the emitters).
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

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
from diegod.models.network.instance_preference import preferred
from diegod.models.network.maintenance import entry_for
from diegod.models.network.service_directory import ChangeReader, ServiceDirectory
from diegod.models.network.services import automatic_names
from diegod.models.network.traffic_split import weights
from diegod.router.protection import automatic_routes, maintenance_mode, with_protected_paths
from diegod.router.route_options import options_of
from diegod.v1 import definition_pb2
from diegod.v1.definition_pb2 import PortMapping

#: Returns the users in a secret, given its domain and name.
_AuthOf = Callable[[str, str], BasicAuth]


def _no_users(domain: str, secret: str) -> BasicAuth:
    return BasicAuth(f"{domain}/{secret}")


class RouteTables:
    """Of a service that has not changed, its part is what was made before.

    `ip_of` a cell's host; "": it can't be found, so its instances get nothing. `domain`: each
    service is reached by its name in it, without a route; "": by its routes alone.
    """

    def __init__(
        self, ip_of: Callable[[str], str], domain: str = "", auth_of: _AuthOf = _no_users
    ) -> None:
        self._auth_of = auth_of
        self._ip_of = ip_of
        self._domain = domain
        self._changes = ChangeReader()
        self._made: dict[str, Mapping[int, ServicePort]] = {}  # by process guid

    def forget(self) -> None:
        """`ip_of` says something else now."""
        self._made.clear()

    def table(self, directory: ServiceDirectory) -> RouteTable:
        services = sorted(directory.services.values(), key=_priority)
        changes = self._changes.read(directory)
        for guid in changes.services | changes.instances_of:
            self._made.pop(guid, None)
        ports = {each.process_guid: self._ports(directory, each) for each in services}
        http: dict[tuple[str, str], HttpRoute] = {}
        tcp: dict[int, TcpRoute] = {}
        for service in services:
            own = ports[service.process_guid]
            for route in service.routes.http:
                if to := own.get(route.port):
                    key = (route.hostname, route.path)
                    http.setdefault(key, HttpRoute(*key, to, self._options(directory, to, route)))
            for each in service.routes.tcp:
                if to := own.get(each.port):
                    made = TcpRoute(each.external_port, to, each.proxy_protocol)
                    tcp.setdefault(each.external_port, made)
        for hostnames, to in self._by_name(services, ports):
            _add_automatic(http, hostnames, to, directory)
        return RouteTable(
            ports=tuple(port for each in ports.values() for port in each.values()),
            http=tuple(with_protected_paths([http[key] for key in sorted(http)])),
            tcp=tuple(tcp[port] for port in sorted(tcp)),
        )

    def _options(
        self, directory: ServiceDirectory, to: ServicePort, route: definition_pb2.HttpRoute
    ) -> HttpOptions:
        secret = route.basic_auth_secret
        entry = entry_for(directory.maintenance.get(to.domain, ()), route.hostname, route.path)
        return replace(
            options_of(route),
            basic_auth=self._auth_of(to.domain, secret) if secret else None,
            maintenance=maintenance_mode(entry),
        )

    def _by_name(
        self, services: Sequence[Service], ports: Mapping[str, Mapping[int, ServicePort]]
    ) -> Iterator[tuple[list[str], ServicePort]]:
        # A generated guid comes last, so that its name takes no host name from another guid.
        for service in sorted(services, key=lambda each: bool(each.name)) if self._domain else ():
            first = next(iter(ports[service.process_guid].values()), None)
            if first is not None:
                names = automatic_names(service.process_guid, service.name, service.domain)
                yield [f"{name}.{self._domain}" for name in names], first

    def _ports(self, directory: ServiceDirectory, service: Service) -> Mapping[int, ServicePort]:
        known = self._made.get(service.process_guid)
        if known is None:
            instances = sorted(
                directory.instances(service.process_guid),
                key=lambda each: (each.index, each.instance_guid),
            )
            made = {
                port.container_port: ServicePort(
                    service.process_guid,
                    service.domain,
                    port.name,
                    port.container_port,
                    tuple(self._targets(service, port, instances)),
                )
                for port in service.ports
            }
            known = self._made[service.process_guid] = made
        return known

    def _targets(
        self, service: Service, port: PortMapping, instances: Sequence[ServiceInstance]
    ) -> Iterator[RouteTarget]:
        chosen = preferred(instances)
        places = ((each, self._ip_of(each.address), _host_port(port, each)) for each in instances)
        reachable = [(each, ip, host_port) for each, ip, host_port in places if ip and host_port]
        ready = (each for each, _, _ in reachable if each.instance_guid in chosen)
        shares = weights(service.split, {e.instance_guid: e.definition_revision for e in ready})
        for each, ip, host_port in reachable:
            guid = each.instance_guid
            is_draining = guid not in chosen
            is_canary = 0 != service.split.canary_revision == each.definition_revision
            weight = shares.get(guid, 1)
            yield RouteTarget(guid, each.index, ip, host_port, is_draining, weight, is_canary)


def _add_automatic(
    http: dict[tuple[str, str], HttpRoute],
    hostnames: Sequence[str],
    to: ServicePort,
    directory: ServiceDirectory,
) -> None:
    """Add the routes of an LRP's automatic host names, unless a name has a route for `/`."""
    stored = directory.services[to.process_guid].routes.http
    own = [http[key] for each in stored if (key := (each.hostname, each.path)) in http]
    entries = (entry_for(directory.maintenance.get(to.domain, ()), e, "/") for e in hostnames)
    closed = maintenance_mode(next(filter(None, entries), None))
    for hostname in (each for each in hostnames if (each, "/") not in http):
        for route in automatic_routes(hostname, to, own, closed):
            http.setdefault((hostname, route.path), route)


def _host_port(port: PortMapping, instance: ServiceInstance) -> int:
    """An instance of an earlier version may have the port under another number. It serves until it
    is replaced, so what has the same name counts as well, and what is its only one."""
    for mapped in instance.ports:
        if mapped.container_port == port.container_port:
            return mapped.host_port
    named = [mapped for mapped in instance.ports if mapped.name == port.name]
    only = named or (instance.ports if len(instance.ports) == 1 else [])
    return only[0].host_port if only else 0


def _priority(service: Service) -> tuple[bool, str]:
    """Names differ in more than case to us, and not to DNS: who is written so comes first."""
    return service.process_guid != service.process_guid.lower(), service.process_guid

"""The route table, which maps routes to instances."""

from diegod.contracts.routes import RouteTable
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance, WatchServicesReply
from diegod.models.network.service_directory import ServiceDirectory
from diegod.router.table import RouteTables
from diegod.v1.definition_pb2 import HttpRoute, PortMapping, Routes, TcpRoute
from diegod.v1.record_pb2 import MappedPort

SERVING, DRAINING = ServiceInstance.SERVING, ServiceInstance.DRAINING


def service(
    guid: str, *http: HttpRoute, tcp: tuple[TcpRoute, ...] = (), port: int = 8080
) -> Service:
    return Service(
        process_guid=guid,
        domain="shop",
        virtual_address=f"240.0.{len(guid)}.0",
        ports=[PortMapping(name="http", container_port=port)],
        instances=2,
        routes=Routes(http=http, tcp=tcp),
    )


def instance(
    guid: str,
    index: int,
    state: ServiceInstance.State.ValueType = SERVING,
    port: int = 8080,
    *,
    suspect: bool = False,
) -> ServiceInstance:
    return ServiceInstance(
        instance_guid=f"{guid}-{index}",
        process_guid=guid,
        index=index,
        state=state,
        address=f"10.0.0.{index + 1}",
        ports=[MappedPort(name="http", container_port=port, host_port=61000 + index)],
        suspect=suspect,
    )


def made(*rows: Service | ServiceInstance, domain: str = "") -> RouteTable:
    directory = ServiceDirectory()
    services = [each for each in rows if isinstance(each, Service)]
    instances = [each for each in rows if isinstance(each, ServiceInstance)]
    directory.take(
        WatchServicesReply(services=services, instances=instances, rows_end=True, revision=7)
    )
    return RouteTables(lambda host: host, domain).table(directory)


def seen(table: RouteTable) -> dict[str, list[str]]:
    """Return the instances of each route, with draining instances in brackets."""
    found = {f"{each.hostname}{each.path}": each.to for each in table.http}
    found |= {str(each.external_port): each.to for each in table.tcp}
    return {
        name: [f"({t.index})" if t.is_draining else str(t.index) for t in to.targets]
        for name, to in found.items()
    }


def test_each_route_targets_the_instances_of_its_port() -> None:
    web = service(
        "web",
        HttpRoute(hostname="web.example.com", path="/", port=8080),
        HttpRoute(hostname="web.example.com", path="/no", port=1),
        tcp=(TcpRoute(external_port=25, port=8080, proxy_protocol=True),),
    )
    table = made(web, service("quiet"), instance("web", 1), instance("web", 0, DRAINING))
    assert seen(table) == {"web.example.com/": ["(0)", "1"], "25": ["(0)", "1"]}
    assert table.tcp[0].proxy_protocol
    assert [each.process_guid for each in table.ports] == ["quiet", "web"]
    assert table.http[0].to.targets[1].port == 61001


def test_an_instance_on_a_missing_cell_is_used_only_if_there_is_no_other() -> None:
    web = service("web", HttpRoute(hostname="a", path="/", port=8080))
    assert seen(made(web, instance("web", 0, suspect=True))) == {"a/": ["0"]}
    both = made(web, instance("web", 0, suspect=True), instance("web", 1))
    assert seen(both) == {"a/": ["(0)", "1"]}


def test_an_earlier_version_serves_under_its_own_port_until_it_is_replaced() -> None:
    web = service("web", HttpRoute(hostname="a", path="/", port=9090), port=9090)
    assert seen(made(web, instance("web", 0), instance("web", 1, port=9090))) == {"a/": ["0", "1"]}


def test_each_service_gets_an_automatic_host_name_under_the_dns_domain() -> None:
    table = made(
        service("Web"),
        service("web"),
        service("api", HttpRoute(hostname="web.localhost", path="/", port=8080)),
        domain="localhost",
    )
    leads = {each.hostname: each.to.process_guid for each in table.http}
    assert leads == {
        "api.localhost": "api",
        "api.shop.localhost": "api",
        "web.localhost": "api",  # an explicit route takes precedence
        "web.shop.localhost": "web",
    }


def test_a_name_adds_a_host_name_below_its_domain_only() -> None:
    first, second = service("db"), service("db-1")
    first.domain, second.name = "blog", "db"
    table = made(first, second, domain="apps.test")
    assert {each.hostname: each.to.process_guid for each in table.http} == {
        "db.apps.test": "db",
        "db.blog.apps.test": "db",
        "db-1.apps.test": "db-1",
        "db-1.shop.apps.test": "db-1",
        "db.shop.apps.test": "db-1",
    }


def test_the_ready_canaries_share_their_percentage() -> None:
    web = service("web", HttpRoute(hostname="a", path="/", port=8080))
    web.split.canary_revision, web.split.canary_percent = 9, 10
    old, canary, unready = instance("web", 0), instance("web", 1), instance("web", 2, DRAINING)
    canary.definition_revision = unready.definition_revision = 9
    targets = made(web, old, canary, unready).http[0].to.targets
    ready = [(each.weight, each.is_canary) for each in targets if not each.is_draining]
    assert ready == [(9, False), (1, True)]


def test_automatic_host_names_follow_the_definition_and_the_default_of_the_cluster():
    rows = {guid: service(guid) for guid in ("plain", "asks", "declines", "private")}
    rows["asks"].automatic_hostname, rows["declines"].automatic_hostname = True, False
    rows["private"].ports[0].public = False
    directory, tables = ServiceDirectory(), RouteTables(str, "apps.test")

    def named(of, **reply):
        directory.take(WatchServicesReply(**reply))
        return {each.to.process_guid for each in of.table(directory).http}

    assert named(tables, services=rows.values(), rows_end=True) == {"plain", "asks"}
    assert named(tables, is_private_by_default=True) == {"asks"}
    assert named(RouteTables(str, "localhost", names_all=True)) == rows.keys()
    assert named(tables, is_private_by_default=False) == {"plain", "asks"}


def test_only_a_deferred_redirect_follows_the_certificates() -> None:
    deferred = {"port": 8080, "https_redirect_when_certified": True}
    web = service(
        "web",
        HttpRoute(hostname="a.example.com", **deferred),
        HttpRoute(hostname="b.example.com", https_redirect=False, **deferred),
        HttpRoute(hostname="c.example.com", port=8080),
        HttpRoute(hostname="d.example.com", port=8080, https_redirect=True),
    )
    directory, tables = ServiceDirectory(), RouteTables(str)
    directory.take(WatchServicesReply(services=[web], rows_end=True, revision=7))
    for name, first in (("other.com", None), ("*.example.com", True), ("example.com", None)):
        tables.certified_names = {name}
        redirects = [each.options.https_redirect for each in tables.table(directory).http]
        assert redirects == [first, False, None, True]

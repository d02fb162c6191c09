"""Which names the containers of a scope resolve."""

from collections.abc import Sequence

from hypothesis import given
from hypothesis import strategies as st

from diegod.cellruntime.services.dns_names import ClusterNames
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance, WatchServicesReply
from diegod.models.network.feed_rows import service_callee
from diegod.models.network.reachability import AccessPolicy, Scope, share_network
from diegod.models.network.service_directory import ServiceDirectory
from diegod.v1.definition_pb2 import LrpDefinition, PortMapping
from diegod.v1.record_pb2 import AllowRule, Domain, NetworkPolicy

SHOP, BLOG = Scope.of("shop"), Scope.of("blog")


def service(
    guid: str,
    domain: str,
    block: int,
    *,
    name: str = "",
    aliases: Sequence[str] = (),
    networks: Sequence[str] = (),
    instances: int = 0,
    has_port: bool = True,
) -> Service:
    return Service(
        process_guid=guid,
        name=name,
        domain=domain,
        virtual_address=f"240.{block}.0.0",
        aliases=aliases,
        networks=networks,
        instances=instances,
        ports=[PortMapping(container_port=80)] * has_port,
    )


def view(
    scope: Scope,
    *services: Service,
    domains: Sequence[Domain] = (),
    instances: Sequence[ServiceInstance] = (),
) -> dict[str, str]:
    """Return the names that resolve through both layers, with their addresses."""
    directory = ServiceDirectory()
    policy = NetworkPolicy(domains=domains)
    directory.take(
        WatchServicesReply(services=services, instances=instances, policy=policy, rows_end=True)
    )
    names = ClusterNames()
    names.update(directory)
    layered = {**names.public(), **names.of_scope(scope)}
    return {name: " ".join(addresses) for name, addresses in layered.items() if addresses}


def test_short_names_and_aliases_resolve_only_inside_their_domain() -> None:
    db = service("Shop-DB", "shop", 1, name="db", aliases=["My_SQL", "a.example.com"], instances=1)
    outside = ["db.shop.internal", "shop-db.shop.internal"]
    inside = [*outside, "db", "db.internal", "shop-db", "shop-db.internal"]

    def with_instances(names: list[str]) -> dict[str, str]:
        return dict.fromkeys(names, "240.1.0.0") | {f"0.{name}": "240.1.0.1" for name in names}

    aliases = dict.fromkeys(["my_sql", "my_sql.internal", "a.example.com"], "240.1.0.0")
    assert view(SHOP, db) == with_instances(inside) | aliases
    assert view(BLOG, db) == with_instances(outside)


def test_an_allow_rule_gives_no_short_name() -> None:
    allowed = Domain(domain="shop", isolated=True, allow_rules=[AllowRule(from_domain="blog")])
    assert set(view(BLOG, service("db", "shop", 1), domains=[allowed])) == {"db.shop.internal"}


def test_a_name_wins_over_a_guid_an_alias_and_another_domain() -> None:
    names = view(
        SHOP,
        service("db", "blog", 1),
        service("cache", "blog", 2, instances=1),
        service("shop-db", "shop", 3, name="db"),
        service("web", "shop", 4, name="site", aliases=["db", "cache"]),
        service("shop-web", "shop", 5, name="web", aliases=["cache"]),
    )
    assert names["db"] == names["db.internal"] == "240.3.0.0"
    assert names["web"] == names["web.internal"] == names["web.shop.internal"] == "240.5.0.0"
    assert names["cache"] == names["cache.internal"] == "240.5.0.0 240.4.0.0"
    assert "0.cache.internal" not in names


def test_a_service_on_another_network_hides_its_namesake_in_another_domain() -> None:
    services = (
        service("db", "blog", 1, instances=2),
        service("shop-db", "shop", 2, name="db", networks=["back"], instances=1),
    )
    assert set(view(SHOP, *services)) == {f"{index}db.blog.internal" for index in ("", "0.", "1.")}
    assert view(Scope.of("shop", ["back", "front"]), *services)["db"] == "240.2.0.0"
    stand_in = service("proxy", "shop", 3, aliases=["db"])
    assert view(SHOP, *services, stand_in)["db.internal"] == "240.3.0.0"


def test_other_domains_resolve_only_what_they_may_reach() -> None:
    services = (
        service("web", "shop", 1),
        service("db", "shop", 2),
        service("worker", "shop", 3, has_port=False),
    )

    def resolved(*domains: Domain) -> set[str]:
        return {name.partition(".")[0] for name in view(BLOG, *services, domains=domains)}

    def isolated(*rules: AllowRule) -> Domain:
        return Domain(domain="shop", isolated=True, allow_rules=rules)

    assert resolved() == {"web", "db"}
    assert resolved(isolated()) == resolved(isolated(AllowRule(from_domain="wiki"))) == set()
    assert resolved(isolated(AllowRule(from_domain="blog", service="web"))) == {"web"}
    assert resolved(isolated(AllowRule(from_domain="blog", port=9))) == {"web", "db", "worker"}


def test_each_name_has_one_address_and_surplus_instances_have_names() -> None:
    surplus = ServiceInstance(
        instance_guid="a", process_guid="web", index=7, state=ServiceInstance.DRAINING
    )
    services = service("WEB", "shop", 1, instances=3), service("web", "shop", 2, instances=1)
    names = view(BLOG, *services, instances=[surplus])
    assert names == {
        "web.shop.internal": "240.2.0.0",
        "0.web.shop.internal": "240.2.0.1",
        "7.web.shop.internal": "240.2.0.8",
    }


def test_names_that_are_invalid_in_dns_are_omitted() -> None:
    aliases = ["a b", "a\nserver=/com/", "*.com", "a..b", "", ".".join(["a" * 63] * 4)]
    long_guid = service("x" * 64, "shop", 1, name="db", aliases=aliases)
    assert set(view(SHOP, long_guid)) == {"db", "db.internal", "db.shop.internal"}


def test_a_shared_network_has_the_names_of_other_domains_but_own_names_win() -> None:
    edge = {"networks": ["front/edge"], "has_port": False}
    names = view(
        Scope.of("front", ["edge"]),
        service("blog-1a", "blog", 1, name="blog", aliases=["www", "db.shop.internal"], **edge),
        service("db-1a", "blog", 2, name="db", aliases=["www"], **edge),
        service("db", "front", 3, networks=["edge"]),
        service("cache-1a", "blog", 4, name="cache", **edge),
        service("cache", "front", 5, networks=["back"]),
        service("private", "blog", 6, has_port=False),
        service("blog", "stranger", 7),
    )
    assert names["blog"] == names["blog.internal"] == names["blog.blog.internal"] == "240.1.0.0"
    assert (names["db"], names["db.blog.internal"]) == ("240.3.0.0", "240.2.0.0")
    assert names["www"] == "240.1.0.0 240.2.0.0"
    assert not {"cache", "cache.internal", "private", "db.shop.internal"} & names.keys()


def container(index: int, address: str, state: str = "SERVING", **fields) -> ServiceInstance:
    return ServiceInstance(
        instance_guid=address,
        process_guid="web",
        index=index,
        state=state,
        container_address=address,
        **fields,
    )


def test_docker_style_names_resolve_to_containers() -> None:
    web = service("web", "shop", 1, instances=3)
    web.dns_mode = LrpDefinition.CONTAINER_NAMES
    rows = [container(0, "10.0.0.1", stopping=True), container(0, "10.0.0.2")]
    rows += [container(1, "10.0.0.3", "STARTING"), container(2, "1.1.1.1 example.com")]
    names = view(SHOP, web, instances=rows)
    assert names["web"] == names["web.shop_default"] == "240.1.0.0"
    assert names["shop-web-1"] == names["web-0"] == names["tasks.web"] == "10.0.0.2"
    assert (names["shop-web-2"], names["shop-web-3"]) == ("10.0.0.3", "240.1.0.3")
    assert names["shop-web-1.shop_default"] == "10.0.0.2 10.0.0.1"
    assert not view(BLOG, web, instances=rows).keys() & {"shop-web-1", "tasks.web"}

    web.dns_mode = LrpDefinition.ROUND_ROBIN
    assert view(SHOP, web, instances=rows)["web"] == "10.0.0.2"
    assert view(SHOP, web, instances=rows[2:])["web"] == "10.0.0.3"  # none is ready
    assert "web" not in view(SHOP, web)


_WORDS = st.sampled_from(["a", "b", "c", "0"])
_NETWORKS = st.lists(st.sampled_from(["front", "back", "a/back"]), max_size=2)


@st.composite
def _services(draw: st.DrawFn) -> list[Service]:
    return [
        service(
            guid,
            draw(_WORDS),
            block,
            name=draw(_WORDS),
            aliases=draw(st.lists(_WORDS, max_size=2)),
            networks=draw(_NETWORKS),
            instances=draw(st.integers(0, 2)),
            has_port=draw(st.booleans()),
        )
        for block, guid in enumerate(draw(st.lists(_WORDS, unique=True)))
    ]


_RULES = st.builds(AllowRule, from_domain=_WORDS, service=_WORDS, port=st.integers(0, 1))
_DOMAINS = st.builds(Domain, domain=_WORDS, isolated=st.booleans(), allow_rules=st.lists(_RULES))


@given(st.builds(Scope.of, _WORDS, _NETWORKS), _services(), st.lists(_DOMAINS, max_size=3))
def test_no_name_resolves_to_a_service_that_the_scope_may_not_reach(
    scope: Scope, services: list[Service], domains: list[Domain]
) -> None:
    policy = AccessPolicy(NetworkPolicy(domains=domains))
    for name, addresses in view(scope, *services, domains=domains).items():
        for address in addresses.split():
            target = services[int(address.split(".")[1])]
            assert policy.access(scope, service_callee(target)).is_any
            is_neighbour = share_network(scope, service_callee(target).scope)
            assert name.endswith(f".{target.domain}.internal") or is_neighbour

"""The DNS servers of a cell, with real dnsmasq processes on loopback."""

import asyncio
import os
import signal
import socket
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path
from random import Random

import pytest
import pytest_asyncio

from diegod.cellruntime.network.local_containers import LocalContainer
from diegod.cellruntime.services import dns_servers, dnsmasq
from diegod.cellruntime.services.dns_servers import DNS_PORT, DnsServers
from diegod.cellruntime.services.dns_updates import DnsUpdates
from diegod.contracts.backend import DNS_QUERIES_PER_S_MAX
from diegod.internal.v1.ring_pb2 import Service, WatchServicesReply
from diegod.models.network.reachability import Scope
from diegod.models.network.service_directory import ServiceDirectory
from diegod.v1.definition_pb2 import PortMapping
from diegod.v1.record_pb2 import AllowRule, Domain, NetworkPolicy
from diegod.world import background
from tests.cluster.waiting import until
from tests.dns_client import (
    AAAA,
    HTTPS,
    MX,
    NXDOMAIN,
    PTR,
    TXT,
    A,
    Upstream,
    query,
    resolve,
    resolve_with,
    upstream_server,
)

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(background.find_program(dnsmasq.PROGRAM) is None, reason="needs dnsmasq"),
]

SHOP, BLOG, BACK = Scope.of("shop"), Scope.of("blog"), Scope.of("shop", ["back"])
CORP = Scope.of("corp")
OUTSIDE = {
    "primary.corp.internal": "192.0.2.7",
    "example.com": "192.0.2.8",
    "www.db.example.com": "192.0.2.9",
    "wiki": "192.0.2.10",
}


def service(
    guid: str, domain: str, block: int, name: str = "", aliases: Sequence[str] = (), count: int = 1
) -> Service:
    return Service(
        process_guid=guid,
        name=name,
        domain=domain,
        virtual_address=f"240.{block}.0.0",
        ports=[PortMapping(container_port=80)],
        instances=count,
        aliases=aliases,
    )


def directory_of(*services: Service) -> ServiceDirectory:
    directory = ServiceDirectory()
    directory.take(WatchServicesReply(services=services, rows_end=True, revision=1))
    return directory


def lookup(address: str, name: str, kind: int = A, tcp: bool = False) -> str:
    return resolve((address, DNS_PORT), name, kind, tcp=tcp)


def pids(directory: Path) -> dict[str, int]:
    return {file.stem: int(file.read_text()) for file in directory.glob("dns/*.pid")}


def unique_address(directory: Path, label: str) -> str:
    return DnsServers(directory, f"{directory}/{label}").shared_address


@pytest.fixture
def upstream() -> Iterator[Upstream]:
    with upstream_server(OUTSIDE) as server:
        yield server


@pytest.fixture
def directory(tmp_path: Path) -> Iterator[Path]:
    yield tmp_path
    dns_servers.remove(tmp_path)


@pytest_asyncio.fixture
async def servers(directory: Path, upstream: Upstream) -> AsyncIterator[DnsServers]:
    opened = DnsServers(directory, str(directory), [upstream.address])
    await opened.open()
    yield opened


@pytest.mark.parametrize("tcp", [False, True])
async def test_each_scope_resolves_its_own_names(servers: DnsServers, tcp: bool) -> None:
    services = directory_of(
        service("db", "blog", 1, count=3),
        service("shop-db", "shop", 2, "db", ["Data_Base", "pool"]),
        service("cache", "shop", 3, aliases=["pool"]),
    )
    at = await servers.update(services, [SHOP, BLOG, BACK])
    shared = servers.shared_address
    assert len({*at.values(), shared}) == 4
    expected = {
        (at[SHOP], "db"): "240.2.0.0",
        (at[SHOP], "DB.Internal"): "240.2.0.0",
        (at[SHOP], "0.db"): "240.2.0.1",
        (at[SHOP], "2.db.internal"): NXDOMAIN,
        (at[SHOP], "2.db.blog.internal"): "240.1.0.3",
        (at[SHOP], "data_base"): "240.2.0.0",
        (at[SHOP], "pool"): "240.2.0.0 240.3.0.0",
        (at[BLOG], "db"): "240.1.0.0",
        (at[BLOG], "db.shop.internal"): "240.2.0.0",
        (at[BLOG], "cache.shop.internal"): "240.3.0.0",
        (at[BACK], "db"): NXDOMAIN,
        (at[BACK], "db.internal"): NXDOMAIN,
        (at[BACK], "db.shop.internal"): NXDOMAIN,
        (at[BACK], "0.db.shop.internal"): NXDOMAIN,
        (at[BACK], "db.blog.internal"): "240.1.0.0",
        (shared, "db.blog.internal"): "240.1.0.0",
    }
    if tcp:
        del expected[at[SHOP], "2.db.internal"]  # it is forwarded, and the mock has no TCP
    else:
        expected[at[BLOG], "cache.internal"] = expected[shared, "db.internal"] = NXDOMAIN
    if tcp and not dnsmasq.has_subdomain_patterns():
        del expected[at[BACK], "db"]  # it is forwarded, and the mock has no TCP
    assert {key: lookup(*key, tcp=tcp) for key in expected} == expected


async def test_only_exact_names_are_claimed(servers: DnsServers, upstream: Upstream) -> None:
    services = directory_of(
        service("corp", "blog", 1),
        service("com", "blog", 2, aliases=["db.example.com"]),
        service("wiki", "blog", 3),
    )
    at = await servers.update(services, [SHOP, BLOG])
    for address in (at[SHOP], servers.shared_address):
        assert {name: lookup(address, name) for name in OUTSIDE} == OUTSIDE
    own = {**OUTSIDE, "wiki": "240.3.0.0", "com": "240.2.0.0", "db.example.com": "240.2.0.0"}
    claimed = [(at[BLOG], "corp.internal"), (at[BLOG], "0.corp.blog.internal")]
    if dnsmasq.has_subdomain_patterns():
        claimed += [(at[BLOG], name) for name in ("com", "0.com", "db.example.com")]
        claimed += [(at[SHOP], name) for name in ("corp.blog.internal", "0.corp.blog.internal")]
    else:
        own["primary.corp.internal"] = NXDOMAIN
    assert {name: lookup(at[BLOG], name) for name in own} == own

    upstream.names.clear()
    for address, name in claimed:
        assert [lookup(address, name, kind) for kind in (AAAA, MX, TXT, HTTPS)] == [""] * 4, name
    assert upstream.names == []


async def test_a_change_applies_when_update_returns(servers: DnsServers) -> None:
    services = directory_of()
    for block in range(1, 20):
        assert services.take(WatchServicesReply(services=[service("db", "blog", block)]))
        at = await servers.update(services, [SHOP, BLOG])
        assert {lookup(each, "db.blog.internal") for each in at.values()} == {f"240.{block}.0.0"}

    closed = Domain(domain="blog", isolated=True)
    services.take(WatchServicesReply(policy=NetworkPolicy(domains=[closed])))
    assert await servers.update(services, [SHOP, BLOG]) == at
    assert lookup(at[SHOP], "db.blog.internal") == NXDOMAIN
    assert lookup(at[BLOG], "db.blog.internal") == "240.19.0.0"

    closed.allow_rules.append(AllowRule(from_domain="shop"))
    services.take(WatchServicesReply(policy=NetworkPolicy(domains=[closed])))
    await servers.update(services, [SHOP, BLOG])
    assert lookup(at[SHOP], "db.blog.internal") == "240.19.0.0"
    assert lookup(servers.shared_address, "db.blog.internal") == NXDOMAIN

    services.expect_snapshot()
    services.take(WatchServicesReply(rows_end=True))
    await servers.update(services, [SHOP, BLOG])
    assert {lookup(each, "db.blog.internal") for each in at.values()} == {NXDOMAIN}


async def test_a_tcp_connection_does_not_keep_old_names(
    servers: DnsServers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dnsmasq, "TCP_GRACE_S", 0)
    at = await servers.update(directory_of(service("db", "shop", 1)), [SHOP, BLOG])
    with (
        socket.create_connection((at[SHOP], DNS_PORT), 5) as own,
        socket.create_connection((at[BLOG], DNS_PORT), 5) as other,
    ):
        assert resolve_with(own, "db") == resolve_with(other, "db.shop.internal") == "240.1.0.0"
        await servers.update(directory_of(service("db", "shop", 2)), [SHOP, BLOG])
        await servers.keep_running()
        assert own.recv(1) == b""
        until("the new address", lambda: resolve_with(other, "db.shop.internal") == "240.2.0.0")


async def test_servers_are_adopted_restarted_and_stopped(
    servers: DnsServers, directory: Path, upstream: Upstream
) -> None:
    services = directory_of(service("db", "shop", 1))
    at = await servers.update(services, [SHOP, BLOG])
    before = pids(directory)

    successor = DnsServers(directory, str(directory), [upstream.address])
    await successor.open()
    await successor.keep_running()
    assert (successor.shared_address, pids(directory)) == (servers.shared_address, before)
    assert lookup(at[BLOG], "db.shop.internal") == lookup(at[SHOP], "db") == "240.1.0.0"

    with socket.create_connection((at[SHOP], DNS_PORT), 5) as client:
        assert resolve_with(client, "db") == "240.1.0.0"  # this child process survives the kill
        for pid in before.values():
            os.kill(pid, signal.SIGKILL)
        cmdlines = [Path(f"/proc/{pid}/cmdline") for pid in before.values()]
        until("they exit", lambda: not any(_has_content(each) for each in cmdlines))
        await successor.keep_running()
    assert lookup(at[BLOG], "db.shop.internal") == lookup(at[SHOP], "db") == "240.1.0.0"

    assert await successor.update(services, [SHOP]) == {SHOP: at[SHOP]}
    with pytest.raises(ConnectionRefusedError):
        lookup(at[BLOG], "db.shop.internal")
    assert await successor.update(services, [SHOP, BLOG]) == at
    assert lookup(at[BLOG], "db.shop.internal") == "240.1.0.0"
    dns_servers.remove(directory)
    for address in (at[SHOP], successor.shared_address):
        with pytest.raises(ConnectionRefusedError):
            lookup(address, "db.shop.internal")


def _has_content(file: Path) -> bool:
    try:
        return bool(file.read_bytes())
    except OSError:
        return False


async def test_an_address_that_is_in_use_is_skipped(
    servers: DnsServers, directory: Path, upstream: Upstream
) -> None:
    twin = DnsServers(directory / "twin", str(directory), [upstream.address])
    try:
        await twin.open()
        first = await servers.update(directory_of(service("db", "shop", 1)), [SHOP])
        second = await twin.update(directory_of(service("db", "shop", 2)), [SHOP])
        assert twin.shared_address != servers.shared_address
        assert (lookup(first[SHOP], "db"), lookup(second[SHOP], "db")) == ("240.1.0.0", "240.2.0.0")
    finally:
        dns_servers.remove(directory / "twin")


async def test_the_gateway_of_another_backend_answers_like_the_shared_server(
    directory: Path, upstream: Upstream
) -> None:
    plugin = unique_address(directory, "plugin")
    servers = DnsServers(directory, str(directory), [upstream.address], [plugin])
    await servers.open()
    await servers.update(directory_of(service("db", "shop", 1)), [])
    assert lookup(plugin, "db.shop.internal") == "240.1.0.0"
    assert lookup(plugin, "example.com") == OUTSIDE["example.com"]


async def test_unanswered_queries_of_one_client_do_not_affect_others(
    servers: DnsServers, directory: Path, upstream: Upstream
) -> None:
    at = await servers.update(directory_of(service("db", "blog", 1)), [SHOP, BLOG])
    batch = 50  # fits into a socket's buffer
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        async with asyncio.timeout(60):
            for number in range(1, 2 * DNS_QUERIES_PER_S_MAX + 1):
                client.sendto(query(f"n{number}.silent.test"), (at[SHOP], DNS_PORT))
                while number % batch == 0 and len(upstream.names) < number:
                    await asyncio.sleep(0.001)
    for address in at.values():
        assert lookup(address, "example.com") == OUTSIDE["example.com"]
        assert lookup(address, "db.blog.internal") == "240.1.0.0"
    for pid in pids(directory).values():
        assert len(list(Path(f"/proc/{pid}/fd").iterdir())) < 200


@pytest.mark.parametrize("failures", [3, 4])
async def test_a_failed_start_is_retried_three_times(
    directory: Path, monkeypatch: pytest.MonkeyPatch, failures: int
) -> None:
    """The real failure needs an interface that disappears within the same millisecond."""
    message, attempts = "failed to find list of interfaces", directory / "attempts"
    wrapper = directory / "wrapper"
    wrapper.write_text(
        "#!/bin/sh\n"
        f'[ "$1" = -C ] && echo >>{attempts} && [ "$(wc -l <{attempts})" -le {failures} ]'
        f" && echo {message} && exit 5\n"
        f'exec {dnsmasq.find()} "$@"\n'
    )
    wrapper.chmod(0o755)
    monkeypatch.setattr(dnsmasq, "find", lambda: str(wrapper))
    servers = DnsServers(directory, str(directory))
    if failures == 4:
        with pytest.raises(background.BackgroundError, match=message):
            await servers.open()
    else:
        await servers.open()
        at = await servers.update(directory_of(service("db", "shop", 1)), [SHOP])
        assert lookup(at[SHOP], "db") == "240.1.0.0"


async def test_a_missing_dnsmasq_is_reported(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dnsmasq, "PROGRAM", "no-such-dnsmasq")
    with pytest.raises(background.BackgroundError, match="apt-get install dnsmasq-base"):
        await DnsServers(directory, "cell").open()


async def test_a_slow_reload_delays_only_new_containers(
    servers: DnsServers, directory: Path
) -> None:
    services, has_finished = directory_of(), asyncio.Event()
    updates, containers = DnsUpdates(services, has_finished.set), {"a": LocalContainer("", SHOP)}
    first = await updates.update(servers, [SHOP], {})
    services.take(WatchServicesReply(services=[service("db", "shop", 1)]))
    os.kill(pids(directory)["shared"], signal.SIGSTOP)
    try:
        assert await updates.update(servers, [SHOP], containers) == first
    finally:
        os.kill(pids(directory)["shared"], signal.SIGCONT)
    await asyncio.wait_for(has_finished.wait(), 30)
    assert (await updates.update(servers, [SHOP], containers)).containers == containers
    assert lookup(first.resolvers[SHOP], "db") == "240.1.0.0"


needs_patterns = pytest.mark.skipif(
    not (background.find_program(dnsmasq.PROGRAM) and dnsmasq.has_subdomain_patterns()),
    reason="needs dnsmasq 2.86",
)


@needs_patterns
@pytest.mark.parametrize("seed", range(3))
async def test_a_server_with_a_base_answers_like_one_without(
    directory: Path, upstream: Upstream, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    """The services claim and release names that the upstream server also resolves."""
    random, labels = Random(seed), ("primary", "wiki", "corp", "db")
    names = [*OUTSIDE, "db.example.com", *(f"{x}.corp.internal" for x in labels), *labels]
    names += [f"{index}.{name}" for name in names for index in (0, 1)]
    reverse = [f"0.0.{block}.240.in-addr.arpa" for block in range(1, 6)]
    questions = [*((n, kind) for n in names for kind in (A, AAAA)), *((n, PTR) for n in reverse)]
    monkeypatch.setattr(dns_servers, "_OVERLAY_SHARE_MAX", 0.5)
    fixed = [service(f"fixed-{n}", "corp", 10 + n) for n in range(4)]
    pair = [
        DnsServers(each, str(each), [upstream.address]) for each in (directory, directory / "b")
    ]
    current: dict[str, Service] = {}
    try:
        for each in pair:
            await each.open()
        for _ in range(12):
            label, aliases = random.choice(labels), random.sample(["db.example.com", "wiki"], 1)
            block = random.choice(sorted({*range(1, 6)} - {*map(_block, current.values())}))
            if current.pop(label, None) is None or random.random() < 0.5:
                current[label] = service(label, "corp", block, "", aliases, random.randint(1, 2))
            answers = []
            for each, base_from in zip(pair, (1, 10**6), strict=True):
                monkeypatch.setattr(dns_servers, "BASE_FROM_NAMES", base_from)
                at = await each.update(directory_of(*fixed, *current.values()), [CORP, SHOP])
                answers.append({(s, *q): lookup(at[s], *q) for s in at for q in questions})
            for each in answers:  # a public address has several reverse names, in no fixed order
                each |= {key: each[key] != NXDOMAIN for key in each if key[::2] == (SHOP, PTR)}
            assert answers[0] == answers[1]
    finally:
        dns_servers.remove(directory / "b")


def _block(of: Service) -> int:
    return int(of.virtual_address.split(".")[1])


@needs_patterns
async def test_a_change_among_many_names_does_not_reload_them(
    servers: DnsServers, directory: Path, upstream: Upstream
) -> None:
    def bases() -> dict[str, int]:
        return {each.name: each.stat().st_ino for each in directory.glob("dns/*-base.hosts")}

    many = [service(f"web-{n}", "shop", 1 + n, count=50) for n in range(60)]
    await servers.update(directory_of(*many), [SHOP])
    before = bases()
    changed = directory_of(service("db", "shop", 99), *many[1:])
    address = (await servers.update(changed, [SHOP]))[SHOP]
    assert len(before) == 2
    assert bases() == before
    expected = {"db": "240.99.0.0", "web-1": "240.2.0.0", "web-0.shop.internal": NXDOMAIN}
    assert {name: lookup(address, name) for name in expected} == expected
    assert upstream.names == ["web-0.shop.internal"]

    restarted = DnsServers(directory, str(directory), [upstream.address])
    await restarted.open()
    assert lookup(address, "web-1.shop.internal", tcp=True) == "240.2.0.0"
    await restarted.update(directory_of(many[0]), [])
    assert pids(directory).keys() == {"shared"}

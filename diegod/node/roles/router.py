"""The router role (ingress), assembled from its settings and plugins.

A cell also runs a router next to its agent if `[cell] router` is set.
"""

import asyncio
import os
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

import structlog

from diegod.cellruntime.network.host_view import read_host
from diegod.cellruntime.network.programs import NetworkError
from diegod.config.schema import Settings
from diegod.contracts.routes import RouteEmitter
from diegod.haproxy.proxy import PROGRAM, Haproxy
from diegod.models.validation.network_node_rules import HOST_ADDRESSES_MAX
from diegod.node.metrics.health import Ready, of_router
from diegod.node.plugins import load_all_plugins
from diegod.node.roles.floating import add_floating_addresses, remove_floating_addresses
from diegod.node.roles.host_faults import ProgramWatch, source_address
from diegod.node.roles.mesh import feed_of, make_mesh
from diegod.node.roles.pending_reboot import RebootWatch
from diegod.process import identity
from diegod.process.disk_probe import DiskProbe
from diegod.process.endpoints import endpoints_file, known_endpoints
from diegod.process.host_shutdown import is_shutting_down
from diegod.process.live_value import LiveValue
from diegod.process.renewal import exit_on_machine_removal, maintain_cluster_access
from diegod.process.statuses import HOST_FAULT, PERMANENT_FAILURE, StartError
from diegod.router.acme import AcmeCertificates, SharedCertificates
from diegod.router.dashboard_relay import RouterDashboardRelay
from diegod.router.dns_provider import DnsProvider
from diegod.router.entrances import RouterEntrances
from diegod.router.history import RouterHistory
from diegod.router.https.plan import AcmePolicy
from diegod.router.https.served import ServedCertificates
from diegod.router.lego import Lego
from diegod.router.registration import keep_registered, withdraw
from diegod.router.reporting import keep_reporting
from diegod.router.service import Router
from diegod.rpc.client import ClusterClient
from diegod.rpc.node_alarms import NodeAlarms
from diegod.rpc.ring import RingClient
from diegod.rpc.service_feed import ServiceFeed
from diegod.rpc.traffic import TrafficReports
from diegod.security.identity import Role
from diegod.telemetry.health import Health
from diegod.wireguard.mesh import Mesh
from diegod.world import Clock, Ids, background

_log = structlog.get_logger("router")

_AGAIN_S = 1.0
_LAST_REQUESTS_S, _POLL_S = 5.0, 0.1
#: This file marks the directory of a router that a cell runs.
_IN_CELL = "in-cell"
_DEFAULT: Mapping[str, Mapping[str, object]] = {"haproxy": {}}


async def run(live: LiveValue[Settings], clock: Clock, ids: Ids, ready: Ready) -> None:
    settings = live.current
    who = identity.load(settings, Role.ROUTER, clock)
    dialer = who.dialer()
    data = Path(settings.node.data_dir)
    endpoints = known_endpoints(settings.cluster.endpoints, data)
    cluster = ClusterClient(dialer, endpoints, clock, ids)
    bbs = RingClient(cluster)
    alarms = NodeAlarms(bbs)
    alarms.add_source(RebootWatch("router", settings, clock).alarms)
    disk = DiskProbe(endpoints_file(data))
    alarms.add_source(disk.alarms)
    mesh = make_mesh(settings, bbs, data)
    if mesh is not None:
        alarms.add_source(mesh.alarms)
    feed = feed_of(bbs, mesh, own_host=settings.node.advertise)
    router = make_router(settings, feed, bbs, clock)
    add_floating_addresses(router, settings, router_directory(settings), alarms)
    (router_directory(settings) / _IN_CELL).unlink(missing_ok=True)
    _add_alarms(alarms, router, settings)
    ip = await asyncio.to_thread(source_address, settings)
    router.registration.ip = "" if ":" in ip else ip
    router.registration.addresses[:] = await asyncio.to_thread(_own_addresses, settings, ip)
    traffic = TrafficReports(bbs, router.requests, from_outside=True)

    def health() -> Health:
        status = router.status()
        if mesh is not None:
            status = replace(status, problems={**status.problems, "mesh": mesh.problem})
        return of_router(status, who.source, traffic.counts)

    keeping = maintain_cluster_access(who.source, cluster, clock, ids, data)
    registering = asyncio.gather(
        keep_registered(bbs, router.registration),
        _keep_reporting(bbs, router, mesh),
        alarms.keep_reporting(),
        disk.keep_probing(),
    )
    history = RouterHistory(data, router, clock)
    telling = asyncio.gather(
        traffic.keep(), registering, history.run(bbs), *([mesh.keep()] if mesh is not None else [])
    )
    announcing = asyncio.create_task(_announce(router, lambda: ready(health)))
    try:
        async with exit_on_machine_removal(keeping):
            await router.run()
    finally:
        telling.cancel()
        announcing.cancel()
        await history.close()
        await asyncio.create_task(_hand_over_at_shutdown(settings))
        await router.close()
        await bbs.close()
        await dialer.close()


async def _hand_over_at_shutdown(settings: Settings) -> None:
    """Release the floating addresses while the network is up, and finish the requests in flight.

    keepalived and HAProxy outlive the router, so systemd would kill them only at the very end.
    """
    if not await is_shutting_down():
        return
    directory = router_directory(settings).absolute()
    await asyncio.to_thread(remove_floating_addresses, directory)
    proxy = Haproxy(directory / PROGRAM)
    await asyncio.to_thread(proxy.retire)
    for _ in range(round(_LAST_REQUESTS_S / _POLL_S)):
        if not await asyncio.to_thread(proxy.is_running):
            return
        await asyncio.sleep(_POLL_S)


def _own_addresses(settings: Settings, source: str) -> list[str]:
    """Return the addresses from which cells may see this router's connections. Blocking."""
    found = [source, settings.node.advertise]  # the second may be that of a NAT gateway
    with suppress(NetworkError):
        found += read_host(()).addresses
    valid = []
    for each in found:
        with suppress(ValueError):  # a host name
            valid.append(str(ip_address(each.partition("%")[0])))
    return [*dict.fromkeys(valid)][:HOST_ADDRESSES_MAX]


def _add_alarms(alarms: NodeAlarms, router: Router, settings: Settings) -> None:
    alarms.add_source(router.alarms)
    if PROGRAM in (settings.router.emitters or _DEFAULT):
        alarms.add_source(ProgramWatch([PROGRAM]).alarms)


async def _keep_reporting(bbs: RingClient, router: Router, mesh: Mesh | None) -> None:
    await keep_reporting(bbs, lambda: router.report({"mesh": mesh.problem if mesh else ""}))


async def _announce(router: Router, ready: Callable[[], None]) -> None:
    """Report the router as ready once it has passed the current routes to its emitters."""
    await router.begun()
    ready()
    _log.info("router.started", problems=router.status().problems)


@asynccontextmanager
async def embedded_router(
    settings: Settings,
    bbs: RingClient,
    clock: Clock,
    ids: Ids,
    mesh: Mesh | None,
    alarms: NodeAlarms,
) -> AsyncIterator[Router | None]:
    """Set up the router that runs inside a cell, if the settings enable it.

    Only routers may read private keys, so a cell that shares HTTPS certificates also needs a router
    certificate. Raises StartError.
    """
    if not settings.cell.router:
        await asyncio.to_thread(_remove_former_router, settings)
        has_none = settings.roles and "router" not in settings.roles
        withdrawing = asyncio.create_task(withdraw(bbs)) if has_none else None
        try:
            yield None
        finally:
            if withdrawing is not None:
                withdrawing.cancel()
        return
    dialer, sharing, keeping = None, bbs, []
    if settings.router.acme.email:
        who = identity.load(settings, Role.ROUTER, clock)
        dialer = who.dialer()
        data = Path(settings.node.data_dir)
        endpoints = known_endpoints(settings.cluster.endpoints, data)
        cluster = ClusterClient(dialer, endpoints, clock, ids)
        sharing = RingClient(cluster)
        keeping.append(maintain_cluster_access(who.source, cluster, clock, ids, data))
    feed = feed_of(bbs, mesh, own_host=settings.node.advertise)
    router = make_router(settings, feed, sharing, clock)
    add_floating_addresses(router, settings, router_directory(settings), alarms)
    (router_directory(settings) / _IN_CELL).touch()
    _add_alarms(alarms, router, settings)
    keeping.append(TrafficReports(bbs, router.requests, from_outside=True).keep())
    keeping.append(keep_registered(bbs, router.registration))
    history = RouterHistory(Path(settings.node.data_dir), router, clock)
    keeping.append(history.run(bbs))
    keeping.append(_keep_reporting(bbs, router, mesh))
    running = [asyncio.create_task(each) for each in (_run_again_and_again(router), *keeping)]
    try:
        yield router
    finally:
        for each in running:
            each.cancel()
        await history.close()
        await asyncio.create_task(_hand_over_at_shutdown(settings))
        await router.close()
        if dialer is not None:
            await sharing.close()
            await dialer.close()


def _remove_former_router(settings: Settings) -> None:
    """Stop a router that this cell used to run.

    After `cell.router` is disabled, the proxy would continue to serve outdated routes.
    """
    marker = router_directory(settings) / _IN_CELL
    if os.path.exists(marker):
        remove(settings)
        marker.unlink(missing_ok=True)


async def _run_again_and_again(router: Router) -> None:
    """Restart the router whenever it fails.

    Inside a cell no supervisor does that, so the routes would never be updated again.
    """
    while True:
        try:
            await router.run()
        except Exception:
            _log.exception("router.failed", again_s=_AGAIN_S)
        await asyncio.sleep(_AGAIN_S)


def make_router(settings: Settings, feed: ServiceFeed, sharing: RingClient, clock: Clock) -> Router:
    """Create the router.

    Raises StartError if an emitter cannot be created, because its routes would be unreachable.
    """
    named = settings.router.emitters or _DEFAULT
    folder = router_directory(settings)
    emitters = {name: _emitter(name, given, folder / name) for name, given in named.items()}
    certificates = _served_certificates(settings, sharing, clock)
    router = Router(feed, emitters, settings.router.domain, certificates, users=sharing)
    router.entrances = RouterEntrances(folder)
    router.dashboard = RouterDashboardRelay(sharing.cluster)
    return router


def _served_certificates(
    settings: Settings, sharing: SharedCertificates, clock: Clock
) -> ServedCertificates:
    domain, acme, dns = settings.router.domain, settings.router.acme, settings.router.acme.dns
    directory = Path(settings.router.certificates) if settings.router.certificates else None
    if not acme.email:
        return ServedCertificates(clock, domain, directory)
    provider, wildcards = None, frozenset[str]()
    if dns.provider:
        provider = DnsProvider(
            dns.provider, dns.credentials_file, dns.resolvers, dns.check_propagation, dns.timeout_s
        )
        wildcards = frozenset(dns.wildcards or [f"*.{domain}"])
    lego = Lego(acme.email, acme.server, acme.ca_file, provider)
    policy = AcmePolicy(acme.server, wildcards, domain, acme.automatic_per_week)
    orders = AcmeCertificates(sharing, lego, policy, settings.node.id, clock)
    return ServedCertificates(clock, domain, directory, orders)


def router_directory(settings: Settings) -> Path:
    """Return the router's runtime directory. Like its proxies, it does not survive a reboot."""
    return Path(settings.node.run_dir) / f"router-{settings.node.id}"


def remove(settings: Settings) -> None:
    """Stop the processes that use this router's files. Blocking."""
    remove_floating_addresses(router_directory(settings))
    if os.path.exists(router_directory(settings)):
        RouterEntrances(router_directory(settings)).remove()
    background.end(PROGRAM, router_directory(settings) / PROGRAM / "haproxy.cfg")


def _emitter(name: str, given: Mapping[str, object], state_dir: Path) -> RouteEmitter:
    plugins = load_all_plugins()
    record = plugins.route_emitters.get(name)
    if record is None:
        raise StartError(f"{plugins.why_not('route-emitter', name)}.", PERMANENT_FAILURE)
    try:
        state_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        state_dir.parent.chmod(0o700)  # HAProxy's own directory is open to the user `nobody`
        return record.factory(state_dir, given)
    except Exception as error:  # a third-party factory can raise any exception
        said = " ".join(str(error).split()) or type(error).__name__
        status = HOST_FAULT if isinstance(error, OSError) else PERMANENT_FAILURE
        raise StartError(f"[router.emitters] {name}: {said}.", status) from None

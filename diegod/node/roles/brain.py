"""The brain role, assembled from its settings and the plugins that are installed."""

import asyncio
import gc
from pathlib import Path

import structlog

from diegod.config.schema import Settings
from diegod.models.errors import DomainError
from diegod.models.network.host_port import join_host_port
from diegod.node.metrics.cluster_metrics import ClusterFigures
from diegod.node.metrics.health import Ready, of_brain
from diegod.node.plugins import load_all_plugins
from diegod.node.roles.alerts import LeaderProblems, alert_sender, alert_test_handlers
from diegod.node.roles.quotas import default_quota
from diegod.plugins.manager import Plugins
from diegod.process import identity
from diegod.process.endpoints import known_endpoints
from diegod.process.live_value import LiveValue
from diegod.process.ports import unusable
from diegod.process.renewal import exit_on_machine_removal, maintain_cluster_access
from diegod.process.statuses import WRONG_USAGE, StartError
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods import served_by
from diegod.rpc.revocation import CallerRules
from diegod.rpc.ring import RingClient
from diegod.rpc.server import PortInUse, Server
from diegod.scheduler.alert_watch import AlertWatch
from diegod.scheduler.brain import Brain
from diegod.scheduler.builtin import with_weights
from diegod.scheduler.callbacks.http_sender import HttpCallbackSender
from diegod.scheduler.config import BrainConfig
from diegod.scheduler.core.limits import ConvergenceLimits
from diegod.scheduler.placement_plugins import load_filters, load_strategies
from diegod.security.identity import Role
from diegod.world import Clock, Ids

_log = structlog.get_logger("brain")


async def run(live: LiveValue[Settings], clock: Clock, ids: Ids, ready: Ready) -> None:
    settings = live.current
    who = identity.load(settings, Role.BRAIN, clock)
    plugins = load_all_plugins()
    _require_strategy(settings.brain.strategy, plugins)
    sender = alert_sender(live)
    dialer = who.dialer()
    data = Path(settings.node.data_dir)
    endpoints = known_endpoints(settings.cluster.endpoints, data)
    cluster = ClusterClient(dialer, endpoints, clock, ids)
    bbs = RingClient(cluster)
    caller_rules = CallerRules()
    server = Server(
        who.server(),
        settings.cluster.name,
        clock,
        by_members_only=lambda: caller_rules.has_users,
        caller_rules=caller_rules,
        identity=who.source,
    )
    config = BrainConfig(
        settings.node.id,
        with_weights(
            load_strategies(plugins, clock),
            settings.brain.starting_weight,
            settings.brain.binpack_weight,
        ),
        load_filters(plugins, clock, settings.brain.ignored_filters),
        settings.brain.strategy,
        ConvergenceLimits(full_pass_s=settings.brain.converge_every_s),
        starting_max=settings.brain.starting_max,
        ignored_filters=settings.brain.ignored_filters,
        quota=default_quota(settings.quota.default),
        address=join_host_port(settings.node.advertise or settings.node.bind, settings.brain.port),
        rebalance_moves_max=settings.brain.rebalance_moves_max,
    )
    alerts = AlertWatch(settings.cluster.name, bbs, LeaderProblems(cluster), sender, clock, ids)
    brain = Brain(
        bbs,
        clock,
        ids,
        config,
        sender=HttpCallbackSender(),
        on_settled=set_rows_aside,
        alerts=alerts,
    )
    handlers = {**brain.explaining.handlers(), **brain.failover_checks.handlers()}
    server.add(served_by("brain"), {**handlers, **alert_test_handlers(settings, sender)})
    try:
        try:
            await server.start(settings.node.bind, settings.brain.port)
        except PortInUse:
            raise unusable(settings.node.bind, settings.brain.port) from None
        measure = ClusterFigures(brain.view, lambda: alerts.latest).measure
        ready(lambda: of_brain(brain.status(), who.source, measure))
        _log.info("brain.started", port=settings.brain.port)
        keeping = maintain_cluster_access(who.source, cluster, clock, ids, data, caller_rules)
        async with exit_on_machine_removal(keeping):
            await _run_until_cancelled(brain)
    except DomainError as error:
        raise StartError(error.message) from None
    finally:
        await asyncio.gather(server.stop(0.0), bbs.close())
        await dialer.close()


async def _run_until_cancelled(brain: Brain) -> None:
    """Run the brain.

    On cancellation it releases its lock, so that a standby brain need not wait for the lease to
    expire.
    """
    running = asyncio.create_task(brain.run())
    try:
        await asyncio.shield(running)
    except asyncio.CancelledError:
        brain.stop()
        await running
        raise


def set_rows_aside() -> None:
    """Collect garbage once, and then exclude the rows from garbage collection.

    Rows have no reference cycles, so each further scan would take a sixth of a second and free
    nothing.
    """
    gc.collect()
    gc.freeze()


def _require_strategy(name: str, plugins: Plugins) -> None:
    if name not in plugins.strategies:
        known = ", ".join(plugins.strategies)
        raise StartError(
            f'unknown placement strategy "{name}". Installed strategies: {known}.', WRONG_USAGE
        )

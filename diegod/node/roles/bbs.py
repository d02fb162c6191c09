"""The BBS role: one member, assembled from its settings and its store."""

import asyncio
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import structlog

from diegod.config.schema import Settings
from diegod.models.network.host_port import join_host_port
from diegod.node.member_parts import failures
from diegod.node.member_parts.dashboard import DashboardProcess
from diegod.node.member_parts.database_engines import INSTALLED_ENGINES
from diegod.node.member_parts.host import keep_members_saved, member_host, probe_dialer
from diegod.node.metrics.health import Ready, of_member
from diegod.node.roles.pending_reboot import RebootWatch
from diegod.node.roles.quotas import default_quota
from diegod.node.settings.checks import plugin_problem
from diegod.process import directory_lock, identity, parent, self_restart
from diegod.process.certificates import update_certificate_alarms
from diegod.process.encryption_keys import load_configured_keyring
from diegod.process.live_value import LiveValue
from diegod.process.open_files import raise_open_files_limit
from diegod.process.ports import unusable
from diegod.process.renewal import renew_certificate_when_due
from diegod.process.statuses import FATAL, PERMANENT_FAILURE, REPLACED, WRONG_USAGE, StartError
from diegod.raftbbs import failpoints
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.assembly import Outside, assemble
from diegod.raftbbs.backup.automatic import sweep_copies
from diegod.raftbbs.backup.local import save_before_upgrade
from diegod.raftbbs.cell_checks import CellChecks
from diegod.raftbbs.driver import ThreadDriver
from diegod.raftbbs.loops import until_one_fails
from diegod.raftbbs.member import Member
from diegod.raftbbs.monitor.probes import ClonedStoreError
from diegod.raftbbs.monitor.slow_links import watch_links
from diegod.raftbbs.raft.api import Diverged, Fatal, Quarantined, Replaced
from diegod.raftbbs.services import ServiceOptions
from diegod.raftbbs.store import opening, quarantine
from diegod.raftbbs.store.environment import STORE_DIRECTORY, Environment, StoreFailed
from diegod.raftbbs.store.identity import StoreIdentity, StoreRefused
from diegod.raftbbs.store.quarantine import Mark
from diegod.rpc.channel import GrpcDialer
from diegod.rpc.client import ClusterClient
from diegod.rpc.forwarding import LeaderForwarding
from diegod.rpc.methods import served_by
from diegod.rpc.server import PortInUse, Server
from diegod.security.at_rest import Keyring
from diegod.security.identity import Role
from diegod.world import Clock, Ids

_log = structlog.get_logger("bbs")


async def run(live: LiveValue[Settings], clock: Clock, ids: Ids, ready: Ready) -> None:
    """Serve until cancelled. Raises StartError if the member cannot start."""
    settings = live.current
    _arm_failpoint()
    raise_open_files_limit()
    who = identity.load(settings, Role.BBS, clock)
    if not failures.is_marked_as_clone(settings):
        try:
            await _run_member(live, clock, ids, ready, who)
        except ClonedStoreError as error:
            failures.mark_as_clone(settings, str(error))
        except StartError as error:
            raise await failures.report_failure(settings, who, error) from None
    await failures.keep_reporting_clone(settings, who, ready)


async def _run_member(
    live: LiveValue[Settings], clock: Clock, ids: Ids, ready: Ready, who: identity.RoleIdentity
) -> None:
    settings = live.current
    held = directory_lock.hold(Path(settings.node.data_dir))
    try:
        environment, store_identity = _open_store(held.path / STORE_DIRECTORY, settings, clock)
        try:
            await _serve(live, clock, ids, ready, who, environment, store_identity)
        except StoreFailed as error:  # such as a full disk, which may be temporary
            raise _failed(error, environment.path) from None
        finally:
            environment.close()
    finally:
        held.release()


def _arm_failpoint() -> None:
    try:
        failpoints.arm(os.environ)
    except ValueError as error:
        raise StartError(str(error), WRONG_USAGE) from None


def _open_store(path: Path, settings: Settings, clock: Clock) -> tuple[Environment, StoreIdentity]:
    keyring, key_files = load_configured_keyring(settings), settings.bbs.encryption.keys
    try:
        environment, store_identity = opening.open_verified(
            path,
            member_id=settings.node.id,
            keyring=keyring,
            map_size=settings.bbs.max_store_mb << 20,
            before_upgrade=lambda store: save_before_upgrade(store, clock.wall(), key_files),
        )
        _require_encryption(environment, keyring)
    except StoreRefused as error:
        raise StartError(str(error), PERMANENT_FAILURE) from None
    except StoreFailed as error:
        raise _failed(error, path) from None
    if store_identity.cluster_name != settings.cluster.name:
        environment.close()
        raise StartError(
            f'the store in {path} belongs to the cluster "{store_identity.cluster_name}", not to '
            f'"{settings.cluster.name}". Use a separate data directory for this member.',
            PERMANENT_FAILURE,
        )
    return environment, store_identity


def _require_encryption(environment: Environment, keyring: Keyring) -> None:
    try:
        opening.require_encryption(environment, keyring)
    except StoreRefused:
        environment.close()
        raise


def _failed(error: StoreFailed, path: Path) -> StartError:
    return StartError(f"{error} (in {path}). Free disk space, or repair the disk.")


async def _serve(
    live: LiveValue[Settings],
    clock: Clock,
    ids: Ids,
    ready: Ready,
    who: identity.RoleIdentity,
    environment: Environment,
    store_identity: StoreIdentity,
) -> None:
    settings = live.current
    sweep_copies(environment.path)
    copying = ThreadPoolExecutor(1, "snapshot")
    dialer, probing = who.dialer(), probe_dialer(who, clock)

    def fail(error: BaseException) -> None:
        _exit_process(error, environment, clock)

    outside = Outside(
        clock,
        ids,
        dialer,
        lambda ticking: ThreadDriver(ticking, clock, fail),
        copying.submit,
        member_host(settings, probing),
    )
    try:
        assembled = assemble(
            environment,
            store_identity,
            settings.bbs,
            outside,
            quota=default_quota(settings.quota.default),
            options=ServiceOptions(
                isolate_domains=settings.network.isolate_domains,
                container_ranges=settings.network.container_ranges,
                live_backup=live.select(lambda each: each.bbs.backup),
                check_setting=plugin_problem,
                engines=INSTALLED_ENGINES,
            ),
        )
    except Fatal as error:
        raise StartError(f"{error} (in {environment.path}).", PERMANENT_FAILURE) from None
    member = assembled.member
    member.fail = fail
    member.note = lambda notice: _log.warning("bbs.store", what=notice)
    forwarding = _forwarding(member, dialer)
    name, caller_rules = settings.cluster.name, assembled.caller_rules
    api = Server(
        who.server(), name, clock, forwarding, caller_rules=caller_rules, identity=who.source
    )
    api.add(served_by("bbs"), assembled.api)
    callers = api.endings  # shared by both servers, as only one may see a new certificate
    raft = Server(
        who.server(), name, clock, caller_rules=caller_rules, identity=who.source, endings=callers
    )
    raft.add(served_by("raft"), assembled.raft)
    try:
        await _listen(raft, settings.node.bind, settings.bbs.raft_port)
        await _listen(api, settings.node.bind, settings.bbs.port)
        ready(lambda: of_member(member, who.source, callers, live.current.bbs.backup))
        _log.info("bbs.started", member_id=store_identity.member_id, port=settings.bbs.port)
        alarms = update_certificate_alarms(
            member.noted_alarms, who.source, callers, clock, caller_rules
        )
        own = join_host_port(settings.node.advertise or settings.node.bind, settings.bbs.port)
        cluster = ClusterClient(dialer, [own, *settings.cluster.endpoints], clock, ids)
        renewing = renew_certificate_when_due(who.source, cluster, clock, ids)
        member.alarm_sources.append(RebootWatch("bbs", settings, clock).alarms)
        cells = CellChecks(MemberHandle(member), dialer, clock).keep_checking()
        on_host = keep_members_saved(settings, member), failures.require_writable_disk(settings)
        dashboard = DashboardProcess(
            MemberHandle(member), assembled.dashboard, clock, who.local
        ).keep_running()
        checks = cells, watch_links(MemberHandle(member), settings.bbs.port)
        await until_one_fails(*assembled.loops(), *on_host, *checks, alarms, renewing, dashboard)
    finally:
        await asyncio.gather(api.stop(0.5), raft.stop(0.0))
        await dialer.close()
        await probing.close()
        # The store must not be closed while it is being copied.
        await asyncio.to_thread(copying.shutdown, cancel_futures=True)
        await member.close()
        assembled.log.close()


def _forwarding(member: Member, dialer: GrpcDialer) -> LeaderForwarding:
    def leader() -> str:
        """Return the address to forward calls to, or ""."""
        return "" if member.leadership.leads else member.leader_address

    def members() -> dict[str, bool]:
        own = member.identity.member_id
        return {each.address: each.member_id == own for each in member.members.members}

    return LeaderForwarding(dialer, leader, members)


async def _listen(server: Server, host: str, port: int) -> None:
    try:
        await server.start(host, port)
    except PortInUse:
        raise unusable(host, port) from None


def _exit_process(error: BaseException, environment: Environment, clock: Clock) -> None:
    """Exit from the tick's thread. The failed tick has released no output, and is not retried."""
    if isinstance(error, Quarantined | Diverged):
        _quarantine(error, environment.path, clock.wall())
        os._exit(PERMANENT_FAILURE)
    if isinstance(error, Replaced):
        _log.warning("bbs.replaced", what=str(error))
        print(f"diegod: {error}; this member restarts with the new store.", file=sys.stderr)
        if not parent.supervisor_pid():
            self_restart.restart_in_place()
        os._exit(REPLACED)
    print(f"diegod: this member exits because its store or log failed ({error}).", file=sys.stderr)
    _log.error("bbs.failed", why=repr(error))
    os._exit(FATAL)


def _quarantine(error: Quarantined | Diverged, store: Path, wall_s: float) -> None:
    """Report the quarantine, and mark the store.

    Without the mark, the other members would have to detect the problem again.
    """
    what_to_do = f"its store {store} is quarantined; replace this member"
    hashes = (error.own, error.agreed) if isinstance(error, Quarantined) else (b"", b"")
    try:
        quarantine.put(store, Mark.of(error.index, *hashes, wall_s))
    except OSError as failure:
        what_to_do = (
            f"cannot mark its store {store} as quarantined ({failure.strerror}), "
            "so do not start this member again"
        )
    _log.error("bbs.quarantined", index=error.index, store=str(store))
    print(f"diegod: {error}; {what_to_do}.", file=sys.stderr)

"""Implements `diegod --role=…`: runs one role in this process, or supervises several."""

import asyncio
import gc
import os
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

import structlog

from diegod.config.errors import ConfigError
from diegod.config.load import load_own_settings, load_settings
from diegod.config.schema import Settings
from diegod.node.member_parts.reports import report_hanging_disk
from diegod.node.metrics import role_health
from diegod.node.metrics.health import Ready
from diegod.node.settings.follower import ProcessSettings, RestartNeeded, RoleMain, SettingsFollower
from diegod.node.settings.log_output import ProcessLog
from diegod.node.supervisor.hosted import HostedRole, Main
from diegod.node.supervisor.supervise import RoleProcess, Supervisor
from diegod.process import allocator, notify, parent, self_restart
from diegod.process.statuses import (
    DONE,
    FAILED,
    PERMANENT_FAILURE,
    REPLACED,
    WRONG_USAGE,
    StartError,
)
from diegod.process.stop_signals import on_stop
from diegod.security.hosts import split_address
from diegod.telemetry.health import Health
from diegod.world import RandomIds, SystemClock

_log = structlog.get_logger("node")

#: The garbage collector runs after this many net allocations.
_GARBAGE = 2_000
#: The role that runs inside the supervisor's process.
_HOSTED = "brain"
#: Long enough for the member to start and report the fault.
_CHECK_MOUNT_EVERY_S = 15.0
#: Threads start on demand. A hanging disk blocks five of a cell's threads, which is all of Python's
#: default pool on one CPU. The cell needs another to update its network rules.
_THREADS_MAX = min(32, 12 + (os.cpu_count() or 1))


def run_roles(roles: Sequence[str], config: Path | None) -> int:
    """Run until SIGTERM or SIGINT, and return the exit status. User messages go to stderr."""
    # gRPC's fork handlers deadlock when subprocesses start, and nothing here forks without exec.
    os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
    allocator.use_one_arena()
    is_supervised = bool(parent.supervisor_pid())
    try:
        load_settings(config, os.environ)  # validates them together with the cluster's values
        own = load_own_settings(config, os.environ)
        settings = _with_protected(own.settings, config)
        chosen = tuple(roles) or settings.roles
        if not chosen:
            raise StartError(
                "no role to run. Pass --role, or set roles in the settings file.", WRONG_USAGE
            )
        log = ProcessLog(_log_name(chosen))
        if problem := log.configure(settings):
            raise StartError(problem, WRONG_USAGE)
        process = ProcessSettings(replace(own, settings=settings), config, log)
        return asyncio.run(_run(chosen, process))
    except RestartNeeded:
        return REPLACED if is_supervised else self_restart.restart_in_place()
    except ConfigError as error:
        for problem in error.problems:
            print(f"diegod: {problem}", file=sys.stderr)
        return WRONG_USAGE
    except StartError as error:
        for line in error.message.splitlines():
            print(f"diegod: {line}", file=sys.stderr)
        return error.status
    except KeyboardInterrupt:
        return 128 + signal.SIGINT


def _with_protected(settings: Settings, config: Path | None) -> Settings:
    """Add the settings file to the protected paths, so that no grant includes it.

    The cell otherwise knows only its default path.
    """
    if config is None:
        return settings
    paths = (*settings.cell.protected_paths, str(config.absolute()))
    return replace(settings, cell=replace(settings.cell, protected_paths=paths))


def _log_name(roles: Sequence[str]) -> str:
    """Return this process's name in the log, which is the role that it runs itself."""
    if len(roles) == 1:
        return roles[0]
    return _HOSTED if _HOSTED in roles else "roles"


async def _run(roles: Sequence[str], process: ProcessSettings) -> int:
    settings = process.own.settings
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(_THREADS_MAX, "asyncio"))
    reaping = asyncio.create_task(self_restart.reap(self_restart.inherited_children()))
    stop = asyncio.Event()
    on_stop(stop.set)
    following = parent.follow()
    waiting = asyncio.create_task(notify.extend_start_timeout())
    releasing = asyncio.create_task(allocator.release_free_memory())
    try:
        if len(roles) == 1 and following is not None:
            async with role_health.served() as watch:
                return await _run_one(_with_cluster_settings(roles[0], process), stop, watch)
        if len(roles) == 1:
            with health_endpoint(settings.telemetry.metrics) as endpoint:
                return await _run_one(_with_cluster_settings(roles[0], process), stop, endpoint)
        with health_endpoint(settings.telemetry.metrics) as endpoint:
            return await _run_children(roles, process, stop, endpoint)
    finally:
        releasing.cancel()
        waiting.cancel()
        reaping.cancel()
        if following is not None:
            following.cancel()


async def _run_one(main: Main, stop: asyncio.Event, watch: Ready) -> int:
    def ready(health: Callable[[], Health]) -> None:
        watch(health)
        _gc_freeze_imports()
        notify.notify_ready()

    role = asyncio.create_task(main(ready))
    stopping = asyncio.create_task(stop.wait())
    await asyncio.wait([role, stopping], return_when=asyncio.FIRST_COMPLETED)
    stopping.cancel()
    if role.done():
        role.result()  # raises the cause, because a role never returns normally
        return FAILED
    role.cancel()
    await asyncio.wait([role])
    return DONE


def _gc_freeze_imports() -> None:
    """Exclude imported objects from garbage collection, because they are never freed.

    Collections then run more often than during startup, so an idle role does not accumulate garbage
    for hours.
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(_GARBAGE)


def _main_of(role: str) -> RoleMain:
    """Import the role lazily: a brain needs no store, and a BBS member no container code."""
    if role == "bbs":
        from diegod.node.roles import bbs

        return bbs.run
    if role == "brain":
        from diegod.node.roles import brain

        return brain.run
    if role == "router":
        from diegod.node.roles import router

        return router.run
    from diegod.node.roles import cell

    return cell.run


async def _run_children(
    roles: Sequence[str], process: ProcessSettings, stop: asyncio.Event, watch: Ready
) -> int:
    """Run the roles with the same settings, and stop them together."""
    if (config := process.file) is None:
        raise StartError(
            "running several roles needs a settings file. Pass --config FILE.", WRONG_USAGE
        )
    settings = process.own.settings
    in_memory = os.environ.get("RUNTIME_DIRECTORY", "").partition(":")[0]  # /tmp may be full
    usable = in_memory if os.access(in_memory, os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="diegod-", dir=usable) as run_dir:
        supervisor = Supervisor(
            [
                RoleProcess(role, config, role, None, Path(run_dir))
                for role in roles
                if role != _HOSTED
            ]
        )
        hosted = (
            [HostedRole(_HOSTED, _with_cluster_settings(_HOSTED, process))]
            if _HOSTED in roles
            else []
        )
        supervisor.start()
        for role in hosted:
            role.start()
        watch(lambda: role_health.of_children(supervisor, hosted))
        announcing = asyncio.create_task(_announce(supervisor, hosted))
        ending = asyncio.create_task(_wait_exited(supervisor, hosted))
        stopping = asyncio.create_task(stop.wait())
        read_only = asyncio.create_task(_wait_for_read_only_mount(settings))
        probing = None
        if "bbs" in roles:
            probing = asyncio.create_task(report_hanging_disk(settings, SystemClock()))
        await asyncio.wait([ending, stopping, read_only], return_when=asyncio.FIRST_COMPLETED)
        if probing is not None:
            probing.cancel()
        needs_new_mounts = not read_only.cancel()
        announcing.cancel()
        for role in hosted:  # the brain needs the member to release its lock
            await role.stop()
        await supervisor.stop()
        if stop.is_set():
            return DONE
        if needs_new_mounts:
            raise StartError(f"{settings.node.data_dir} is read-only. Make it writable.")
        ended: list[HostedRole | RoleProcess] = [*supervisor.permanently_exited(), *hosted]
        return next((each.last_exit or FAILED for each in ended), PERMANENT_FAILURE)


def _with_cluster_settings(role: str, process: ProcessSettings) -> Main:
    async def main(ready: Ready) -> None:
        await SettingsFollower(role, process, SystemClock(), RandomIds()).run(_main_of(role), ready)

    return main


async def _wait_for_read_only_mount(settings: Settings) -> None:
    """Wait until the unit's data directory is read-only.

    A systemd unit has its own mounts, so it sees a remount on the host only after a restart.
    """
    while True:
        await asyncio.sleep(_CHECK_MOUNT_EVERY_S)
        with suppress(OSError):
            is_unit = notify.VARIABLE in os.environ
            if is_unit and os.statvfs(settings.node.data_dir).f_flag & os.ST_RDONLY:
                return


async def _wait_exited(supervisor: Supervisor, hosted: Sequence[HostedRole]) -> None:
    await supervisor.wait_exited()
    for role in hosted:
        await role.wait_exited()


async def _announce(supervisor: Supervisor, hosted: Sequence[HostedRole] = ()) -> None:
    """Notify systemd once every role is ready or has failed, if at least one is ready.

    A role that cannot start therefore does not block the others or `systemctl start`.
    """
    await supervisor.wait_settled()
    for role in hosted:
        await role.wait_settled()
    are_ready = [child.ready for child in supervisor.children.values()]
    if any(ready.is_set() for ready in (*are_ready, *(role.ready for role in hosted))):
        _gc_freeze_imports()
        notify.notify_ready()


@contextmanager
def health_endpoint(address: str) -> Iterator[Ready]:
    """Serve the health endpoint during the block. The roles run even if its port is in use."""
    if not address:
        yield lambda health: None
        return
    from diegod.telemetry.endpoint import HealthEndpoint

    endpoint = HealthEndpoint(asyncio.get_running_loop())
    host, port = split_address(address)
    # A machine may have three units, with one settings file. 8890 + 2 is Raft's default port.
    ports = (port, port + 1, port + 3) if port else (port,)
    for tried in ports:
        try:
            served = endpoint.start(host, tried)
        except OSError as error:
            if tried == ports[-1]:
                why = error.strerror or str(error)
                _log.warning("health.not_served", host=host, port=port, reason=why)
        else:
            _log.info("health.served", host=host, port=served)
            break
    try:
        yield endpoint.watch
    finally:
        endpoint.stop()

"""Runs a role with the cluster's values, and applies their changes.

Most changes reach the running role through a `LiveValue`. For the others, the role restarts when
the leader allows it. Containers and proxies continue to run during that restart.
"""

import asyncio
import os
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from operator import attrgetter
from pathlib import Path
from typing import Any

import structlog

from diegod.config.cluster_keys import SCOPES, cluster_key, is_within
from diegod.config.errors import ConfigError
from diegod.config.inheritance import Inheritance, inherit
from diegod.config.load import Loaded, load_settings
from diegod.config.saved_values import read_saved
from diegod.config.schema import Settings
from diegod.models.errors import DomainError
from diegod.models.network.host_port import join_host_port
from diegod.node.metrics.health import Ready
from diegod.node.settings.checks import missing_programs, runs_router, start_problems
from diegod.node.settings.log_output import ProcessLog
from diegod.node.settings.saving import save_values
from diegod.process import identity
from diegod.process.endpoints import known_endpoints
from diegod.process.live_value import LiveValue
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods.cluster import SettingApi
from diegod.security.errors import SecurityError
from diegod.security.identity import parse_role
from diegod.telemetry.health import Health
from diegod.v1.setting_pb2 import SyncSettingsReply, SyncSettingsRequest
from diegod.world import Clock, Ids

_log = structlog.get_logger("settings")

_WAIT_S = 30
#: A role checks this often whether a problem has been fixed.
_RECHECK_S = 5
_REPLY_S = 5.0
#: A cell or a router waits this long for current values before it starts with the saved ones.
_START_TIMEOUT_S = 2.0
_RETRY_S = 3.0

RoleMain = Callable[[LiveValue[Settings], Clock, Ids, Ready], Coroutine[Any, Any, None]]


class RestartNeeded(Exception):  # noqa: N818 - it is not an error
    """The role has stopped, and its process must start again."""


@dataclass(frozen=True)
class ProcessSettings:
    own: Loaded  # without the cluster's values
    file: Path | None
    log: ProcessLog


class SettingsFollower:
    def __init__(self, role: str, process: ProcessSettings, clock: Clock, ids: Ids) -> None:
        self._role = role
        self._process = process
        self._clock = clock
        self._ids = ids
        self._values: Mapping[str, str] = read_saved(process.own.settings, role)
        self._live = LiveValue(self._inherit(self._values).settings)
        self._started_with: Settings | None = None
        self._report = SyncSettingsRequest()
        self._is_ready = False

    async def run(self, main: RoleMain, ready: Ready) -> None:
        """Run the role until it is cancelled. Raises RestartNeeded, or the role's exception."""

        def on_ready(health: Callable[[], Health]) -> None:
            self._is_ready = True
            ready(health)

        self._process.log.configure(self._live.current)
        dialer = identity.load(self._live.current, parse_role(self._role), self._clock).dialer()
        cluster = ClusterClient(dialer, self._endpoints(), self._clock, self._ids)
        try:
            if self._restart_keys():
                with suppress(DomainError):
                    await self._apply(
                        await SettingApi.SYNC.call(cluster, self._report, _START_TIMEOUT_S)
                    )
            self._started_with = self._live.current
            role = main(self._live, self._clock, self._ids, on_ready)
            await _until_first_exits(role, self._follow(cluster))
        finally:
            await dialer.close()

    async def _follow(self, cluster: ClusterClient) -> None:
        while True:
            report = self._report
            report.is_ready = self._is_ready
            report.wait_s = (_RECHECK_S if report.problems else _WAIT_S) if self._is_ready else 1
            try:
                reply = await SettingApi.SYNC.call(cluster, report, report.wait_s + _REPLY_S)
            except DomainError as error:
                _log.debug("settings.sync_failed", why=error.message)
                cluster.know(self._endpoints())
                await asyncio.sleep(_RETRY_S + cluster.spread_s())
                continue
            cluster.retry_spread_s = reply.retry_spread_ms / 1000
            await self._apply(reply)
            if self._report.needs_restart and reply.may_restart:
                _log.info("settings.restarting", keys=self._outdated_keys())
                raise RestartNeeded

    async def _apply(self, reply: SyncSettingsReply) -> None:
        values = dict(reply.values)
        changed = sorted({key for key, _ in values.items() ^ self._values.items()})
        inherited = self._inherit(values)
        # `config unset` also reports the machines that retain their own value.
        own_keys = filter(cluster_key, map(".".join, self._process.own.origins))
        overridden = sorted({*inherited.overridden, *own_keys})
        report = SyncSettingsRequest(version=reply.version, overridden=overridden)
        if conflicts := start_problems(self._role, inherited.settings):
            # The machine's file depends on a value that was removed, so the last values remain.
            path, message = conflicts[0]
            problems = dict.fromkeys(changed, f"{'.'.join(path)} {message}")
        else:
            self._values = values
            self._live.set(inherited.settings)
            problems = self._host_problems(inherited)
            if changed:
                _log.info("settings.changed", keys=changed)
            if obstacle := await asyncio.to_thread(self._prepare_next_start):
                problems |= dict.fromkeys([*inherited.used, *changed], obstacle)
            report.needs_restart = not obstacle and bool(self._outdated_keys())
        report.problems.update({key: why for key, why in problems.items() if self._uses(key)})
        for key, why in report.problems.items() - self._report.problems.items():
            _log.warning("settings.rejected", key=key, why=why)
        self._report = report

    def _host_problems(self, inherited: Inheritance) -> dict[str, str]:
        found = missing_programs(self._role, inherited.settings)
        if problem := self._process.log.configure(inherited.settings):
            found["telemetry.log_to"] = problem
        return {key: found[key] for key in found if key in inherited.used} | inherited.rejected

    def _prepare_next_start(self) -> str:
        """Save the values. Return why the role cannot restart with them, or ""."""
        try:
            save_values(self._live.current, self._role, self._values)
            if self._outdated_keys():
                load_settings(self._process.file, os.environ)
        except SecurityError as error:
            return error.message.rstrip(".")
        except ConfigError:
            return "the machine's settings file is invalid. Run diegod config check on the machine"
        if self._outdated_keys() and os.name != "posix":
            return f"the change requires a restart. Restart the {self._role} on the machine"
        return ""

    def _inherit(self, values: Mapping[str, str]) -> Inheritance:
        own = self._process.own
        return inherit(own.settings, own.origins, values, partial(start_problems, self._role))

    def _uses(self, key: str) -> bool:
        if is_within(key, "router"):
            return runs_router(self._role, self._live.current)
        declared = cluster_key(key)
        return declared is not None and self._role in declared.scope.roles

    def _restart_keys(self) -> list[str]:
        return [key for key, scope in SCOPES.items() if scope.needs_restart and self._uses(key)]

    def _outdated_keys(self) -> list[str]:
        new = self._live.current
        old = self._started_with or new
        return [key for key in self._restart_keys() if attrgetter(key)(old) != attrgetter(key)(new)]

    def _endpoints(self) -> list[str]:
        """Return the BBS addresses.

        A cell on a member's machine stores the addresses in a subdirectory.
        """
        settings = self._live.current
        data, host = Path(settings.node.data_dir), settings.node.advertise or settings.node.bind
        own = join_host_port(host, settings.bbs.port)
        known = known_endpoints(known_endpoints(settings.cluster.endpoints, data), data / "cell")
        return list(dict.fromkeys([own, *known])) if self._role == "bbs" or not known else known


async def _until_first_exits(*jobs: Coroutine[Any, Any, None]) -> None:
    """Wait for the first task to exit, then cancel and await the others.

    Raises the first task's exception.
    """
    tasks = [asyncio.create_task(each) for each in jobs]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
    for task in done:
        task.result()

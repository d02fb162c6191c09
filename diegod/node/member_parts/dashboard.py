"""Runs the dashboard in a child process of the member, while `dashboard.host` is set.

A separate process cannot delay Raft, and needs no root. It starts once to show that it works, and
is stopped while it is unused. The member retains its socket, where a connection waits for the next
process.
"""

import asyncio
import json
import os
import socket
import sys
from asyncio.subprocess import Process
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field

import structlog

from diegod.config.dashboard_launch import DashboardLaunch
from diegod.models.backoff import backoff_s
from diegod.models.settings.keys import DASHBOARD_HOST, OIDC_CLIENT_ID, OIDC_ISSUER
from diegod.models.timestamps import NS_PER_S
from diegod.raftbbs.api.auth.issuer import issuer_of
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.dashboard import DashboardRelay
from diegod.raftbbs.core.cluster.machines import authorities
from diegod.raftbbs.core.resources.settings import setting_value
from diegod.security.authority import DAY_S, parse_authority, sign
from diegod.security.errors import SecurityError
from diegod.security.identity import Role
from diegod.security.request import new_request
from diegod.v1.cluster_pb2 import Alarm
from diegod.world import Clock

_CHECK_S = 1.0
_BACKOFF_S_MAX = 30.0
_START_S = 120.0
UNUSED_S = 60.0
#: The process is restarted with a new certificate after half of this time.
_CERTIFICATE_DAYS = 60
_FAILURES_BEFORE_ALARM = 2

_log = structlog.get_logger("bbs")


@dataclass(frozen=True)
class _Wanted:
    """The dashboard's parameters. Its process is restarted when one of them changes."""

    host: str
    provider: str
    trusted: bytes
    ca_certificate: bytes
    ca_key: bytes = field(repr=False)


class DashboardProcess:
    def __init__(
        self,
        handle: MemberHandle,
        relay: DashboardRelay,
        clock: Clock,
        local: Mapping[str, str] | None = None,
    ) -> None:
        self._handle, self._relay, self._clock = handle, relay, clock
        self._local = local or {}  # see GrpcDialer
        self._failures = 0
        handle.member.alarm_sources.append(self._alarms)

    async def keep_running(self) -> None:
        """Run the dashboard until cancelled. A failure of the dashboard never stops the member."""
        while True:
            await asyncio.sleep(backoff_s(self._failures, _CHECK_S, _BACKOFF_S_MAX))
            if (wanted := self._wanted()) is None:
                self._failures = 0
                continue
            try:
                await self._run(wanted)
            except (OSError, SecurityError) as error:
                self._failures += 1
                _log.error("dashboard.failed", why=str(error) or repr(error))

    def _alarms(self) -> list[Alarm]:
        member_id = self._handle.member.identity.member_id
        alarm = Alarm(
            kind="dashboard",
            what=f"the dashboard of BBS member {member_id} does not start",
            fix="read `journalctl -u diegod-control` on its machine",
            is_warning=True,
        )
        return [alarm] if self._failures >= _FAILURES_BEFORE_ALARM else []

    def _wanted(self) -> _Wanted | None:
        with self._handle.state() as state:
            host = setting_value(state, DASHBOARD_HOST)
            if not host or not state.has_users() or (stored := state.authority()) is None:
                return None
            provider = setting_value(state, OIDC_CLIENT_ID) and setting_value(state, OIDC_ISSUER)
        current = authorities(stored, int(self._clock.wall() * NS_PER_S))
        trusted = issuer_of(stored, self._clock.wall()).trusted
        return _Wanted(host, provider, trusted, current.certificate, current.key)

    async def _run(self, wanted: _Wanted) -> None:
        """Return when the dashboard needs other parameters."""
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind("")  # Linux chooses an abstract name
            listener.listen(socket.SOMAXCONN)
            try:
                await self._run_process(wanted, listener)
                while self._wanted() == wanted:
                    with suppress(TimeoutError):
                        await asyncio.wait_for(self._relay.requested.wait(), _CHECK_S)
                    if self._relay.requested.is_set():
                        await self._run_process(wanted, listener)
            finally:
                self._relay.socket_name = ""

    async def _run_process(self, wanted: _Wanted, listener: socket.socket) -> None:
        """Return when the process is unneeded. It exits when its stdin is closed."""
        launch = self._launch(wanted, listener.fileno())
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-m", "diegod.dashboard.hosted"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            pass_fds=[listener.fileno()],
            start_new_session=True,  # Ctrl-C is for the member
        )
        try:
            if await _exchange_lines(process, json.dumps(asdict(launch))):
                self._relay.socket_name = os.fsdecode(listener.getsockname())
                self._failures = 0
                _log.info("dashboard.started", host=wanted.host, pid=process.pid)
            await self._wait_until_unneeded(wanted, process)
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()

    async def _wait_until_unneeded(self, wanted: _Wanted, process: Process) -> None:
        """Wait until the process is unused, or needs other parameters or a new certificate."""
        relay, used_at = self._relay, self._clock.monotonic()
        renew_at = self._clock.wall() + _CERTIFICATE_DAYS * DAY_S / 2
        while self._wanted() == wanted and self._clock.wall() < renew_at:
            with suppress(TimeoutError):
                status = await asyncio.wait_for(process.wait(), _CHECK_S)
                raise ChildProcessError(f"its process exited with status {status}")
            is_due = self._clock.monotonic() > used_at + UNUSED_S
            has_sessions = is_due and await _exchange_lines(process, "") != b"0\n"
            if has_sessions or relay.connections or relay.requested.is_set():
                relay.requested.clear()
                used_at = self._clock.monotonic()
            elif is_due:
                _log.info("dashboard.stopped", why="it is unused")
                return

    def _launch(self, wanted: _Wanted, socket_fd: int) -> DashboardLaunch:
        from diegod.security.cookies import cookie_key  # only a member with a dashboard needs it

        member = self._handle.member
        own_id = member.identity.member_id
        authority = parse_authority(wanted.ca_certificate, wanted.ca_key)
        key, csr = new_request(Role.DASHBOARD, own_id, ())
        members = sorted(member.members.members, key=lambda each: each.member_id != own_id)
        return DashboardLaunch(
            wanted.host,
            wanted.provider,
            [self._local.get(each.address, each.address) for each in members],
            socket_fd,
            wanted.trusted.decode(),
            sign(authority, csr, self._clock.wall(), _CERTIFICATE_DAYS).decode(),
            key.decode(),
            cookie_key(authority),
        )


async def _exchange_lines(process: Process, line: str) -> bytes:
    """Send a line to the process and return its reply, which is empty if it has exited."""
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(f"{line}\n".encode())
    return await asyncio.wait_for(process.stdout.readline(), _START_S)

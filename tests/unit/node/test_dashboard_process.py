"""A member stops its dashboard's process while it is unused, and starts it for a connection."""

import asyncio
import socket
from contextlib import aclosing

import pytest
from structlog.testing import capture_logs

from diegod.dashboard.server.cluster_gate import COOKIE
from diegod.internal.v1.dashboard_pb2 import DashboardData
from diegod.node.member_parts import dashboard
from diegod.raftbbs.api.relays.dashboard import DashboardRelay
from diegod.security.authority import parse_authority, sign
from diegod.security.cookies import cookie_key, encrypt_cookie
from diegod.security.credential_identity import to_der_parts
from diegod.security.identity import Role
from diegod.security.request import new_request
from diegod.world import SystemClock
from tests.unit.raftbbs.api.auth.test_sign_in import DASHBOARD, HOST, teams  # noqa: F401

pytestmark = pytest.mark.cluster


class Served:
    def __init__(self, relay, process, logs):
        self.relay, self.process, self._logs = relay, process, logs

    def events(self):
        names = (each["event"] for each in self._logs)
        return [each.removeprefix("dashboard.") for each in names if each.startswith("dashboard.")]

    async def until(self, *events):
        async with asyncio.timeout(60):
            while self.events() != [*events]:
                await asyncio.sleep(0.05)

    def connect(self, path, cookie=""):
        async def requests():
            head = f"GET {path} HTTP/1.1\r\nHost: {HOST}\r\nCookie: {cookie}\r\n\r\n"
            yield DashboardData(data=head.encode())
            await asyncio.Event().wait()

        return aclosing(self.relay.connect(requests(), DASHBOARD))


@pytest.fixture
async def served(teams, monkeypatch):  # noqa: F811
    monkeypatch.setattr(dashboard, "UNUSED_S", 0.2)
    monkeypatch.setattr(dashboard, "_CHECK_S", 0.05)
    member = teams.bbs.member
    with capture_logs() as logs, socket.create_server(("127.0.0.1", 0)) as silent_bbs:
        address = f"127.0.0.1:{silent_bbs.getsockname()[1]}"
        local = {each.address: address for each in member.members.members}
        relay = DashboardRelay(member)
        process = dashboard.DashboardProcess(teams.bbs.handle, relay, SystemClock(), local)
        running = asyncio.create_task(process.keep_running())
        try:
            yield Served(relay, process, logs)
        finally:
            running.cancel()
            await asyncio.wait([running])


async def test_a_connection_starts_the_stopped_process_and_keeps_it_running(served):
    await served.until("started", "stopped")
    async with served.connect("/") as replies:
        await anext(replies)
        assert (await anext(replies)).data.startswith(b"HTTP/1.1 200")
        await asyncio.sleep(1)
        assert served.events() == ["started", "stopped", "started"]
    await served.until("started", "stopped", "started", "stopped")


async def test_a_session_keeps_the_process_running_without_a_connection(served):
    await served.until("started", "stopped")
    wanted = served.process._wanted()
    authority = parse_authority(wanted.ca_certificate, wanted.ca_key)
    key, csr = new_request(Role.DASHBOARD, "ann", ())  # the BBS never checks it
    parts = to_der_parts(key, sign(authority, csr, SystemClock().wall(), 1), wanted.trusted)
    cookie = f"{COOKIE}={encrypt_cookie(cookie_key(authority), parts[:2])}"
    async with served.connect("/session", cookie) as replies:
        await anext(replies)
        await served.until("started", "stopped", "started")
        await asyncio.sleep(1)
    await asyncio.sleep(1)
    assert served.events() == ["started", "stopped", "started"]

"""Container logs reach syslog and Loki, also after an outage and a restart."""

import asyncio
import socket
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from diegod.cellruntime.disk.directories import FileDirectories
from diegod.cellruntime.logs.forwarding import ContainerLogForwarder
from diegod.config.rules import container_log_target
from tests.unit.cellruntime.logs.test_periods import a_log, write
from tests.unit.cellruntime.records.test_store import at_once


@pytest.fixture
def files(tmp_path):
    return FileDirectories(tmp_path, at_once)


@pytest.fixture
def start(files, tmp_path):
    def start(target, now, *guids):
        forwarder = ContainerLogForwarder(
            "c1", files, tmp_path / "sent.json", SimpleNamespace(wall=lambda: now)
        )
        forwarder.set_target(target)
        for guid in guids:
            forwarder.add(f"l-{guid}", a_log(guid))
        return forwarder

    return start


async def test_syslog_receives_each_new_line_once_across_a_restart(files, start):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(5)
        target = f"syslog://127.0.0.1:{server.getsockname()[1]}"
        await write(files, "a", 5, 20)
        start(target, 10, "a").forward()
        assert server.recv(999) == b"<14>1 1970-01-01T00:00:20.000000Z c1 shop.web 0 stdout - 20"
        await write(files, "a", 30, text=b"no newline")
        await files.discard("l-a")
        start(target, 40).forward()
        assert server.recv(999).endswith(b"- no newline")


async def test_loki_receives_all_lines_after_an_outage_and_a_quiet_log_early(files, start):
    statuses, batches = [503, 429], []

    async def push(request):
        if statuses:
            return web.Response(status=statuses.pop())
        (stream,) = (await request.json())["streams"]
        assert (stream["stream"]["domain"], stream["stream"]["service"]) == ("shop", "web")
        batches.append(dict(stream["values"]))
        return web.Response(status=204)

    await write(files, "busy", 20, text=(b"x" * 999 + b"\n") * 400)
    await write(files, "quiet", 30)
    async with RawTestServer(push, host="127.0.0.1") as server:
        target = str(server.make_url(""))
        await asyncio.to_thread(start(target, 10, "busy", "quiet").forward)
        restarted = start(target, 40)
        for _ in range(4):
            await asyncio.to_thread(restarted.forward)
    first, second = batches
    assert "30" in first.values()
    assert len(first) + len(second) == len(first | second) == 401


@pytest.mark.parametrize("target", ["syslog", "file://a/b", "syslog://a:99999", "http://u:p@a", 1])
def test_an_invalid_target_is_rejected(target):
    with pytest.raises(ValueError, match="syslog://HOST:PORT"):
        container_log_target(target)

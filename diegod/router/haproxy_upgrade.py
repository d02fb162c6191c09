"""Takes over from the HAProxy of release 0.2, whose configuration has no handover rules.

A reload gives the runtime socket to the new process, but a connection to it that is already open
stays with the old one. Through that connection, all routes of the old process are replaced by one
that forwards to the new process.
"""

import shutil
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path

import structlog

from diegod.haproxy import runtime
from diegod.router.haproxy_handover import UPGRADE_SOCKET, handover_backends

_log = structlog.get_logger(__name__)


@asynccontextmanager
async def taking_over(control: Path) -> AsyncIterator[None]:
    """Wraps the first reload. It does nothing unless a process of release 0.2 is running."""
    async with AsyncExitStack() as stack:
        old, backends = None, set[str]()
        with suppress(runtime.RuntimeRefusedError):  # no process is running
            old = await stack.enter_async_context(runtime.connected(control))
            _, (_, listed) = await old.ask(["set timeout cli 5m", "show backend"])
            backends = set(listed.splitlines()[1:])
        if old is None or not backends or backends >= handover_backends().keys():
            await stack.aclose()
            old = None
        yield
        if old is not None:
            try:
                await _forward_everything(old, control.parent / "routes.map", backends)
            except runtime.RuntimeRefusedError as error:
                _log.warning("haproxy.takeover_failed", why=str(error))
    for unused in control.parent.glob("certificates-*/"):
        shutil.rmtree(unused)


async def _forward_everything(old: runtime.Connection, routes: Path, backends: set[str]) -> None:
    [(_, servers)] = await old.ask(["show servers state"])
    used = {line.split()[1] for line in servers.splitlines()[2:] if line}
    # Each spare backend "hN" has a twin "hNw" for the requests that are not read-only.
    spare = [name for name in backends if f"{name}w" in backends and not used & {name, f"{name}w"}]
    if not spare:
        raise runtime.RuntimeRefusedError("the old process has no spare backend")
    for name in (spare[0], f"{spare[0]}w"):
        address = f"unix@{UPGRADE_SOCKET}.sock send-proxy-v2"
        await old.tell([f"add server {name}/current {address}", f"enable server {name}/current"])
    # The key "/" matches the requests that match no other key.
    [(_, created)] = await old.ask([f"prepare map {routes}"])
    version = f"@{created.rpartition(' ')[2]} {routes}"
    await old.tell([f"add map {version} / {spare[0]}", f"commit map {version}"])

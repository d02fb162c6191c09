"""The cluster of a soak: three members, a brain, two cells, a router and a dashboard.

Each is a process. The cluster's directory and its containers are removed afterwards.
"""

import asyncio
import json
import os
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from diegod.client import Client
from diegod.dev import foreground, provision
from diegod.dev.cluster import DevCluster
from diegod.dev.layout import HOST, Layout
from diegod.node.supervisor.supervise import RoleProcess, Supervisor
from diegod.process.ports import free_ports
from diegod.security.authority import issue, load_authority
from diegod.security.identity import Role
from diegod.world import RandomIds, SystemClock

ROUTER = "router-1"
DASHBOARD = "dashboard"
#: The history is shorter than usual, so that it reaches its limit during the warm-up.
_HISTORY = "history_changes = 1000\nlog_kept_entries = 1000\n"
_BACKUPS = '[bbs.backup]\ndirectory = "{folder}"\nevery_h = 0.1\nkeep = 3\n'
_READY_S = 60.0


@dataclass
class Site:
    """A running cluster."""

    layout: Layout
    dev: DevCluster
    router: Supervisor
    client: Client
    http_port: int  # the router's port
    dashboard_url: str = ""
    dashboard_pid: int = 0

    def pids(self) -> dict[str, int]:
        """Return the pid of each long-running process, or 0 while it is not running."""
        children = {**self.dev.supervisor.children, **self.router.children}
        found = {name: child.pid for name, child in children.items()}
        return {**found, DASHBOARD: self.dashboard_pid}

    def restart_counts(self) -> dict[str, int]:
        children = {**self.dev.supervisor.children, **self.router.children}
        return {name: child.restarts for name, child in children.items() if child.restarts}

    def logged_errors(self) -> list[str]:
        """Return the errors in the roles' logs, which include failures of background work."""
        return [
            f"{log.parent.name} logged {line}"
            for log in _role_logs(self.layout.directory)
            for line in log.read_text(errors="replace").splitlines()
            if line.startswith("{") and json.loads(line).get("level") in ("error", "critical")
        ]


@asynccontextmanager
async def cluster(folder: Path) -> AsyncIterator[Site]:
    clock, ids = SystemClock(), RandomIds()
    layout = provision.create("soak", folder, "runc", 3, 2, ids.new_id(), clock)
    [http_port] = free_ports(1)
    for part in layout.of_role("bbs"):
        with layout.config(part).open("a") as config:
            config.write(_HISTORY + _BACKUPS.format(folder=layout.part_dir(part) / "backups"))
    foreground.give_birth(layout, ids)
    dev = DevCluster(layout, clock, ids)
    router = Supervisor([_router(layout, http_port)])
    client = Client(layout.bbs_addresses, layout.client_dir)
    site = Site(layout, dev, router, client, http_port)
    dashboard: subprocess.Popen[bytes] | None = None
    try:
        await dev.start()
        router.start()
        await asyncio.wait_for(router.wait_ready(), _READY_S)
        dashboard = _dashboard(layout)
        assert dashboard.stdout is not None
        site.dashboard_pid = dashboard.pid
        link = await asyncio.to_thread(dashboard.stdout.readline)
        site.dashboard_url = link.decode().strip()
        yield site
    finally:
        if dashboard is not None:
            dashboard.terminate()
            await asyncio.to_thread(dashboard.wait)
        await client.close()
        await router.stop()
        await _sweep(folder / ROUTER / "diegod.toml")
        await dev.stop()
        await dev.sweep()


def remove(folder: Path) -> None:
    """Delete a stopped cluster, except its logs."""
    for log in [*_role_logs(folder / "cluster"), *folder.glob("cluster/*.log")]:
        name = log.parent.name if log.name == "log" else log.stem
        log.replace(folder / f"{name}.log")
    shutil.rmtree(folder / "cluster", ignore_errors=True)


def _role_logs(directory: Path) -> list[Path]:
    return [*directory.glob("parts/*/log"), *directory.glob("*/log")]


def _router(layout: Layout, http_port: int) -> RoleProcess:
    folder = layout.directory / ROUTER
    authority = load_authority(layout.directory / "ca")
    issue(authority, Role.ROUTER, ROUTER, (), folder / "tls", SystemClock().wall())
    config = folder / "diegod.toml"
    config.write_text(
        f"""roles = ["router"]
[cluster]
name = {json.dumps(layout.cluster)}
endpoints = {json.dumps(layout.bbs_addresses)}
[node]
id = "{ROUTER}"
bind = "{HOST}"
data_dir = {json.dumps(str(folder / "data"))}
run_dir = {json.dumps(str(folder / "run"))}
[tls]
dir = {json.dumps(str(folder / "tls"))}
[router.emitters]
haproxy = {{ address = "{HOST}", http_port = {http_port} }}
"""
    )
    return RoleProcess(ROUTER, config, "router", folder / "log", layout.run_dir)


async def _sweep(config: Path) -> None:
    """Remove a role's leftovers, such as the proxy, which outlives its router."""
    module = [sys.executable, "-m", "diegod.node.sweep", str(config)]
    process = await asyncio.create_subprocess_exec(*module)
    await process.wait()


def _dashboard(layout: Layout) -> "subprocess.Popen[bytes]":
    with (layout.directory / "dashboard.log").open("ab") as log:
        return subprocess.Popen(
            [sys.executable, "-m", "diegod", "dashboard", "--print-url"],
            env={**os.environ, **cli_variables(layout)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=log,
            start_new_session=True,
        )


def cli_variables(layout: Layout) -> Mapping[str, str]:
    """Return the variables that connect the CLI to this cluster."""
    own = layout.client_dir
    return {
        "DIEGOD_ADDR": ",".join(layout.bbs_addresses),
        "DIEGOD_CACERT": str(own / "ca.crt"),
        "DIEGOD_CLIENT_CERT": str(own / "user.crt"),
        "DIEGOD_CLIENT_KEY": str(own / "user.key"),
    }

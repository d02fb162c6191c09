"""Requests per second through a route, a plain HAProxy and Traefik, to the same nginx.

The router and Traefik write access logs, and the plain HAProxy does not.
"""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

from benchmarks import wrk
from benchmarks.dev import running_dev
from benchmarks.report import figure
from diegod.process.ports import free_ports
from tests.cluster.dev import Dev
from tests.cluster.router_process import router
from tests.cluster.waiting import until

_TURNS = 3
HOST = "web.test"
_PLAIN = """
defaults
    mode http
    timeout connect 1s
    timeout client 1m
    timeout server 1m
listen web
    bind 127.0.0.1:{port}
    server web {app}
"""


async def run() -> Iterator[str]:
    return _lines(with_baselines=True)


async def run_alone() -> Iterator[str]:
    return _lines(with_baselines=False)


def _lines(*, with_baselines: bool) -> Iterator[str]:
    if shutil.which("wrk") is None:
        yield "needs wrk: apt-get install wrk"
        return
    with ExitStack() as stack:
        dev = stack.enter_context(running_dev())
        directory = dev.terminal.home
        app = start_nginx(dev, directory)
        ours = stack.enter_context(router(dev, directory, *free_ports(1)))
        ports = {"router": ours.port}
        if with_baselines:
            ports["plain HAProxy"] = stack.enter_context(_plain(directory, app))
            if shutil.which("traefik"):
                ports["Traefik"] = stack.enter_context(_traefik(directory, app))
            else:
                yield "Traefik is not in PATH"
        for port in ports.values():
            until("the proxy answers", lambda: wrk.answers(port, HOST))  # noqa: B023
        (directory / "post.lua").write_text('wrk.method = "POST"\nwrk.body = "{}"\n')
        yield from _compared("GET", ports)
        yield from _compared("POST", ports, "-s", str(directory / "post.lua"))


def _compared(method: str, ports: Mapping[str, int], *options: str) -> Iterator[str]:
    command = ["wrk", "-c16", "-H", f"Host: {HOST}", *options]
    turns = [
        {name: wrk.measure(command, f"127.0.0.1:{port}").per_s for name, port in ports.items()}
        for _ in range(_TURNS)
    ]
    for name in ports:
        yield figure(f"{method}, {name}", median(each[name] for each in turns), "requests/s")
    for name in [*ports][1:]:
        ratio = median(each["router"] / each[name] for each in turns)
        yield figure(f"{method}, router / {name}", ratio, "×")


def start_nginx(dev: Dev, directory: Path) -> str:
    """Return the address to which the router connects."""
    spec = wrk.nginx_spec(directory) | {"routes": {"http": [{"hostname": HOST}]}}
    (directory / "web.json").write_text(json.dumps(spec))
    dev.run("apply", str(directory / "web.json"), timeout_s=120).succeeded()
    net = dev.run("lrp", "ps", "web", "-o", "json").succeeded().record["net_info"]
    return f"{net['address']}:{net['ports'][0]['host_port']}"


@contextmanager
def _plain(directory: Path, app: str) -> Iterator[int]:
    [port], file = free_ports(1), directory / "plain.cfg"
    file.write_text(_PLAIN.format(port=port, app=app))
    with _running("haproxy", "-db", "-f", str(file)):
        yield port


@contextmanager
def _traefik(directory: Path, app: str) -> Iterator[int]:
    [port], file = free_ports(1), directory / "traefik.yml"
    routers = {"web": {"rule": f"Host(`{HOST}`)", "service": "web"}}
    services = {"web": {"loadBalancer": {"servers": [{"url": f"http://{app}"}]}}}
    file.write_text(json.dumps({"http": {"routers": routers, "services": services}}))
    with _running(
        "traefik",
        "--global.checknewversion=false",
        f"--entrypoints.web.address=127.0.0.1:{port}",
        f"--providers.file.filename={file}",
        f"--accesslog.filepath={directory / 'traefik.log'}",
    ):
        yield port


@contextmanager
def _running(*command: str) -> Iterator[None]:
    environment = {"PATH": os.environ["PATH"]}
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=environment) as process:
        try:
            yield
        finally:
            process.kill()

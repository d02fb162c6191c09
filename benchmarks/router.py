"""Requests per second through a route, a plain HAProxy and Traefik, to the same nginx.

The router and Traefik write access logs, and the plain HAProxy does not.
"""

import json
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benchmarks import wrk
from benchmarks.dev import running_dev
from benchmarks.report import figure
from diegod.process.ports import free_ports
from tests.cluster.dev import Dev
from tests.cluster.router_process import router
from tests.cluster.waiting import until
from tests.unit.router.self_signed import self_signed

_TURNS = 5
HOST = "web.test"
_PLAIN = """
defaults
    mode http
    timeout connect 1s
    timeout client 1m
    timeout server 1m
listen web
    bind 127.0.0.1:{ports.http}
    bind 127.0.0.1:{ports.https} ssl crt {certificate} alpn h2,http/1.1
    {option}
    server web {app}
"""


class Ports(NamedTuple):
    http: int
    https: int


async def run() -> Iterator[str]:
    return _lines(with_baselines=True)


async def run_alone() -> Iterator[str]:
    return _lines(with_baselines=False)


def _lines(*, with_baselines: bool) -> Iterator[str]:
    if not all(map(shutil.which, ("wrk", "h2load"))):
        yield "needs wrk and h2load: apt-get install wrk nghttp2-client"
        return
    yield subprocess.check_output(["haproxy", "-v"], text=True).partition(" - ")[0]
    with ExitStack() as stack:
        dev = stack.enter_context(running_dev())
        directory = dev.terminal.home
        app, certificate = start_nginx(dev, directory), directory / "certificates/web.pem"
        certificate.parent.mkdir()
        certificate.write_text(self_signed(HOST))
        ours = Ports(*free_ports(2))
        tls = (f"https_port = {ours.https}", f'[router]\ncertificates = "{certificate.parent}"')
        stack.enter_context(router(dev, directory, ours.http, *tls))
        ports = {"router": ours}
        if with_baselines:
            ports["plain HAProxy"] = stack.enter_context(_plain(directory, app, certificate))
            if shutil.which("traefik"):
                ports["Traefik"] = stack.enter_context(_traefik(directory, app, certificate))
            else:
                yield "Traefik is not in PATH"
        for each in ports.values():
            until("the proxy answers", partial(wrk.answers, each.http, HOST))
        (directory / "post.lua").write_text('wrk.method = "POST"\nwrk.body = "{}"\n')
        yield from _compared("GET", ports, _http1)
        yield from _compared("GET, HTTP/2", ports, lambda to: wrk.measure_http2(HOST, to.https))
        if with_baselines:
            closing = _plain(directory, app, certificate, "option http-server-close")
            ports["plain without reuse"] = last = stack.enter_context(closing)
            until("the proxy answers", partial(wrk.answers, last.http, HOST))
        yield from _compared("POST", ports, lambda to: _http1(to, "-s", f"{directory}/post.lua"))


def _http1(to: Ports, *options: str) -> float:
    command = ["wrk", "-c16", "-H", f"Host: {HOST}", *options]
    return wrk.measure(command, f"127.0.0.1:{to.http}").per_s


def _compared(
    method: str, ports: Mapping[str, Ports], measure: Callable[[Ports], float]
) -> Iterator[str]:
    def sustained(to: Ports) -> float:
        measure(to)  # opens connections, and uses up the burst of the router's log forwarding
        return measure(to)

    turns = [{name: sustained(each) for name, each in ports.items()} for _ in range(_TURNS)]
    for name in ports:
        yield figure(f"{method}, {name}", median(each[name] for each in turns), "requests/s")
    for name in [*ports][1:]:
        ratio = median(each["router"] / each[name] for each in turns)
        yield figure(f"{method}, router / {name}", ratio, "×")


def start_nginx(dev: Dev, directory: Path) -> str:
    """Return the address to which the router connects."""
    route = {"hostname": HOST, "https_redirect": False}
    spec = wrk.nginx_spec(directory) | {"routes": {"http": [route]}}
    (directory / "web.json").write_text(json.dumps(spec))
    dev.run("apply", str(directory / "web.json"), timeout_s=120).succeeded()
    net = dev.run("lrp", "ps", "web", "-o", "json").succeeded().record["net_info"]
    return f"{net['address']}:{net['ports'][0]['host_port']}"


@contextmanager
def _plain(directory: Path, app: str, certificate: Path, option: str = "") -> Iterator[Ports]:
    ports = Ports(*free_ports(2))
    file = directory / f"plain-{ports.http}.cfg"
    file.write_text(_PLAIN.format(ports=ports, app=app, certificate=certificate, option=option))
    with _running("haproxy", "-db", "-f", str(file)):
        yield ports


@contextmanager
def _traefik(directory: Path, app: str, certificate: Path) -> Iterator[Ports]:
    ports, file = Ports(*free_ports(2)), directory / "traefik/routes.yml"
    file.parent.mkdir()  # Traefik watches it, so each line of a log there would slow it down
    route = {"rule": f"Host(`{HOST}`)", "service": "web"}
    routers = {"web": route, "tls": route | {"tls": {}}}
    services = {"web": {"loadBalancer": {"servers": [{"url": f"http://{app}"}]}}}
    tls = {"certificates": [{"certFile": str(certificate), "keyFile": str(certificate)}]}
    file.write_text(json.dumps({"http": {"routers": routers, "services": services}, "tls": tls}))
    with _running(
        "traefik",
        "--global.checknewversion=false",
        f"--entrypoints.web.address=127.0.0.1:{ports.http}",
        f"--entrypoints.tls.address=127.0.0.1:{ports.https}",
        f"--providers.file.filename={file}",
        f"--accesslog.filepath={directory / 'traefik.log'}",
    ):
        yield ports


@contextmanager
def _running(*command: str) -> Iterator[None]:
    """Run a command in its own session, like the router's HAProxy.

    Linux shares CPU time by session.
    """
    environment = {"PATH": os.environ["PATH"]}
    with subprocess.Popen(
        command, stdout=subprocess.DEVNULL, env=environment, start_new_session=True
    ) as process:
        try:
            yield
        finally:
            process.kill()

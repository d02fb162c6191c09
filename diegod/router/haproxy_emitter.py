"""The route emitter `haproxy`: runs the router's own HAProxy and updates its servers at runtime."""

import asyncio
import hashlib
import os
import shutil
import socket
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from diegod.contracts.routes import Certificate, RouteEmitterError, RouteTable
from diegod.haproxy.proxy import Haproxy, HaproxyError
from diegod.haproxy.slots import Slots
from diegod.haproxy.traffic import ProxyTally
from diegod.models.network.traffic import RequestCounts
from diegod.router.emitter_settings import SettingsReader
from diegod.router.haproxy_frontends import Listeners
from diegod.router.haproxy_state import port_name, router_proxy

SCHEMA: Mapping[str, object] = {
    "type": "object",
    "properties": {
        "address": {"type": "string", "description": "IP address to listen on (default: all)"},
        "http_port": {"type": "integer", "minimum": 1, "default": 80},
        "https_port": {"type": "integer", "minimum": 1, "default": 443},
        "accept_proxy": {
            "type": "boolean",
            "description": "expect the PROXY protocol from a load balancer in front of the router",
        },
        "trusted_proxies": {
            "type": "array",
            "description": "networks whose X-Forwarded-For and X-Forwarded-Proto are trusted",
        },
    },
}


#: One takes tens of thousands of requests a second; HTTPS wants more.
_THREADS_MAX = 4


class HaproxyEmitter:
    """Implements `RouteEmitter`."""

    def __init__(self, state_dir: Path, settings: Mapping[str, object]) -> None:
        """`state_dir`: gone when the host ends, as is the HAProxy."""
        read = SettingsReader(settings)
        self._listeners = Listeners(
            address=read.address("address", "0.0.0.0"),  # noqa: S104 - it is for everybody
            http_port=read.port("http_port", 80),
            https_port=read.port("https_port", 443),
            accept_proxy=read.of_type("accept_proxy", bool, False, "true or false"),
            trusted_proxies=read.networks("trusted_proxies"),
        )
        read.done()
        self._folder = state_dir
        self._proxy = Haproxy(state_dir, threads=min(_THREADS_MAX, os.cpu_count() or 1))
        self._slots = Slots()
        self._tally = ProxyTally()
        self._owners: Mapping[str, str] = {}  # backend -> process guid

    @property
    def http_ports(self) -> frozenset[int]:
        return self._listeners.ports

    async def emit(self, table: RouteTable) -> None:
        listeners = await asyncio.to_thread(self._with_certificates, table.certificates)
        refused = {
            each.external_port: why
            for each in table.tcp
            if each.external_port not in listeners.ports
            and (why := _unusable(listeners.address, each.external_port))
        }
        tcp = tuple(each for each in table.tcp if each.external_port not in refused)
        own = [each for each in tcp if each.external_port in listeners.ports]
        services = [each.to for each in table.http] + [each.to for each in own]
        self._slots.assign(port_name(each) for each in services)
        numbers, count = self._slots.numbers, self._slots.count()
        file, possible = self._proxy.map_file("routes"), replace(table, tcp=tcp)
        wanted = router_proxy(possible, listeners, numbers, count, file)
        try:
            await self._proxy.apply(wanted.state)
        except HaproxyError as error:
            raise RouteEmitterError(str(error)) from None
        self._owners = wanted.owners
        if refused:
            told = (f"port {port}: {why}" for port, why in refused.items())
            raise RouteEmitterError(f"cannot listen for some TCP routes: {', '.join(told)}")

    async def check(self) -> None:
        try:
            await self._proxy.keep_running()
        except HaproxyError as error:
            raise RouteEmitterError(str(error)) from None

    async def requests(self) -> Mapping[str, RequestCounts]:
        await self._proxy.count(self._tally, lambda backend: self._owners.get(backend, ""))
        return dict(self._tally.counts)

    async def close(self) -> None:
        """It serves on."""

    def _with_certificates(self, certificates: Sequence[Certificate]) -> Listeners:
        """HAProxy reads them at its start, and whoever serves has done so."""
        if not certificates:
            return replace(self._listeners, https_port=0)
        text = "".join(f"{each.name}\0{each.pem}\0" for each in certificates)
        digest = hashlib.blake2b(text.encode(), digest_size=8).hexdigest()
        folder = self._folder / f"certificates-{digest}"
        if not folder.exists():
            for old in self._folder.glob("certificates-*"):
                shutil.rmtree(old)
            aside = self._folder / "certificates-new"
            aside.mkdir(mode=0o700, parents=True)
            for each in certificates:
                (aside / f"{each.name}.pem").touch(mode=0o600)
                (aside / f"{each.name}.pem").write_text(each.pem)
            aside.replace(folder)
        return replace(self._listeners, certificates=str(folder))


def _unusable(address: str, port: int) -> str:
    """Why nobody of ours can listen there. One such port would keep HAProxy from all others; those
    that it has already can be shared with it."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        try:
            probe.bind((address, port))
        except OSError as error:
            return error.strerror or str(error)
    return ""

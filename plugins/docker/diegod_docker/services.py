"""Routes container traffic to the cell's service proxy and DNS server with one nftables table.

The table is separate from Docker's rules and, like the proxy and the DNS server, outlives the
agent. Docker's own DNS server forwards unknown names to the cell's.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from textwrap import dedent

from diegod.contracts.backend import DNS_QUERIES_PER_S_MAX, BackendError, ServicePorts
from diegod.models.network.services import ZONE

from diegod_docker.host_commands import nft
from diegod_docker.names import DockerNames
from diegod_docker.network import DockerNetwork

_CHECK_EVERY_S = 5.0
_RESOLV_CONF = Path("/etc/resolv.conf")


class ServiceRules:
    def __init__(self, names: DockerNames, network: DockerNetwork) -> None:
        self._table = f"inet {names.table}"
        self._network = network
        self._ports: ServicePorts | None = None
        self._listed = ""  # the table as nft printed it after it was written

    async def route_to(self, ports: ServicePorts | None) -> None:
        """Route service traffic to these ports, or remove the rules if `ports` is None."""
        removal = f"add table {self._table}\ndelete table {self._table}\n"
        if ports is None:
            with suppress(BackendError):  # without nftables there is no table
                await nft(removal)
        else:
            await nft(removal + self._table_text(ports))
            self._listed = await self._list()
        self._ports = ports

    def resolver(self) -> dict[str, Sequence[str]]:
        """Return the DNS fields of `HostConfig`, or {} to use Docker's defaults."""
        if self._ports is None:
            return {}
        return {
            "Dns": [self._network.gateway],
            "DnsSearch": host_search_domains(),
            "DnsOptions": ["ndots:1"],  # with Docker's 0, musl never tries `web.internal` for `web`
        }

    async def repair(self, report: Callable[[str], None]) -> None:
        while True:
            await asyncio.sleep(_CHECK_EVERY_S)
            if self._ports is None or await self._list() == self._listed:
                continue
            try:
                await self.route_to(self._ports)
                report(
                    "the service routing rules were removed (was nftables reloaded?); restored them"
                )
            except BackendError as error:
                report(f"cannot restore the service routing rules: {error}")

    async def _list(self) -> str:
        try:
            return await nft(f"list table {self._table}\n", "--terse")  # no set elements
        except BackendError:
            return ""

    def _table_text(self, ports: ServicePorts) -> str:
        """Return the text of the nftables table.

        The chain `passing` rejects non-TCP service traffic, which would otherwise leave by the
        default route. The chain `to_host` lets only this host and its containers reach the proxy
        and DNS ports, and stops one container from flooding the DNS server.
        """
        bridge = f'"{self._network.bridge}"'
        to_service = f"iifname {bridge} ip daddr {ports.network}"
        to_gateway = f"ip daddr {self._network.gateway} meta l4proto {{ tcp, udp }} th dport"
        both = f"{{ {ports.proxy_port}, {ports.name_port} }}"
        queries = f"iifname {bridge} udp dport {ports.name_port}"
        rate = f"{DNS_QUERIES_PER_S_MAX}/second burst {DNS_QUERIES_PER_S_MAX} packets"
        return dedent(f"""\
            table {self._table} {{
              set dns_clients {{ type ipv4_addr; flags dynamic, timeout; timeout 10s; }}
              chain arriving {{
                type nat hook prerouting priority -101;
                {to_service} meta l4proto tcp redirect to :{ports.proxy_port}
                iifname {bridge} {to_gateway} 53 redirect to :{ports.name_port}
              }}
              chain passing {{
                type filter hook forward priority 0;
                {to_service} reject
              }}
              chain to_host {{
                type filter hook input priority 0;
                {to_gateway} {both} iifname != {{ {bridge}, "lo" }} drop
                {queries} update @dns_clients {{ ip saddr limit rate over {rate} }} drop
              }}
            }}
            """)


def host_search_domains() -> list[str]:
    """Return the search domains for a container on this host."""
    try:
        return search_domains(_RESOLV_CONF.read_text(errors="replace"))
    except OSError:
        return search_domains("")


def search_domains(resolv_conf: str) -> list[str]:
    """Return the services' DNS zone, followed by the search domains of `resolv_conf`.

    Only the last `search` or `domain` line counts.
    """
    found: list[str] = []
    for words in map(str.split, resolv_conf.splitlines()):
        if words[:1] in (["search"], ["domain"]):
            found = words[1:]
    return [ZONE, *(each for each in found if each not in (ZONE, "."))]

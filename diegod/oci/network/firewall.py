"""A cell's packet filter: host ports, published ports and egress rules of its containers."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from diegod.contracts.backend import (
    BackendError,
    Destination,
    PortSpec,
    PublishedRange,
)
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.models.network.published_ports import fixed_claims
from diegod.oci import host
from diegod.oci.network import nat
from diegod.oci.network import published_ports as published
from diegod.oci.network.localhost import Localhost


class Firewall:
    def __init__(
        self, nft: str, base: Callable[[], nat.Rules], ranges: published.Published
    ) -> None:
        """Create the firewall. `base` returns the bridge's rules.

        `ranges` has the published ports of the existing containers.
        """
        self._base = base
        self._published: dict[str, Sequence[PublishedRange]] = dict(ranges)  # by address
        self._ports = nat.MappedPorts(nft, self._rules())
        self._localhost = Localhost()

    async def apply(self) -> None:
        await self._ports.change(self._rules())

    async def restore(self) -> bool:
        """Restore the rules if they are missing or changed. Return True if they were restored."""
        return await self._ports.restore()

    async def close(self) -> None:
        await self._localhost.close_all()

    async def remove(self) -> None:
        await self._ports.remove()

    async def release(self, address: str) -> None:
        await self._unpublish(address)
        self._localhost.close(await self._ports.unmap(address))

    async def reopen(self, ports: Mapping[int, nat.Target], limits: nat.Limits) -> None:
        """Replace all port mappings and egress limits with those of the existing containers."""
        await self._ports.open(ports, limits)
        await self._localhost.open(ports)
        for address in self._published:
            with suppress(BackendError):  # a process took the port while the agent was down
                await self._listen_on_ipv6(address)

    async def map_ports(self, address: str, ports: Sequence[PortSpec]) -> None:
        taken = self._ports.taken((port.host_port for port in ports), address)
        if taken is not None:
            raise BackendError(
                f"host port {taken} is already used by another container on this cell"
            )
        for port in ports:
            if host.is_listening(port.host_port):
                raise BackendError(
                    f"host port {port.host_port} is already used by a process on this host"
                )
        await self._ports.map({port.host_port: (address, port.container_port) for port in ports})
        await self._localhost.open(port.host_port for port in ports)

    async def publish(self, address: str, ranges: Sequence[PublishedRange]) -> None:
        if address not in self._published:
            others = (published.claim(each) for one in self._published.values() for each in one)
            published.require_free(ranges, [*others, *fixed_claims(self._ports.host_ports)])
            self._published[address] = ranges
        await self.apply()
        await self._listen_on_ipv6(address)
        await published.forget_udp_flows(ranges, self._rules().gateway)

    async def _listen_on_ipv6(self, address: str) -> None:
        for host_ip, port, target in published.relays(address, self._published[address]):
            try:
                await self._localhost.listen(host_ip, port, target)
            except OSError as error:
                raise BackendError(f"cannot listen on [{host_ip}]:{port}: {error}") from None

    async def _unpublish(self, address: str) -> None:
        if ranges := self._published.pop(address, ()):
            for host_ip, port, _ in published.relays(address, ranges):
                self._localhost.close([port], host_ip)
            await self.apply()
            await published.forget_udp_flows(ranges, self._rules().gateway)

    async def limit(
        self, address: str, ipv4: Sequence[Destination], ipv6: Sequence[Destination] = ()
    ) -> None:
        await self._ports.limit({address: ipv4, ipv6_of(address): ipv6})

    def _rules(self) -> nat.Rules:
        return replace(self._base(), published_ports=dict(self._published))

"""The routing from containers to services. It is stored, so that it survives agent restarts."""

import asyncio
import json
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from diegod.contracts.backend import (
    ServicePorts,
    UdpPort,
)
from diegod.contracts.network import ClusterNetwork
from diegod.world.atomic_files import write_atomically
from diegod.world.conntrack import change_entries


class StoredRouting:
    def __init__(self, state_dir: Path, apply: Callable[[], Awaitable[None]]) -> None:
        """Create an empty routing state. `apply` updates the firewall after a change."""
        self._apply = apply
        self._services_file = state_dir / "services.json"
        self._datagrams_file = state_dir / "datagrams.json"
        self._cluster_file = state_dir / "cluster.json"
        self.services: ServicePorts | None = None
        self.datagrams: Sequence[UdpPort] = ()
        self.cluster: ClusterNetwork | None = None

    def load(self) -> None:
        self.services, self.datagrams = self._stored_services(), self._stored_datagrams()
        # `join` removes the services file, so that file is the newer one if both exist.
        self.cluster = None if self.services else self._stored_cluster()

    def remove(self) -> None:
        for file in (self._cluster_file, self._services_file, self._datagrams_file):
            file.unlink(missing_ok=True)

    @property
    def resolves_names(self) -> bool:
        """Whether the cell answers DNS queries as part of the cluster network."""
        return self.cluster is not None and self.cluster.resolves_names

    async def join(self, cluster: ClusterNetwork) -> None:
        """Route service traffic through the cluster network instead of the service proxy.

        Connections that were already redirected to the proxy stay open, because conntrack tracks
        them.
        """
        write_atomically(
            self._cluster_file, json.dumps({**asdict(cluster), "interfaces": [*cluster.interfaces]})
        )
        self._datagrams_file.unlink(missing_ok=True)
        self._services_file.unlink(missing_ok=True)
        self.cluster, self.services, self.datagrams = cluster, None, ()
        await self._apply()

    async def configure_service_routing(self, services: ServicePorts | None) -> None:
        if services == self.services:
            return
        write_atomically(self._services_file, json.dumps(asdict(services) if services else None))
        self.services = services
        if services is not None:
            self.cluster = None
            self._cluster_file.unlink(missing_ok=True)
        await self._apply()

    async def set_udp_forwarding(self, ports: Sequence[UdpPort]) -> None:
        if tuple(ports) == tuple(self.datagrams):
            return
        write_atomically(self._datagrams_file, json.dumps([asdict(port) for port in ports]))
        gone = _targets(self.datagrams) - _targets(ports)
        self.datagrams = tuple(ports)
        await self._apply()
        for address, port in sorted(gone):
            await _forget_flows(address, port)

    def _stored_cluster(self) -> ClusterNetwork | None:
        with suppress(FileNotFoundError, ValueError, TypeError):
            return ClusterNetwork(**json.loads(self._cluster_file.read_text()))
        return None

    def _stored_datagrams(self) -> Sequence[UdpPort]:
        with suppress(FileNotFoundError, ValueError, TypeError, KeyError):
            return tuple(
                UdpPort(
                    each["address"],
                    each["port"],
                    tuple((str(ip), int(at)) for ip, at in each["targets"]),
                )
                for each in json.loads(self._datagrams_file.read_text())
            )
        return ()

    def _stored_services(self) -> ServicePorts | None:
        with suppress(FileNotFoundError, ValueError, TypeError):
            stored = json.loads(self._services_file.read_text())
            return ServicePorts(**stored) if stored else None
        return None


def _targets(ports: Sequence[UdpPort]) -> set[tuple[str, int]]:
    return {target for port in ports for target in port.targets}


async def _forget_flows(address: str, port: int) -> None:
    """Delete the conntrack entries of the UDP flows to a removed instance.

    The kernel routes a sender to the same instance for as long as it keeps sending. Without
    conntrack(8), that lasts until the sender has been silent for 2 min.
    """
    words = ["-D", "-p", "udp", "--reply-src", address, "--reply-port-src", str(port)]
    await asyncio.to_thread(change_entries, words)

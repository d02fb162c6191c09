"""Manages the Docker network that this cell's containers share, and assigns their addresses.

Each address is chosen before its container is created, so that it can be passed to the process.
Docker accepts a fixed address only in a network with an explicit subnet, so the backend explicitly
sets the subnet that Docker would choose.
"""

import logging
from collections.abc import Callable, Collection
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network
from itertools import chain
from typing import Any

from diegod.contracts.backend import BackendError
from diegod.contracts.network import BridgeNetwork

from diegod_docker import links
from diegod_docker.api_errors import DockerApiError
from diegod_docker.engine import DockerEngine
from diegod_docker.names import DockerNames

_RESERVED_ADDRESSES = 2  # the network address and the gateway
_MTU_OPTION = "com.docker.network.driver.mtu"
_DEFAULT_MTU = 1500

_log = logging.getLogger(__name__)


class DockerNetwork:
    def __init__(
        self, engine: DockerEngine, names: DockerNames, wanted: IPv4Network | None
    ) -> None:
        self._engine = engine
        self._names = names
        self._wanted = wanted
        self._subnet: IPv4Network | None = None
        self._mtu: int | None = None  # of the host's uplink
        self._released: dict[str, None] = {}  # addresses, the least recently used first
        self.is_held: Callable[[str], bool] = lambda _address: False
        self.bridge = ""  # its interface on this host

    async def open(self, *, is_empty: bool) -> None:
        """Find or create the network. Replace it if it has no containers and an outdated MTU."""
        self._mtu = await links.uplink_mtu()
        found = await self._load()
        if is_empty and self._mtu not in (None, _mtu_of(found)):
            await self._replace(_subnet_of(found))

    def describe(self) -> BridgeNetwork:
        is_fixed = self._wanted is not None
        return BridgeNetwork(self.bridge, str(self._subnet), self.gateway, is_fixed)

    async def move(self, subnet: IPv4Network) -> bool:
        """Replace the network, which must have no containers, with one that uses `subnet`.

        Return False if the network cannot be replaced, for example because the settings fix its
        subnet. Only Docker stores the subnet. So after a crash between removing the old network and
        creating the new one, `open` creates a network with any subnet, and the cell calls this
        method again.
        """
        if self._wanted is not None:
            return False
        for other in await self._engine.get("/networks"):
            if other["Name"] != self._names.network and any(map(subnet.overlaps, _subnets(other))):
                raise BackendError(
                    f"{subnet} overlaps the Docker network {other['Name']}: remove that network, or"
                    " set subnet under [backends.docker]"
                )
        return subnet == self._subnet or await self._replace(subnet)

    async def _replace(self, subnet: IPv4Network) -> bool:
        previous = self._subnet
        try:
            await self._delete()
        except DockerApiError:  # other software has attached a container
            return False
        try:
            await self._create(self._names.network, subnet)
        except DockerApiError as rejection:
            with suppress(DockerApiError):  # `_load` then chooses another subnet
                await self._create(self._names.network, previous)
            raise BackendError(
                f"Docker cannot create the container network {subnet}: {rejection}. Set a"
                " different subnet under [backends.docker]"
            ) from None
        finally:
            await self._load()
        if subnet != previous:
            self._released.clear()
        return True

    async def _load(self) -> dict[str, Any]:
        path = f"/networks/{self._names.network}"
        found: dict[str, Any] | None = await self._engine.find(path)
        if found is None:
            await self._choose_subnet_and_create()
            found = await self._engine.get(path)
        if not self._names.is_owned(found["Labels"]):
            raise BackendError(
                f"a Docker network named {self._names.network} exists but does not belong to"
                " this cell: remove it with `docker network rm`"
            )
        self._subnet, self.bridge = _subnet_of(found), f"br-{found['Id'][:12]}"
        return found

    @property
    def gateway(self) -> str:
        """The host's address on the containers' network."""
        assert self._subnet is not None
        return str(self._subnet[1])

    def next_address(self, taken: Collection[str]) -> str:
        """Return the least recently used IP address that is not in `taken`.

        Skip addresses for which `is_held` is true, because other cells may still route to them.
        """
        assert self._subnet is not None
        count = self._subnet.num_addresses - _RESERVED_ADDRESSES - 1
        every = (str(self._subnet[_RESERVED_ADDRESSES + number]) for number in range(count))
        unused = (address for address in every if address not in self._released)
        for address in chain(unused, self._released):
            if address not in taken and not self.is_held(address):
                return address
        raise BackendError(
            f"all {count} IP addresses in {self._subnet} are in use or were released moments ago:"
            " set a larger subnet under [backends.docker]"
        )

    def mark_unused(self, address: str) -> None:
        """Record that the container with this address is gone."""
        if self._subnet is not None and address and IPv4Address(address) in self._subnet:
            self._released.pop(address, None)
            self._released[address] = None

    async def release(self, container_name: str) -> None:
        """Force the release of a removed container's address.

        Docker 28 keeps the address of a container that exited while dockerd was down. The address
        then cannot be reused, and the network cannot be removed.

        Avoid needless calls. If one overlaps the exit of another container, Docker 28 can report
        that container's endpoint as active until dockerd restarts.
        """
        request = {"Container": container_name, "Force": True}
        with suppress(DockerApiError):  # already released; the status code varies by version
            await self._engine.post(f"/networks/{self._names.network}/disconnect", body=request)

    async def sweep(self) -> None:
        """Remove the network, unless dockerd has lost count of its containers.

        That can happen when several containers start or exit at once, and lasts until dockerd
        restarts (moby issue 42119). The empty network is harmless, and `open` uses it again.
        """
        name = self._names.network
        try:
            await self._delete()
        except DockerApiError as rejection:
            if rejection.status != 403:
                raise
            if (await self._engine.get(f"/networks/{name}"))["Containers"]:
                raise
            _log.warning(
                "Docker considers the empty network %s in use. To remove it, restart dockerd and"
                " run `docker network rm %s`",
                name,
                name,
            )

    async def _delete(self) -> None:
        found = await self._engine.find(f"/networks/{self._names.network}")
        if found is not None and self._names.is_owned(found["Labels"]):
            await self._engine.delete(f"/networks/{found['Id']}")

    async def _choose_subnet_and_create(self) -> None:
        subnet = self._wanted
        if subnet is None:
            probe = f"{self._names.network}-range"
            await self._engine.delete(f"/networks/{probe}")  # left by an agent that was killed here
            await self._create(probe, None)
            subnet = _subnet_of(await self._engine.get(f"/networks/{probe}"))
            await self._engine.delete(f"/networks/{probe}")
        try:
            await self._create(self._names.network, subnet)
        except DockerApiError as rejection:
            raise BackendError(
                f"Docker cannot create the container network {subnet}: {rejection}. Set a"
                " different subnet under [backends.docker]"
            ) from None

    async def _create(self, name: str, subnet: IPv4Network | None) -> None:
        config: dict[str, Any] = {
            "Name": name,
            "CheckDuplicate": True,
            "Driver": "bridge",
            "Labels": self._names.labels,
        }
        if self._mtu is not None:
            config["Options"] = {_MTU_OPTION: str(self._mtu)}
        if subnet is not None:
            config["IPAM"] = {"Driver": "default", "Config": [{"Subnet": str(subnet)}]}
        await self._engine.post("/networks/create", body=config)


def _mtu_of(network: dict[str, Any]) -> int:
    return int((network["Options"] or {}).get(_MTU_OPTION, _DEFAULT_MTU))


def _subnets(network: dict[str, Any]) -> list[IPv4Network]:
    """Return the network's IPv4 subnets."""
    listed = (config.get("Subnet", "") for config in network["IPAM"]["Config"] or ())
    return [
        IPv4Network(subnet, strict=False)
        for subnet in listed
        if "." in subnet and ":" not in subnet
    ]


def _subnet_of(network: dict[str, Any]) -> IPv4Network:
    if subnets := _subnets(network):
        return subnets[0]
    raise BackendError(f"the network {network['Name']} has no IPv4 addresses")

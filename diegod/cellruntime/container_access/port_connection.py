"""Connects to a TCP port of one container, and never to a port of its host or of a neighbour.

If the container has a network namespace, the socket is created in it, so it also reaches listeners
on the container's loopback address. In the host's network, only a listener that belongs to the
container's processes is eligible. A cell that cannot inspect the container's sockets (not Linux, or
not root) connects to the container's address, and in the host's network only to a declared port.
A backend whose containers have their own kernel connects itself.
"""

import asyncio
import os
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from ipaddress import ip_address

from diegod.cellruntime.container_access.listeners import listeners_on, socket_inodes
from diegod.cellruntime.container_access.running import ReachableContainer
from diegod.contracts.backend import ContainerState, ContainerStatus
from diegod.contracts.exec import HasOwnSockets
from diegod.world import linux

_CONNECT_TIMEOUT_S = 10.0


class PortError(Exception):
    """The port cannot be reached. The message is for the user."""


@dataclass(frozen=True)
class Endpoint:
    addresses: tuple[str, ...]  # to be tried in this order
    port: int
    pid: int = 0  # the container's pid, or 0 if its sockets cannot be inspected
    namespace: int | None = None  # the inode of its network namespace; None: that of the cell
    own_sockets: frozenset[int] | None = None  # set if the network is shared


async def find_endpoint(container: ReachableContainer, port: int) -> Endpoint:
    """Raises PortError or BackendError."""
    status = await container.backend.inspect(container.handle)
    if status is None or status.state is not ContainerState.RUNNING:
        raise PortError("the container is not running")
    if isinstance(container.backend, HasOwnSockets):
        if all(port != each for _, each in await container.backend.listeners(container.handle)):
            raise _not_listening(container, port)
        return Endpoint((), port)
    if sys.platform != "linux" or not status.pid:
        return _without_inspection(container, status, port)
    try:
        return await asyncio.to_thread(_inspect, container, status.pid, port)
    except PermissionError:
        return _without_inspection(container, status, port)
    except OSError:
        raise PortError("the container is not running") from None


async def connect(container: ReachableContainer, port: int) -> socket.socket:
    """Return a non-blocking socket. Raises PortError or BackendError."""
    if isinstance(container.backend, HasOwnSockets):
        try:
            return await container.backend.connect(container.handle, port)
        except ConnectionRefusedError:
            raise _not_listening(container, port) from None
    endpoint = await find_endpoint(container, port)
    errors = []
    for address in endpoint.addresses:
        try:
            return await _connect(endpoint, address)
        except OSError as error:
            errors.append(error)
    if isinstance(errors[0], ConnectionRefusedError):
        raise _not_listening(container, port)
    why = os.strerror(errors[0].errno) if errors[0].errno else "timed out"
    raise PortError(f"cannot connect to port {port}: {why.lower()}")


async def _connect(endpoint: Endpoint, address: str) -> socket.socket:
    loop = asyncio.get_running_loop()
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    if endpoint.namespace is None:
        connection = socket.socket(family)
    else:
        with ThreadPoolExecutor(1) as single_use:  # its thread exits, and leaves the namespace
            connection = await loop.run_in_executor(single_use, _socket_in, endpoint, family)
    try:
        connection.setblocking(False)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        async with asyncio.timeout(_CONNECT_TIMEOUT_S):
            await loop.sock_connect(connection, (address, endpoint.port))
        if endpoint.own_sockets is not None:
            await asyncio.to_thread(_check_still_own, endpoint, address)
    except BaseException:
        connection.close()
        raise
    return connection


def _socket_in(endpoint: Endpoint, family: socket.AddressFamily) -> socket.socket:
    with open(f"/proc/{endpoint.pid}/ns/net", "rb") as namespace:
        if os.fstat(namespace.fileno()).st_ino != endpoint.namespace:  # the pid was reused
            raise PortError("the container is not running")
        linux.enter_network_namespace(namespace.fileno())
    return socket.socket(family)


def _inspect(container: ReachableContainer, pid: int, port: int) -> Endpoint:
    inode = os.stat(f"/proc/{pid}/ns/net").st_ino
    namespace = None if inode == os.stat("/proc/thread-self/ns/net").st_ino else inode
    is_private = namespace is not None and not container.may_use_host_network
    own = None if is_private else frozenset(socket_inodes(pid))
    for number in dict.fromkeys((_declared_port(container, port) or port, port)):
        listeners = listeners_on(pid, number)
        others = [each for each in listeners if own is not None and each.inode not in own]
        addresses = dict.fromkeys(
            str(address)
            for each in listeners
            for address in each.destinations()
            if not any(other.may_accept(address) for other in others)
        )
        if addresses:
            return Endpoint(tuple(addresses), number, pid, namespace, own)
    raise _not_listening(container, port)


def _check_still_own(endpoint: Endpoint, address: str) -> None:
    """Verify that the listener still belongs to the container.

    Another process may have bound the port between the inspection and the connection.
    """
    for each in listeners_on(endpoint.pid, endpoint.port):
        is_own = each.inode in (endpoint.own_sockets or ())
        if not is_own and each.may_accept(ip_address(address)):
            raise ConnectionRefusedError


def _without_inspection(
    container: ReachableContainer, status: ContainerStatus, port: int
) -> Endpoint:
    if not status.address:
        raise PortError("the container has no address that its cell can reach")
    if _has_own_network(container) and not container.may_use_host_network:
        return Endpoint((status.address,), port)
    if declared := _declared_port(container, port):
        return Endpoint((status.address,), declared)
    raise PortError(f"port {port} is not declared, and this cell can forward only declared ports")


def _declared_port(container: ReachableContainer, port: int) -> int:
    """Return the port that the process binds for a declared port.

    This is $PORT if the container has no network of its own.
    """
    for each in container.ports:
        if each.container_port == port:
            return port if _has_own_network(container) else each.host_port
    return 0


def _has_own_network(container: ReachableContainer) -> bool:
    return container.backend.capabilities.network_namespace


def _not_listening(container: ReachableContainer, port: int) -> PortError:
    others = sorted({each.container_port for each in container.ports} - {port})
    hint = f". Its declared ports: {', '.join(map(str, others))}" if others else ""
    return PortError(f"nothing in the container listens on port {port}{hint}")

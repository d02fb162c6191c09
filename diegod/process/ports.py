"""Finds free TCP ports on this host, and reports which process uses a busy one."""

import errno
import itertools
import os
import socket
import struct
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from select import select

from diegod.models.network.host_port import join_host_port
from diegod.process.listeners import listening_ports
from diegod.process.statuses import StartError

_LISTEN = "0A"
#: The range for `free_ports`. It is below the ephemeral ports and the ports of dev clusters.
_PORT_RANGE = range(12_000, 20_000)
_next_index = itertools.count(os.getpid() * 613)
#: A process claims ports in blocks, and retains only its most recent claims.
_BLOCK_PORTS, _CLAIMS_MAX = 100, 8
_claims: dict[tuple[int, int], int] = {}  # (network namespace, block) -> its descriptor
_RESET_ON_CLOSE = struct.pack("ii", 1, 0)  # no socket stays in TIME_WAIT
_LOOPBACK_S = 0.2
_TABLES = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))


def unusable(host: str, port: int) -> StartError:
    """Return an error that explains why gRPC cannot listen on an address. gRPC gives no reason."""
    error, address = _bind_error(host, port), join_host_port(host, port)
    if error is None:
        return StartError(
            f"gRPC cannot listen on {address}, although the port is free. Try again. If it "
            "still fails, gRPC rejects the certificate or key: request new ones (diegod ca csr)."
        )
    if error.errno == errno.EADDRINUSE:
        return _in_use_error(port)
    if error.errno == errno.EADDRNOTAVAIL:
        return StartError(f"this machine has no address {host}. Correct [node] bind.")
    return StartError(f"cannot listen on {address} ({error.strerror}). Choose another port.")


def _bind_error(host: str, port: int) -> OSError | None:
    """Try to bind the address, and return the system's error, if any."""
    try:
        family, kind, protocol, _, address = socket.getaddrinfo(
            host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        with socket.socket(family, kind, protocol) as probe:
            probe.bind(address)
    except OSError as error:
        return error
    return None


def _family(host: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def _in_use_error(port: int) -> StartError:
    """Return the error for a port that is in use. It names the process, if that can be found."""
    holder = _find_listening_process(port)
    by = f" by pid {holder[0]} ({holder[1]})" if holder else ""
    return StartError(f"port {port} is in use{by}. Stop that process, or choose another port.")


def is_free(host: str, port: int) -> bool:
    """Return whether a server could listen on the port now. Sockets in TIME_WAIT are ignored."""
    try:
        with socket.socket(_family(host)) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host, port))
    except OSError:
        return False
    return True


def is_mapped(host: str, port: int) -> bool:
    """Return whether a NAT rule redirects the port, so that a listener would get no connections."""
    with socket.socket(_family(host)) as listener, socket.socket(_family(host)) as client:
        try:
            listener.bind((host, port))
            listener.listen()
        except OSError:
            return False  # another process has bound the port
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        client.setblocking(False)
        client.connect_ex((host, port))
        return not select([listener], [], [], _LOOPBACK_S)[0]


def listening_ports_in(ports: range) -> frozenset[int]:
    """Return the ports in this range that have a listener, as far as the system reports them."""
    if (known := listening_ports()) is not None:
        return known.intersection(ports)
    found = set()
    for table in _TABLES:
        for columns in _listeners(table):
            port = int(columns[1].rpartition(":")[2], 16)
            if port in ports:
                found.add(port)
    return frozenset(found)


def non_ephemeral_ports(host: str, first: int) -> Iterator[int]:
    """Yield free ports outside the ephemeral range, starting at `first`."""
    lowest, highest = 10_000, _first_ephemeral() - 1
    if highest - lowest < 1000:  # the ephemeral range covers nearly all ports
        while True:
            yield free_ports(1, host)[0]
    for port in itertools.chain(range(first, highest + 1), range(lowest, first)):
        if is_free(host, port):
            yield port


def _first_ephemeral() -> int:
    try:
        return int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    except (OSError, ValueError, IndexError):
        return 32_768


def free_ports(count: int, host: str = "127.0.0.1") -> list[int]:
    """Return ports that are currently free for both TCP and UDP. Each call returns different ones.

    The ports are outside the ephemeral range, so that no outgoing connection takes one before the
    server starts. Concurrent processes get different ports.
    """
    found: list[int] = []
    for _ in _PORT_RANGE:
        port = _PORT_RANGE[next(_next_index) % len(_PORT_RANGE)]
        if _claim(port // _BLOCK_PORTS) and _is_unused(host, port):
            found.append(port)
        if len(found) >= count:
            return found
    raise OSError(f"cannot find {count} free ports in {_PORT_RANGE[0]}-{_PORT_RANGE[-1]}")


def hold_name(name: str) -> socket.socket | None:
    """Lock a name by binding an abstract Unix socket, and return the socket. Linux only.

    The lock lasts until the socket is closed or the process exits. Return None if the name is
    already locked.
    """
    held = socket.socket(socket.AF_UNIX)
    try:
        held.bind(f"\0{name}")
    except OSError:
        held.close()
        return None
    return held


def _claim(block: int) -> bool:
    if sys.platform != "linux":
        return True
    key = os.stat("/proc/thread-self/ns/net").st_ino, block
    if key in _claims:
        return True
    if (held := hold_name(f"diegod-ports-{block}")) is None:
        return False
    _claims[key] = held.detach()
    if len(_claims) > _CLAIMS_MAX:
        os.close(_claims.pop(next(iter(_claims))))
    return True


def _is_unused(host: str, port: int) -> bool:
    """Return whether no socket uses the port, not even one in TIME_WAIT.

    A server that does not set SO_REUSEADDR cannot bind a port that is in TIME_WAIT.
    """
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(_family(host), kind) as probe:
                probe.bind((host, port))
    except OSError:
        return False
    return True


def _find_listening_process(port: int) -> tuple[int, str] | None:
    inodes = _listening_inodes(port)
    for pid in _pids():
        try:
            if any(
                _descriptor_target(each) in inodes for each in Path(f"/proc/{pid}/fd").iterdir()
            ):
                return pid, Path(f"/proc/{pid}/comm").read_text().strip()
        except OSError:
            continue  # the process has exited, or permission was denied
    return None


def _descriptor_target(descriptor: Path) -> str:
    """Return the target of a file descriptor's link in /proc, or "" if it cannot be read."""
    try:
        return os.readlink(descriptor)
    except OSError:
        return ""


def _listening_inodes(port: int) -> Sequence[str]:
    return [
        f"socket:[{columns[9]}]"
        for table in _TABLES
        for columns in _listeners(table)
        if int(columns[1].rpartition(":")[2], 16) == port
    ]


def _listeners(table: Path) -> Iterator[list[str]]:
    if not table.exists():
        return
    with table.open() as lines:
        next(lines, None)
        for line in lines:
            columns = line.split()
            if columns[3] != _LISTEN:  # the kernel lists the listening sockets first
                return
            yield columns


def _pids() -> list[int]:
    proc = Path("/proc")
    if not proc.exists():
        return []
    return sorted(int(each.name) for each in proc.iterdir() if each.name.isdigit())

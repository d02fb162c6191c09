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
#: Below those of outgoing connections and of dev clusters.
_FOR_ANYBODY = range(12_000, 20_000)
_turns = itertools.count(os.getpid() * 613)
#: A process claims ports by blocks, and keeps those that it gave from last.
_BLOCK_PORTS, _CLAIMS_MAX = 100, 8
_claims: dict[tuple[int, int], int] = {}  # (network namespace, block) -> its descriptor
_RESET_ON_CLOSE = struct.pack("ii", 1, 0)  # no socket stays in TIME_WAIT
_LOOPBACK_S = 0.2
_TABLES = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))


def unusable(host: str, port: int) -> StartError:
    """Why nobody can listen there: gRPC, which was refused, does not tell."""
    error, address = _bind_error(host, port), join_host_port(host, port)
    if error is None:
        return StartError(
            f"gRPC cannot listen on {address}, although the port is free. Try again. If it "
            "still fails, gRPC rejects the certificate or key: request new ones (diegod ca csr)."
        )
    if error.errno == errno.EADDRINUSE:
        return _busy(port)
    if error.errno == errno.EADDRNOTAVAIL:
        return StartError(f"this machine has no address {host}. Correct [node] bind.")
    return StartError(f"cannot listen on {address} ({error.strerror}). Choose another port.")


def _bind_error(host: str, port: int) -> OSError | None:
    """What the system says, asked by itself."""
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


def _busy(port: int) -> StartError:
    """Somebody else has the port; who it is, where that shows."""
    holder = _holder(port)
    by = f" by pid {holder[0]} ({holder[1]})" if holder else ""
    return StartError(f"port {port} is in use{by}. Stop that process, or choose another port.")


def is_free(host: str, port: int) -> bool:
    """Whether a server could listen there now; connections that have ended are no hindrance."""
    try:
        with socket.socket(_family(host)) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host, port))
    except OSError:
        return False
    return True


def is_mapped(host: str, port: int) -> bool:
    """Whether a NAT rule sends connections elsewhere, so that a listener would not receive them."""
    with socket.socket(_family(host)) as listener, socket.socket(_family(host)) as client:
        try:
            listener.bind((host, port))
            listener.listen()
        except OSError:
            return False  # a program has the port
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        client.setblocking(False)
        client.connect_ex((host, port))
        return not select([listener], [], [], _LOOPBACK_S)[0]


def listened_to(ports: range) -> frozenset[int]:
    """Those of these ports that a program of this host listens on, as far as the system tells."""
    if (known := listening_ports()) is not None:
        return known.intersection(ports)
    found = set()
    for table in _TABLES:
        for columns in _listeners(table):
            port = int(columns[1].rpartition(":")[2], 16)
            if port in ports:
                found.add(port)
    return frozenset(found)


def quiet_ports(host: str, first: int) -> Iterator[int]:
    """Free ports, from `first` on, that the system gives to no outgoing connection."""
    lowest, highest = 10_000, _first_ephemeral() - 1
    if highest - lowest < 1000:  # a host whose outgoing connections use nearly all ports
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
    """Ports that nobody has at this moment, for TCP and UDP; others with each call.

    What the system gives away itself can be the end of somebody's outgoing connection by the time
    that a server begins; and processes that ask side by side get different ones."""
    found: list[int] = []
    for _ in _FOR_ANYBODY:
        port = _FOR_ANYBODY[next(_turns) % len(_FOR_ANYBODY)]
        if _claim(port // _BLOCK_PORTS) and _is_unused(host, port):
            found.append(port)
        if len(found) >= count:
            return found
    raise OSError(f"cannot find {count} free ports in {_FOR_ANYBODY[0]}-{_FOR_ANYBODY[-1]}")


def hold_name(name: str) -> socket.socket | None:
    """Until the socket is closed or its process ends; None: somebody has it. Linux only."""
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
    """Also by connections that have ended: not each server sets SO_REUSEADDR."""
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            with socket.socket(_family(host), kind) as probe:
                probe.bind((host, port))
    except OSError:
        return False
    return True


def _holder(port: int) -> tuple[int, str] | None:
    inodes = _listening_inodes(port)
    for pid in _pids():
        try:
            if any(_link(each) in inodes for each in Path(f"/proc/{pid}/fd").iterdir()):
                return pid, Path(f"/proc/{pid}/comm").read_text().strip()
        except OSError:
            continue  # ended meanwhile, or not ours to see
    return None


def _link(descriptor: Path) -> str:
    """What it is open on; "" for one that was closed meanwhile: the others may still tell."""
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
            if columns[3] != _LISTEN:  # the kernel lists those who listen first
                return
            yield columns


def _pids() -> list[int]:
    proc = Path("/proc")
    if not proc.exists():
        return []
    return sorted(int(each.name) for each in proc.iterdir() if each.name.isdigit())

"""Reads the TCP sockets of a container's network namespace from the kernel. Linux only."""

import asyncio
import ctypes
import os
import socket
import struct
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

from diegod.cellruntime.core.sockets import SocketTable, TcpConnection, TcpListener
from diegod.contracts.backend import ContainerStatus
from diegod.process.listeners import (
    INFO_EXTENSION,
    LISTENING,
    dump,
    open_sock_diag,
    tcp_info,
    unpack_address,
)

_CLONE_NEWNET = 0x40000000
_ESTABLISHED, _FIN_WAIT1, _LISTEN = 1, 4, 10
#: struct inet_diag_msg: family, state, local port, local and remote address, and the send queue.
_MESSAGE = struct.Struct("=BB2x2s2x16s16s20xI8x")
#: struct tcp_info: last_data_sent, last_data_recv, last_ack_recv, bytes_acked, data_segs_in and
#: data_segs_out.
_TCP_INFO = struct.Struct("=44xI4xII60xQ24xII")


class KernelSockets:
    def __init__(self, is_container: Callable[[IPv4Address], bool]) -> None:
        """`is_container` returns whether an address belongs to a container of the cluster."""
        self._is_container = is_container

    async def read(self, status: ContainerStatus, *, with_connections: bool) -> SocketTable | None:
        if not status.pid:
            return None
        try:
            return await asyncio.to_thread(self._read, status.pid, with_connections)
        except OSError:  # the process has exited, or the cell may not enter its namespace
            return None

    def _read(self, pid: int, with_connections: bool) -> SocketTable:
        namespace = Path(f"/proc/{pid}/ns/net")
        is_host_network = namespace.samefile("/proc/self/ns/net")
        states = LISTENING | (1 << _ESTABLISHED | 1 << _FIN_WAIT1 if with_connections else 0)
        listeners, connections = [], []
        with open_sock_diag() if is_host_network else _open_in(namespace) as kernel:
            for message in dump(kernel, states, INFO_EXTENSION):
                family, state, port, local, remote, unsent = _MESSAGE.unpack_from(message)
                number, own = int.from_bytes(port), unpack_address(family, local)
                if state == _LISTEN:
                    listeners.append(TcpListener(number, own.is_loopback))
                elif state == _ESTABLISHED or unsent > 1:  # the FIN counts as one byte
                    peer = unpack_address(family, remote)
                    connections.append(self._connection(number, peer, unsent, tcp_info(message)))
        return SocketTable(tuple(listeners), tuple(connections), is_host_network)

    def _connection(
        self, port: int, peer: IPv4Address | IPv6Address, unsent: int, info: bytes
    ) -> TcpConnection:
        sent_ms, received_ms, acked_ms, sent_bytes, *segments = _TCP_INFO.unpack_from(info)
        # The kernel's clock ticks every few milliseconds. Within one tick, the order is unknown, so
        # the connection is idle only if the peer has acknowledged something since, or if each
        # segment got one in reply. A client often sends its next request within that tick.
        is_tie_lost = received_ms == sent_ms == acked_ms and segments[0] != segments[1]
        return TcpConnection(
            local_port=port,
            is_loopback=peer.is_loopback,
            is_from_container=isinstance(peer, IPv4Address) and self._is_container(peer),
            is_unanswered=received_ms < sent_ms or is_tie_lost,
            unsent_bytes=unsent,
            received_ago_s=received_ms / 1000,
            sent_ago_s=sent_ms / 1000,
            sent_bytes=sent_bytes,
        )


def _open_in(namespace: Path) -> socket.socket:
    """Open the socket in a thread of its own, which exits in that namespace."""

    def enter_and_open() -> socket.socket:
        with namespace.open("rb") as file:
            if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), _CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return open_sock_diag()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_open).result()

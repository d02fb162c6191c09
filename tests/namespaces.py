"""Network namespaces in which a test opens its own sockets, to check which packets pass."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from tests.cluster.network_namespace import network_of

#: The kernel delivers a packet between namespaces during the call that sends it.
_DROPPED_AFTER_S = 0.3


@dataclass(frozen=True)
class Namespace:
    """The network namespace of a process."""

    pid: int

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Move this thread, and the threads and processes that it starts, into the namespace."""
        with network_of(self.pid):
            yield

    def run(self, script: str) -> str:
        with self.entered():
            return subprocess.check_output(["sh", "-ec", script], text=True)

    def socket(
        self, kind: socket.SocketKind = socket.SOCK_DGRAM, family: int = socket.AF_INET
    ) -> socket.socket:
        with self.entered():
            opened = socket.socket(family, kind)
        opened.settimeout(_DROPPED_AFTER_S)
        return opened

    def connect(self, interface: str, other: "Namespace", network: str) -> None:
        """Link `other` as `network`.2, with a default route to `interface` at `network`.1."""
        self.run(
            f"ip link add {interface} type veth peer name eth0 netns {other.pid};"
            f"ip address add {network}.1/24 dev {interface}; ip link set {interface} up"
        )
        other.run(
            f"ip address add {network}.2/24 dev eth0; ip link set eth0 up;"
            f"ip route add default via {network}.1"
        )


@contextmanager
def new_namespace() -> Iterator[Namespace]:
    script = "ip link set lo up && echo ready && exec sleep infinity"
    with subprocess.Popen(["unshare", "--net", "sh", "-c", script], stdout=subprocess.PIPE) as held:
        try:
            assert held.stdout is not None
            assert held.stdout.readline() == b"ready\n"
            yield Namespace(held.pid)
        finally:
            held.kill()


def source_seen(client: Namespace, target: tuple[str, int], server: Namespace, port: int) -> str:
    """Exchange two datagrams. Return the source address at the server, or "" if one is lost."""
    family = socket.AF_INET6 if ":" in target[0] else socket.AF_INET
    with client.socket(family=family) as sender, server.socket(family=family) as receiver:
        receiver.bind(("", port))
        try:
            sender.sendto(b"request", target)
            source = receiver.recvfrom(16)[1]
            receiver.sendto(b"reply", source)
            sender.recv(16)
        except (TimeoutError, PermissionError):
            return ""
        return str(source[0])

"""Faults that leave a machine half dead: a slow link, a hanging disk, or stalled processes."""

import fcntl
import os
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

from tests.packages.machines.cgroups import freeze, thaw
from tests.packages.machines.disks import open_data_disk
from tests.packages.machines.host import SystemdHost
from tests.packages.machines.site import SystemdSite

_FIFREEZE, _FITHAW = 0xC0045877, 0xC0045878


@contextmanager
def slow_link(site: SystemdSite, host: SystemdHost, rate: str = "1mbit") -> Iterator[None]:
    """Limit the traffic to the machine."""
    port = site.port_of[host.name]
    site.switch.run(f"tc qdisc add dev {port} root tbf rate {rate} burst 16k latency 200ms")
    try:
        yield
    finally:
        site.switch.run(f"tc qdisc delete dev {port} root")


@contextmanager
def saturated_link(site: SystemdSite, host: SystemdHost) -> Iterator[None]:
    """Limit the traffic to the machine, and fill the link with two downloads."""
    stop = threading.Event()

    def repeat(transfer: Callable[[], object]) -> None:
        while not stop.is_set():
            with suppress(TimeoutError):
                transfer()

    with slow_link(site, host), ExitStack() as cleanup:
        listener = cleanup.enter_context(host.network.socket(socket.SOCK_STREAM))
        listener.settimeout(10)
        listener.bind((host.address, 0))
        listener.listen()
        transfers = []
        for _ in range(2):
            sender = cleanup.enter_context(site.switch.socket(socket.SOCK_STREAM))
            sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")  # fills queues
            sender.settimeout(3)
            sender.connect(listener.getsockname())
            receiver = cleanup.enter_context(listener.accept()[0])
            receiver.settimeout(1)
            transfers += partial(sender.send, bytes(65536)), partial(receiver.recv, 65536)
        for transfer in transfers:
            thread = threading.Thread(target=repeat, args=(transfer,))
            thread.start()
            cleanup.callback(thread.join)
            cleanup.callback(stop.set)
        yield


@contextmanager
def hanging_disk(host: SystemdHost) -> Iterator[None]:
    """Block all writes to /var/lib/diegod. Requires `data_mb`.

    Leave the block before the machine is powered off, because SIGKILL cannot end a blocked writer.
    """
    with ExitStack() as cleanup:
        disk = open_data_disk(host.pid)
        cleanup.callback(os.close, disk)
        fcntl.ioctl(disk, _FIFREEZE, 0)
        cleanup.callback(fcntl.ioctl, disk, _FITHAW, 0)
        yield


@contextmanager
def stalled(host: SystemdHost) -> Iterator[None]:
    """Freeze all processes of the machine. Its kernel still answers and accepts connections."""
    freeze(host.cgroups)
    try:
        yield
    finally:
        thaw(host.cgroups)


@contextmanager
def slow_uplink(host: SystemdHost, rate: str = "1mbit") -> Iterator[None]:
    """Limit the traffic from the machine."""
    host.network.run(f"tc qdisc add dev eth0 root tbf rate {rate} burst 16k latency 200ms")
    try:
        yield
    finally:
        host.network.run("tc qdisc delete dev eth0 root")

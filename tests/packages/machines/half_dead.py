"""Faults that leave a machine half dead: a slow link, a hanging disk, or stalled processes."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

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

"""Machines on this one: each has a network, mounts and processes' view of its own, and a cable to a
switch that leads nowhere else.

A machine is a process that sleeps, whose namespaces others enter. Its mounts end with it.
"""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

_NETWORK = "10.78.0"
_READY = "ready"
#: Its mounts are its own: /sys shows its own interfaces, and control groups as before.
_FURNISH = """
set -e
mount --make-rprivate /
mount -t tmpfs tmpfs /run
mkdir /run/cgroups
mount --rbind /sys/fs/cgroup /run/cgroups
mount -t sysfs sysfs /sys
mount --move /run/cgroups /sys/fs/cgroup
ip link set lo up
echo ready
exec sleep infinity
"""


@dataclass(frozen=True)
class Machine:
    pid: int
    address: str

    @property
    def inside(self) -> tuple[str, ...]:
        """In front of a command that is to run there."""
        return ("nsenter", "-t", str(self.pid), "-m", "-n", "--")


@contextmanager
def machines(count: int) -> Iterator[list[Machine]]:
    """The first of them has the switch. Gone afterwards, with whatever still runs in them."""
    holders: list[subprocess.Popen[str]] = []
    try:
        for _ in range(count):
            command = ["unshare", "--mount", "--net", "sh", "-c", _FURNISH]
            holder = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
            holders.append(holder)
            assert holder.stdout is not None
            assert holder.stdout.readline().strip() == _READY
        made = [Machine(each.pid, f"{_NETWORK}.{n}") for n, each in enumerate(holders, 1)]
        _connect(made)
        yield made
    finally:
        for holder in holders:
            holder.kill()
            holder.wait()


def _connect(made: list[Machine]) -> None:
    first = made[0]
    _run(*first.inside, "ip", "link", "add", "eth0", "type", "bridge")
    _run(*first.inside, "ip", "addr", "add", f"{first.address}/24", "dev", "eth0")
    _run(*first.inside, "ip", "link", "set", "eth0", "up")
    for number, machine in enumerate(made[1:]):
        cable = f"port{number}"
        peer = ("peer", "name", "eth0", "netns", str(machine.pid))
        _run(*first.inside, "ip", "link", "add", cable, "type", "veth", *peer)
        _run(*first.inside, "ip", "link", "set", cable, "master", "eth0", "up")
        _run(*machine.inside, "ip", "addr", "add", f"{machine.address}/24", "dev", "eth0")
        _run(*machine.inside, "ip", "link", "set", "eth0", "up")


def _run(*command: str) -> None:
    subprocess.run(command, check=True, capture_output=True)

"""Inspects the host's tools, DNS servers and limits, without changing the host."""

import errno
import os
import re
import resource
import shutil
import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.oci import container_init, etc
from diegod.oci.capabilities import ULIMITS, names_in_mask
from diegod.oci.network import netlink
from diegod.oci.processes import TOOL_ENVIRONMENT

#: The Debian package of each program that all OCI backends need.
PACKAGES = {"conmon": "conmon", "nft": "nftables"}

_ROUTES = Path("/proc/net/route")
_SECCOMP = Path("/proc/sys/kernel/seccomp")
_RLIMIT_LOCKS = 10  # the only limit for which Python has no constant
_NR_OPEN = Path("/proc/sys/fs/nr_open")
#: An interface name that is safe in an nft rule without escaping.
_NAME = re.compile(r"[\w.@-]+")
_RESOLV_CONF = Path("/etc/resolv.conf")
_SYSTEMD_RESOLVED = Path("/run/systemd/resolve/resolv.conf")


@dataclass(frozen=True)
class Tools:
    conmon: str
    nft: str


def find(program: str) -> str | None:
    """Return the path of a program in the agent's PATH or the standard system directories."""
    return shutil.which(program) or shutil.which(program, path=TOOL_ENVIRONMENT["PATH"])


def missing(more: Mapping[str, str]) -> dict[str, str]:
    """Return the packages of the required programs that are not installed, by program."""
    return {name: package for name, package in {**more, **PACKAGES}.items() if not find(name)}


def tools(backend: str, more: Mapping[str, str]) -> Tools:
    """Return the paths of the tools. Raise one BackendError that lists all missing packages."""
    if os.geteuid() != 0:
        raise BackendError(f"the {backend} backend requires root: start the cell as root")
    if lacking := missing(more):
        packages = " ".join(lacking.values())
        raise BackendError(
            f"not found in PATH: {', '.join(lacking)}."
            f" On Debian: apt-get install --no-install-recommends --no-remove {packages}"
        )
    return Tools(str(find("conmon")), str(find("nft")))


def init() -> str:
    """Return the path of an init program for containers, or "" if there is none."""
    return next((found for name in container_init.PROGRAMS if (found := find(name))), "")


def has_seccomp() -> bool:
    return _SECCOMP.exists()


def ulimits_max() -> dict[str, int]:
    """Return the highest ulimits that the agent can grant, omitting those without a limit.

    With CAP_SYS_RESOURCE, only the kernel's limit on open files applies.
    """
    maximums = {"nofile": int(_text(_NR_OPEN) or 1 << 20)}
    for name in () if _may_raise_limits() else ULIMITS:
        number = getattr(resource, f"RLIMIT_{name.upper()}", _RLIMIT_LOCKS)
        if (hard := resource.getrlimit(number)[1]) != resource.RLIM_INFINITY:
            maximums[name] = hard
    return maximums


def capabilities() -> list[str]:
    """Return the capabilities that the agent can grant, which are its bounding set."""
    return names_in_mask(_capability_mask("CapBnd:"))


def _may_raise_limits() -> bool:
    return "SYS_RESOURCE" in names_in_mask(_capability_mask("CapEff:"))


def _capability_mask(kind: str) -> int:
    lines = (line.split() for line in _text(Path("/proc/self/status")).splitlines())
    return next((int(words[1], 16) for words in lines if words[:1] == [kind]), 0)


def resolver(name_servers: Sequence[str] = ()) -> str:
    """Return the resolv.conf for containers. `name_servers`, if given, replace the host's."""
    found = etc.resolv_conf(_text(_RESOLV_CONF), _text(_SYSTEMD_RESOLVED))
    return etc.with_servers(found, name_servers) if name_servers else found


def name_files() -> tuple[str, str]:
    """Return the host's own /etc/hosts and /etc/resolv.conf."""
    return _text(Path("/etc/hosts")), _text(_RESOLV_CONF)


def links() -> list[str]:
    """Return the host's network devices and the interface of its default route.

    This omits loopback, and the bridges and veths of all container engines.
    """
    default = _default_route_interface()
    return sorted(
        link.name
        for link in _all_links()
        if _NAME.fullmatch(link.name) and (link.is_device or link.name == default)
    )


def is_listening(port: int) -> bool:
    """Return whether a host process uses the TCP port, which must then not be mapped."""
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("", port))
        except OSError as error:
            return error.errno == errno.EADDRINUSE
    return False


def _all_links() -> list[netlink.Link]:
    with netlink.Netlink() as kernel:
        return kernel.links()


def _default_route_interface() -> str:
    """Return the interface of the default route, or "" if there is none."""
    rows = [line.split() for line in _text(_ROUTES).splitlines()[1:]]
    return next((row[0] for row in rows if len(row) > 7 and row[1] == row[7] == "00000000"), "")


def _text(path: Path) -> str:
    with suppress(OSError):
        return path.read_text(errors="replace")
    return ""

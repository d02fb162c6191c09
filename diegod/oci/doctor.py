"""Finds host problems that would prevent OCI containers from working, each with one fix.

`host_problems` inspects the host without changing it. The functions below it evaluate the results.
"""

import json
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import Finding
from diegod.oci import apparmor, etc, host
from diegod.oci.cgroups import Cgroups
from diegod.oci.network import uplinks
from diegod.oci.processes import TOOL_ENVIRONMENT
from diegod.world.programs import output_of

_IP_FORWARD = Path("/proc/sys/net/ipv4/ip_forward")
_TIMEOUT_S = 10
_TABLE_PREFIX = "diegod_"  # the prefix of diegod's nftables table names


def host_problems(
    backend: str, settings: Mapping[str, object], programs: Mapping[str, str]
) -> list[Finding]:
    """Return the findings that concern every OCI backend.

    `settings` is the backend's table, and `programs` has the Debian package of each further
    program that it requires.
    """
    table = f"[backends.{backend}]"
    found = [
        *_missing_tools(backend, host.missing(programs)),
        *_missing_busybox(),
        *_missing_bash(),
        *_missing_init(host.init()),
        *_missing_restic(),
    ]
    if os.geteuid() != 0:
        found.append(
            Finding(
                "not running as root",
                f"the {backend} backend requires root",
                "start the cell as root, or with sudo",
            )
        )
        return found  # the other checks need root
    if not Cgroups.detect().writable():
        found.append(
            Finding(
                "/sys/fs/cgroup is not writable",
                "container resources cannot be limited or measured",
                "if diegod runs inside a container, give that container writable cgroups"
                " (--privileged)",
            )
        )
    found += [
        *_controllers(Cgroups.detect().missing_controllers()),
        *_name_servers(host.resolver(), table),
        *apparmor.problems(settings.get("apparmor"), table),
    ]
    found += _bridge_filters(_can_filter_bridges())
    found += _forwarding(_IP_FORWARD.read_text().strip())
    address, wanted = settings.get("address", ""), settings.get("uplinks")
    allowed = uplinks.find(str(address), [*map(str, wanted)] if isinstance(wanted, list) else ())
    found += _closed_links(allowed, uplinks.others(allowed), table)
    return found


def _missing_tools(backend: str, missing: Mapping[str, str]) -> list[Finding]:
    return [
        Finding(
            f"{program} is not in PATH",
            f"the {backend} backend requires it",
            f"apt-get install --no-install-recommends --no-remove {package}",
        )
        for program, package in missing.items()
    ]


def _missing_busybox() -> list[Finding]:
    if host.find("busybox") is not None:
        return []
    return [
        Finding(
            "busybox is not in PATH",
            "preloaded:busybox, which the examples use, is not available",
            "apt-get install --no-install-recommends --no-remove busybox-static",
            hinders=False,
        )
    ]


def _missing_bash() -> list[Finding]:
    if host.find("bash-static") is not None:
        return []
    return [
        Finding(
            "bash-static is not in PATH",
            "containers on this cell can run commands, but cannot use other actions or sidecars",
            "apt-get install --no-install-recommends --no-remove bash-static",
            hinders=False,
        )
    ]


def _missing_restic() -> list[Finding]:
    if host.find("restic") is not None:
        return []
    return [
        Finding(
            "restic is not in PATH",
            "`diegod volume backup` does not work on this cell",
            "apt-get install --no-install-recommends --no-remove restic",
            hinders=False,
        )
    ]


def _missing_init(init: str) -> list[Finding]:
    if init:
        return []
    return [
        Finding(
            "no init program for containers is installed",
            "a process that does not handle TERM is killed only after its stop timeout, and"
            " orphaned processes, such as those of timed-out health checks, remain as zombies",
            "apt-get install --no-install-recommends --no-remove tini",
            hinders=False,
        )
    ]


def _closed_links(allowed: Sequence[str], closed: Sequence[str], table: str) -> list[Finding]:
    if not closed:
        return []
    return [
        Finding(
            f"containers cannot connect to the networks behind {', '.join(closed)}",
            "they may use only the interfaces in `uplinks`, so that a VPN or a management network"
            " stays closed",
            f"to allow it, set uplinks = {json.dumps([*allowed, *closed])} under {table}",
            hinders=False,
        )
    ]


def _controllers(missing_controllers: Sequence[str]) -> list[Finding]:
    if not missing_controllers:
        return []
    enable = " ".join(f"cgroup_enable={name}" for name in missing_controllers)
    return [
        Finding(
            f"this kernel has no cgroup controller for {', '.join(missing_controllers)}",
            "the runtime cannot create a container if it cannot set its limits",
            f"add this to the kernel command line and reboot: {enable}",
        )
    ]


def _bridge_filters(offered: bool) -> list[Finding]:
    if offered:
        return []
    return [
        Finding(
            "this kernel does not support nftables on bridges",
            "a container with NET_RAW or NET_ADMIN can intercept other containers' traffic, and"
            " reach their loopback addresses",
            "use a kernel with CONFIG_NF_TABLES_BRIDGE, or remove both from allow_capabilities",
            hinders=False,
        )
    ]


def _name_servers(resolv_conf: str, table: str) -> list[Finding]:
    if etc.name_servers(resolv_conf):
        return []
    return [
        Finding(
            "containers have no DNS server",
            "the host's DNS server listens only on loopback, which containers cannot reach",
            f'set name_servers = ["ADDRESS"] under {table} in diegod.toml',
            hinders=False,
        )
    ]


def _forwarding(setting: str) -> list[Finding]:
    if setting != "0":
        return []
    return [
        Finding(
            "net.ipv4.ip_forward is 0",
            "the cell enables it while it has containers, but they lose network access if a"
            " sysctl file or a hardening tool disables it again",
            "echo net.ipv4.ip_forward=1 > /etc/sysctl.d/90-diegod.conf && sysctl --system",
            hinders=False,
        )
    ]


def _can_filter_bridges() -> bool:
    """Return whether nftables can filter bridge traffic, by a dry run of nft.

    Return True if nft is missing, because another check reports that.
    """
    nft = host.find("nft")
    command = [nft or "", "-c", "add", "table", "bridge", f"{_TABLE_PREFIX}check"]
    return nft is None or try_run(command) is not None


def try_run(argv: Sequence[str]) -> str | None:
    """Return a command's output, or None if it fails or hangs."""
    with suppress(OSError):
        return output_of(argv, OSError, _TIMEOUT_S, env=TOOL_ENVIRONMENT)
    return None

"""Computes a container's capabilities and ulimits from its request and the cell's limits.

Each error names the setting that would allow the request. This module does no I/O.
"""

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from diegod.contracts.backend import DEFAULT_CAPABILITIES, BackendError, ContainerOptions

ALL = "ALL"
#: The capabilities in linux/capability.h. The index of each is its number.
CAPABILITIES = (
    *("CHOWN", "DAC_OVERRIDE", "DAC_READ_SEARCH", "FOWNER", "FSETID", "KILL", "SETGID", "SETUID"),
    *("SETPCAP", "LINUX_IMMUTABLE", "NET_BIND_SERVICE", "NET_BROADCAST", "NET_ADMIN", "NET_RAW"),
    *("IPC_LOCK", "IPC_OWNER", "SYS_MODULE", "SYS_RAWIO", "SYS_CHROOT", "SYS_PTRACE", "SYS_PACCT"),
    *("SYS_ADMIN", "SYS_BOOT", "SYS_NICE", "SYS_RESOURCE", "SYS_TIME", "SYS_TTY_CONFIG", "MKNOD"),
    *("LEASE", "AUDIT_WRITE", "AUDIT_CONTROL", "SETFCAP", "MAC_OVERRIDE", "MAC_ADMIN", "SYSLOG"),
    *("WAKE_ALARM", "BLOCK_SUSPEND", "AUDIT_READ", "PERFMON", "BPF", "CHECKPOINT_RESTORE"),
)
#: The resource names of setrlimit, in lowercase and without RLIMIT_.
ULIMITS = (
    *("as", "core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile"),
    *("nproc", "rss", "rtprio", "rttime", "sigpending", "stack"),
)
_UNLIMITED = 2**64 - 1  # RLIM_INFINITY


@dataclass(frozen=True)
class Allowed:
    """The capabilities and ulimits that the cell's settings and the kernel allow."""

    capabilities: Collection[str] = ()  # in addition to the defaults; ALL allows every one
    ulimits: Mapping[str, int] = field(default_factory=dict)  # maximums; others are unlimited
    nofile: int = 16384  # the default if a definition does not set it
    #: The highest ulimits that the agent can grant, regardless of the settings.
    own_ulimits: Mapping[str, int] = field(default_factory=lambda: {"nofile": 1 << 20})
    own: Collection[str] = CAPABILITIES  # the agent's capabilities; it cannot grant others
    table: str = "[backends.NAME]"  # where these settings are


def capabilities(options: ContainerOptions, uid: int, allowed: Allowed) -> dict[str, list[str]]:
    """Return the capability sets of config.json.

    A non-root user loses all capabilities on exec, except those that `add_capabilities` requests.
    """
    if options.privileged:
        every = [f"CAP_{name}" for name in sorted(allowed.own)]
        return dict.fromkeys(("bounding", "effective", "permitted"), every)
    addable = {*DEFAULT_CAPABILITIES, *allowed.capabilities, *options.granted_capabilities}
    denied = [name for name in options.add_capabilities if addable.isdisjoint((name, ALL))]
    if denied:
        raise BackendError(
            f"this cell does not allow adding the capabilities {', '.join(denied)}. To allow"
            f" them, set allow_capabilities = {json.dumps(denied)} under {allowed.table}"
        )
    added = {*allowed.own} if ALL in options.add_capabilities else {*options.add_capabilities}
    if lacking := added - {*allowed.own}:
        names = ", ".join(sorted(lacking))
        raise BackendError(
            f"cannot add the capabilities {names}: the cell agent does not have them"
        )
    dropped = {*options.drop_capabilities}
    kept = set() if ALL in dropped else {*DEFAULT_CAPABILITIES} & {*allowed.own} - dropped
    granted = [f"CAP_{name}" for name in sorted(kept | added)]
    sets = dict.fromkeys(("bounding", "effective", "permitted"), granted)
    if uid != 0 and added:
        inherited = [f"CAP_{name}" for name in sorted(added)]
        sets |= {"inheritable": inherited, "ambient": inherited}
    return sets


def names_in_mask(mask: int) -> list[str]:
    """Return the names of the capabilities in a bit mask from /proc/PID/status."""
    return [name for number, name in enumerate(CAPABILITIES) if mask >> number & 1]


def rlimits(options: ContainerOptions, allowed: Allowed) -> list[dict[str, object]]:
    """Return `process.rlimits` of config.json. A limit of -1 becomes the cell's maximum."""
    default_nofile = min(allowed.nofile, _highest("nofile", allowed))
    wanted = {"nofile": default_nofile, **options.ulimits}
    return [
        {
            "type": f"RLIMIT_{name.upper()}",
            "hard": _allowed_value(name, options.hard_ulimits.get(name, soft), allowed),
            "soft": _allowed_value(name, soft, allowed),
        }
        for name, soft in sorted(wanted.items())
    ]


def _highest(name: str, allowed: Allowed) -> int:
    return min(allowed.ulimits.get(name, _UNLIMITED), allowed.own_ulimits.get(name, _UNLIMITED))


def _allowed_value(name: str, value: int, allowed: Allowed) -> int:
    highest = _highest(name, allowed)
    if value > highest:
        exceeds_agent_limit = value > allowed.own_ulimits.get(name, _UNLIMITED)
        setting = f"set max_ulimits = {{ {name} = {value} }} under {allowed.table}"
        sysctl_hint = ", or the sysctl fs.nr_open" if name == "nofile" else ""
        unit = f"raise Limit{name.upper()} in the cell's systemd unit{sysctl_hint}"
        raise BackendError(
            f"ulimit {name}={value} exceeds this cell's maximum of {highest}."
            f" To allow it, {unit if exceeds_agent_limit else setting}"
        )
    return highest if value < 0 else value

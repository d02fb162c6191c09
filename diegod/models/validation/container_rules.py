"""Validates the `container` options of a definition, and normalizes the names in them.

Capabilities and ulimits are accepted in their common spellings (CAP_NET_ADMIN, net_admin,
RLIMIT_NOFILE), and stored in one canonical spelling. The settings of a cell's backend define which
options the cell allows.
"""

from collections.abc import Iterator, Sequence

from diegod.models import limits
from diegod.models.definitions.backend_choice import AUTO, backend_name
from diegod.models.definitions.resource_limits import OOM_SCORE_ADJ_MAX
from diegod.models.errors import Problem
from diegod.models.hints.did_you_mean import closest
from diegod.models.validation import field_rules as rules
from diegod.models.validation.host_option_rules import host_options
from diegod.v1.definition_pb2 import ContainerOptions

ALL = "ALL"
#: The resource names of setrlimit(2), without the prefix RLIMIT_.
ULIMITS = (
    *("as", "core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile"),
    *("nproc", "rss", "rtprio", "rttime", "sigpending", "stack"),
)
#: The capability names in linux/capability.h, without the prefix CAP_.
CAPABILITIES = (
    *("AUDIT_CONTROL", "AUDIT_READ", "AUDIT_WRITE", "BLOCK_SUSPEND", "BPF", "CHECKPOINT_RESTORE"),
    *("CHOWN", "DAC_OVERRIDE", "DAC_READ_SEARCH", "FOWNER", "FSETID", "IPC_LOCK", "IPC_OWNER"),
    *("KILL", "LEASE", "LINUX_IMMUTABLE", "MAC_ADMIN", "MAC_OVERRIDE", "MKNOD", "NET_ADMIN"),
    *("NET_BIND_SERVICE", "NET_BROADCAST", "NET_RAW", "PERFMON", "SETFCAP", "SETGID", "SETPCAP"),
    *("SETUID", "SYSLOG", "SYS_ADMIN", "SYS_BOOT", "SYS_CHROOT", "SYS_MODULE", "SYS_NICE"),
    *("SYS_PACCT", "SYS_PTRACE", "SYS_RAWIO", "SYS_RESOURCE", "SYS_TIME", "SYS_TTY_CONFIG"),
    "WAKE_ALARM",
)


def container_options(path: str, options: ContainerOptions) -> Iterator[Problem]:
    if options.HasField("shm_mb"):
        yield from rules.between(f"{path}.shm_mb", options.shm_mb, 1, limits.SHM_MB_MAX)
    yield from rules.between(f"{path}.cpu_percent", options.cpu_percent, 0, limits.CPU_PERCENT_MAX)
    yield from rules.between(f"{path}.swap_mb", options.swap_mb, 0, limits.MEMORY_MB_MAX)
    yield from _ulimits(f"{path}.ulimits", options)
    yield from _hard_ulimits(f"{path}.hard_ulimits", options)
    yield from rules.between(
        f"{path}.oom_score_adj", options.oom_score_adj, -OOM_SCORE_ADJ_MAX, OOM_SCORE_ADJ_MAX
    )
    yield from host_options(path, options)
    yield from backend_name(f"{path}.backend", options.backend)
    if options.backend == AUTO:
        yield Problem(f"{path}.backend", "is not a backend: remove the field instead")
    yield from _groups(f"{path}.groups", options.groups)
    yield from _capabilities(f"{path}.add_capabilities", options.add_capabilities)
    yield from _capabilities(f"{path}.drop_capabilities", options.drop_capabilities)
    dropped = {capability(name) for name in options.drop_capabilities} - {ALL}
    for number, name in enumerate(options.add_capabilities):
        if capability(name) in dropped:
            yield Problem(
                f"{path}.add_capabilities[{number}]",
                f"{capability(name)} is also in drop_capabilities: remove it from one of the lists",
            )


def normalize_names(options: ContainerOptions) -> None:
    """Normalize capability and ulimit names in place, so that all spellings compare equal."""
    for names in (options.add_capabilities, options.drop_capabilities):
        names[:] = [capability(name) for name in names]
    for ulimits in (options.ulimits, options.hard_ulimits):
        for name in sorted(ulimits):
            value = ulimits.pop(name)
            ulimits[ulimit(name)] = value


def capability(name: str) -> str:
    return name.upper().removeprefix("CAP_")


def ulimit(name: str) -> str:
    return name.lower().removeprefix("rlimit_")


def _ulimits(path: str, options: ContainerOptions) -> Iterator[Problem]:
    seen: dict[str, str] = {}
    for name in sorted(options.ulimits):
        here, normalized = f"{path}.{rules.shortened(name)}", ulimit(name)
        if normalized not in ULIMITS:
            yield Problem(here, f"is not a known ulimit{_hint(normalized, ULIMITS)}")
        elif normalized in seen:
            yield Problem(here, f"is a duplicate of {path}.{seen[normalized]}")
        seen[normalized] = name
        if options.ulimits[name] < -1:
            yield Problem(
                here, f"{options.ulimits[name]} is invalid: use 0 or more, or -1 for unlimited"
            )


def _hard_ulimits(path: str, options: ContainerOptions) -> Iterator[Problem]:
    soft_limits = {ulimit(name): value for name, value in options.ulimits.items()}
    for name, hard in sorted(options.hard_ulimits.items()):
        here, soft = f"{path}.{rules.shortened(name)}", soft_limits.get(ulimit(name))
        if soft is None:
            yield Problem(here, "needs a soft limit of the same name in ulimits")
        elif hard != -1 and not 0 <= soft <= hard:
            yield Problem(here, f"{hard} is less than the soft limit: raise it, or use -1")


def _groups(path: str, groups: Sequence[str]) -> Iterator[Problem]:
    if len(groups) > limits.GROUPS_MAX:
        yield Problem(path, f"{len(groups)} groups, at most {limits.GROUPS_MAX} are allowed")
        return
    for number, group in enumerate(groups):
        yield from rules.group(f"{path}[{number}]", group)
    yield from rules.unique(path, groups)


def _capabilities(path: str, names: Sequence[str]) -> Iterator[Problem]:
    normalized = [capability(name) for name in names]
    for number, name in enumerate(normalized):
        if name not in (*CAPABILITIES, ALL):
            shown = rules.shortened(names[number])
            hint = _hint(name, CAPABILITIES) or ": use a name from capabilities(7), or ALL"
            yield Problem(f"{path}[{number}]", f'"{shown}" is not a known capability{hint}')
    yield from rules.unique(path, normalized)


def _hint(name: str, known: Sequence[str]) -> str:
    near = closest(name, known)
    return f"; did you mean {near}?" if near else ""

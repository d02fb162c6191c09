"""Converts a container spec to an OCI runtime configuration (config.json).

This file defines all of a container's isolation and privileges: namespaces, capabilities, mounts,
masked /proc paths and limits. It does not inspect the host; `Host` supplies the facts that it
needs. This module does no I/O.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache, partial
from pathlib import Path
from typing import Any

from diegod.contracts.backend import (
    DEFAULT_PATH,
    ContainerOptions,
    ContainerSpec,
    Limits,
    NetworkMode,
)
from diegod.oci import capabilities, container_init, devices, seccomp
from diegod.rootfs.devices import DeviceNode
from diegod.rootfs.identity import ProcessUser

MASKED_PATHS = (
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
)
READONLY_PATHS = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")
#: The profiles in `apparmor.profile`.
DEFAULT_APPARMOR, PERMISSIVE_APPARMOR = "diegod-default", "diegod-permissive"

MAX_PIDS_OF_RUNC = 1024  # far more than runc needs on any machine
_CPU_SHARES_FULL = 1024  # the kernel's default for a cgroup
_CPU_SHARES_MIN = 2
_CPU_PERIOD_US = 100_000
_NO_OPTIONS = ContainerOptions()


@dataclass(frozen=True)
class Host:
    """The host properties and cell settings that the configuration depends on."""

    cgroup_version: int
    swap_limit: bool
    kernel: seccomp.Kernel
    allowed: capabilities.Allowed
    init: str = ""  # the path of the init program, or "" if the host has none
    seccomp: Mapping[str, Any] | None = None  # the profile; None allows every system call
    agent_is_oom_protected: bool = (
        False  # its oom_score_adj is negative; containers must not inherit that
    )
    apparmor: str = ""  # the profile of ordinary containers, or "" if containers get none

    @cached_property
    def filter_for(self) -> Callable[[frozenset[str]], Mapping[str, Any]]:
        """A function that returns the seccomp filter for a set of capabilities.

        It caches its results, because most containers have the same capabilities.
        """
        resolve = partial(seccomp.resolve, self.seccomp or {}, kernel=self.kernel)
        return lru_cache(maxsize=8)(resolve)


@dataclass(frozen=True)
class Place:
    """The locations of a container's resources on the host."""

    rootfs: Path
    netns: Path | None  # None: the host's network, or a new one without interfaces
    cgroup: str
    secret_files: Sequence[Path] = ()  # in the order of `spec.secret_files`
    userns: Path | None = None
    ids: Mapping[str, int] | None = None  # the ID mapping of `userns`
    devices: Sequence[DeviceNode] = ()
    name_files: Mapping[str, Path] = field(
        default_factory=dict
    )  # host files to bind, keyed by path in the container


def config(spec: ContainerSpec, identity: ProcessUser, place: Place, host: Host) -> dict[str, Any]:
    """Return the complete config.json."""
    program, privileged = process(spec, identity, host), spec.options.privileged
    linux: dict[str, Any] = {
        "cgroupsPath": place.cgroup,
        "namespaces": _namespaces(place, spec.options.network_mode),
        "resources": resources(_for_runc(spec.limits), host, spec.options),
        "maskedPaths": [] if privileged else list(MASKED_PATHS),
        "readonlyPaths": [] if privileged else list(READONLY_PATHS),
    }
    linux["resources"]["devices"] += devices.allow_rules(place.devices, privileged=privileged)
    if place.devices:
        linux["devices"] = devices.node_entries(place.devices)
    if spec.options.sysctls:
        linux["sysctl"] = dict(spec.options.sysctls)
    if host.seccomp is not None and not privileged:
        bounds = program["capabilities"]["bounding"]
        linux["seccomp"] = host.filter_for(frozenset(bounds))
        if spec.options.deny_preallocation:
            linux["seccomp"] = seccomp.without_call(linux["seccomp"], "fallocate")
    if place.userns is not None:
        linux |= {"uidMappings": [place.ids], "gidMappings": [place.ids]}
    return {
        "ociVersion": "1.0.2",
        "process": program,
        "root": {"path": str(place.rootfs), "readonly": spec.options.read_only_root},
        "hostname": spec.hostname,
        "mounts": [*_mounts(spec, host), *_name_files(spec, place), *_secrets(spec, place)],
        "annotations": {f"diegod.{key}": value for key, value in sorted(spec.labels.items())},
        "linux": linux,
    }


def process(spec: ContainerSpec, identity: ProcessUser, host: Host) -> dict[str, Any]:
    """Return `process` of config.json: the command, its user and its privileges."""
    oom_score_adj = spec.options.oom_score_adj
    granted = capabilities.capabilities(spec.options, identity.uid, host.allowed)
    apparmor = PERMISSIVE_APPARMOR if "CAP_SYS_ADMIN" in granted["bounding"] else host.apparmor
    return {
        "terminal": spec.options.terminal,
        "user": _user(identity),
        "args": container_init.with_init(spec.argv) if _has_init(spec, host) else list(spec.argv),
        "env": _environment(spec.env, identity.home, spec.hostname),
        "cwd": spec.working_dir or "/",
        "capabilities": granted,
        "rlimits": capabilities.rlimits(spec.options, host.allowed),
        "noNewPrivileges": not (spec.options.privileged or spec.options.allow_new_privileges),
        **({"oomScoreAdj": oom_score_adj} if oom_score_adj or host.agent_is_oom_protected else {}),
        **({"apparmorProfile": apparmor} if host.apparmor else {}),
    }


def _has_init(spec: ContainerSpec, host: Host) -> bool:
    return bool(host.init) and spec.options.init and container_init.needs_init(spec.argv)


def max_pids(spec: ContainerSpec, host: Host) -> int:
    """Return the spec's process limit, plus one for an init process. 0 means no limit."""
    return spec.limits.max_pids and spec.limits.max_pids + _has_init(spec, host)


def with_environment(config: Mapping[str, Any], env: Mapping[str, str]) -> dict[str, Any]:
    """Return a copy of `config` with another environment for the process."""
    before = dict(entry.split("=", 1) for entry in config["process"]["env"])
    entries = _environment(env, before["HOME"], config["hostname"])
    return {**config, "process": {**config["process"], "env": entries}}


def exec_process(
    main: Mapping[str, Any], argv: Sequence[str], env: Mapping[str, str]
) -> dict[str, Any]:
    """Return a copy of the main process with new arguments, extra variables and no terminal."""
    overridden = tuple(f"{name}=" for name in env)
    kept = [entry for entry in main["env"] if not entry.startswith(overridden)]
    added = [f"{name}={value}" for name, value in env.items()]
    return {**main, "args": list(argv), "env": kept + added, "terminal": False}


def _environment(env: Mapping[str, str], home: str, hostname: str) -> list[str]:
    """Return `env` as NAME=VALUE entries, with defaults for PATH, HOME and HOSTNAME."""
    merged = {"PATH": DEFAULT_PATH, "HOME": home, "HOSTNAME": hostname, **env}
    return [f"{name}={value}" for name, value in merged.items()]


def _for_runc(limits: Limits) -> Limits:
    """Return `limits` with a process limit that is high enough for runc's own threads.

    The backend sets the real process limit after runc has created the container.
    """
    return replace(limits, max_pids=limits.max_pids and max(limits.max_pids, MAX_PIDS_OF_RUNC))


def resources(
    limits: Limits, host: Host, options: ContainerOptions = _NO_OPTIONS
) -> dict[str, Any]:
    """Return `linux.resources` of config.json. A limit of 0 means no limit."""
    found: dict[str, Any] = {"devices": [{"allow": False, "access": "rwm"}]}
    if host.cgroup_version == 2:  # set the weight directly: runc would rescale shares
        found["unified"] = {"cpu.weight": str(limits.cpu_weight)}
    else:
        found["cpu"] = {"shares": cpu_shares(limits.cpu_weight)}
    if options.cpu_percent:
        quota = _CPU_PERIOD_US * options.cpu_percent // 100
        found.setdefault("cpu", {}).update(quota=quota, period=_CPU_PERIOD_US)
    if limits.memory_mb:
        memory = limits.memory_mb * 1024 * 1024
        found["memory"] = {"limit": memory}
        if host.swap_limit:
            found["memory"]["swap"] = memory + options.swap_mb * 1024 * 1024  # memory plus swap
    if limits.max_pids:
        found["pids"] = {"limit": limits.max_pids}
    return found


def cpu_shares(cpu_weight: int) -> int:
    """Convert a weight from 1 to 100 to CPU shares. 100 equals a default cgroup."""
    return max(_CPU_SHARES_MIN, _CPU_SHARES_FULL * cpu_weight // 100)


def _user(identity: ProcessUser) -> dict[str, Any]:
    user: dict[str, Any] = {"uid": identity.uid, "gid": identity.gid}
    if identity.groups:
        user["additionalGids"] = list(identity.groups)
    return user


def _namespaces(place: Place, mode: NetworkMode) -> list[dict[str, str]]:
    own = [{"type": kind} for kind in ("pid", "mount", "ipc", "uts", "cgroup")]
    if place.userns is not None:
        own.append({"type": "user", "path": str(place.userns)})
    if place.netns is not None:
        return [*own, {"type": "network", "path": str(place.netns)}]
    return own if mode is NetworkMode.HOST else [*own, {"type": "network"}]


def _name_files(spec: ContainerSpec, place: Place) -> Iterator[dict[str, Any]]:
    """Yield the bind mounts of files such as /etc/hosts, unless the workload mounts that path."""
    own = {mount.path for mount in spec.options.mounts}
    options = ["bind", "nosuid", "nodev", "noexec", "ro" if spec.options.read_only_root else "rw"]
    for path, source in place.name_files.items():
        if path not in own:
            yield {"destination": path, "type": "bind", "source": str(source), "options": options}


def _mounts(spec: ContainerSpec, host: Host) -> list[dict[str, Any]]:
    access = "rw" if spec.options.privileged else "ro"
    shm_size = f"size={spec.options.shm_mb * 1024}k"
    mounts = [
        _mount("/proc", "proc", "nosuid", "noexec", "nodev"),
        _mount("/dev", "tmpfs", "nosuid", "strictatime", "mode=755", "size=65536k"),
        _mount(
            "/dev/pts",
            "devpts",
            "nosuid",
            "noexec",
            "newinstance",
            "ptmxmode=0666",
            "mode=0620",
            "gid=5",
        ),
        _mount("/dev/shm", "tmpfs", "nosuid", "noexec", "nodev", "mode=1777", shm_size),  # noqa: S108
        _mount("/dev/mqueue", "mqueue", "nosuid", "noexec", "nodev"),
        _mount("/sys", "sysfs", "nosuid", "noexec", "nodev", access),
        # Runtimes such as the JVM read their memory and CPU limits here.
        _mount("/sys/fs/cgroup", "cgroup", "nosuid", "noexec", "nodev", "relatime", access),
    ]
    if _has_init(spec, host):
        options = ["bind", "ro", "nosuid", "nodev"]
        init = {"destination": container_init.INIT, "type": "bind", "source": host.init}
        mounts.append({**init, "options": options})
    return mounts


def _secrets(spec: ContainerSpec, place: Place) -> Iterator[dict[str, Any]]:
    """Yield the mounts of the secret files. They must come last, so that no mount hides them."""
    for source, file in zip(place.secret_files, spec.secret_files, strict=True):
        options = ["bind", "ro", "nosuid", "nodev", "noexec"]
        mount = {"destination": file.path, "type": "bind", "source": str(source)}
        yield {**mount, "options": options}


def _mount(destination: str, kind: str, *options: str) -> dict[str, Any]:
    return {"destination": destination, "type": kind, "source": kind, "options": list(options)}

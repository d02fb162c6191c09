"""Converts a container spec to the Docker Engine's container configuration.

This module does no I/O.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from diegod.contracts.backend import DEFAULT_PATH, ContainerSpec, Mount, NetworkMode, PortSpec
from diegod.contracts.network import HOST_GATEWAY, OWN_ADDRESS

from diegod_docker import capabilities
from diegod_docker.names import HANDLE, DockerNames
from diegod_docker.settings import DockerSettings

_MB = 1024 * 1024
_MEMORY_MB_MIN = 6  # Docker's minimum
_CPU_SHARES_FULL, _CPU_SHARES_MIN = 1024, 2
_CPU_PERIOD_US = 100_000
_INITS = ("init", "tini", "tini-static", "dumb-init", "docker-init", "catatonit", "systemd")
#: Docker's own log is read only after an agent crash or a dockerd outage. The `local` driver
#: preserves every byte, which the more common `json-file` does not.
LOG_CONFIG = {"Type": "local", "Config": {"max-size": "20m", "max-file": "3"}}


@dataclass(frozen=True)
class ContainerParts:
    """The inputs for a container's configuration, other than its spec."""

    image: str
    address: str
    has_init: bool
    resolver: Mapping[str, Sequence[str]] = field(default_factory=dict)
    gateway: str = ""
    network_owner: str = ""  # Docker's ID of the container whose network it shares
    cgroup_parent: str = ""  # empty: the default of dockerd


def container(
    spec: ContainerSpec, parts: ContainerParts, names: DockerNames, settings: DockerSettings
) -> dict[str, Any]:
    """Return the body of `POST /containers/create`."""
    takes_input = spec.options.standard_input
    return {
        "Image": parts.image,
        "Cmd": list(spec.argv),
        "Env": [f"{name}={value}" for name, value in {"PATH": DEFAULT_PATH, **spec.env}.items()],
        "WorkingDir": spec.working_dir or "/",
        "User": spec.user,
        "Hostname": spec.hostname,
        "Tty": spec.options.terminal,
        "OpenStdin": takes_input,
        "StdinOnce": takes_input,
        "Healthcheck": {"Test": ["NONE"]},
        "Labels": {
            **{f"diegod.{name}": value for name, value in spec.labels.items()},
            **names.labels,
            HANDLE: spec.handle,
        },
        "ExposedPorts": {name: {} for name in _port_bindings(spec)},
        "Volumes": {volume: {} for volume in spec.options.volumes},
        "HostConfig": _host_config(spec, parts, names, settings),
        "NetworkingConfig": {"EndpointsConfig": _endpoints(spec, parts, names)},
    }


def _host_config(
    spec: ContainerSpec, parts: ContainerParts, names: DockerNames, settings: DockerSettings
) -> dict[str, Any]:
    options = spec.options
    return {
        "NetworkMode": _network_mode(spec, parts, names),
        "PortBindings": _port_bindings(spec),
        "RestartPolicy": {"Name": "no"},  # only the brain decides on restarts
        "LogConfig": {"Type": "none"} if options.discard_output else LOG_CONFIG,
        "Init": has_init(spec, parts.has_init),
        "ReadonlyRootfs": options.read_only_root,
        "CgroupParent": parts.cgroup_parent,
        "OomScoreAdj": options.oom_score_adj,
        "ShmSize": options.shm_mb * _MB,
        "GroupAdd": list(options.groups),
        "SecurityOpt": []
        if options.privileged or options.allow_new_privileges
        else ["no-new-privileges"],
        "Privileged": options.privileged,
        "Devices": [
            {
                "PathOnHost": device.host_path,
                "PathInContainer": device.path,
                "CgroupPermissions": device.permissions,
            }
            for device in options.devices
        ],
        "Sysctls": dict(options.sysctls),
        "Ulimits": capabilities.ulimits(options, settings),
        "Mounts": _mounts(options.mounts),
        "Tmpfs": {mount.path: _tmpfs(mount) for mount in options.mounts if mount.source is None},
        "ExtraHosts": _extra_hosts(spec, parts),
        **parts.resolver,
        **capabilities.capabilities(options, settings),
        **_limits(spec, parts),
    }


def has_init(spec: ContainerSpec, host_has_one: bool) -> bool:
    """Return whether to add Docker's init. Skip it if the command is an init, which needs PID 1."""
    name = spec.argv[0].rpartition("/")[2] if spec.argv else ""
    return spec.options.init and host_has_one and name not in _INITS


def _network_mode(spec: ContainerSpec, parts: ContainerParts, names: DockerNames) -> str:
    return {
        NetworkMode.BRIDGE: names.network,
        NetworkMode.HOST: "host",
        NetworkMode.NONE: "none",
        NetworkMode.SHARED: f"container:{parts.network_owner}",
    }[spec.options.network_mode]


def _endpoints(spec: ContainerSpec, parts: ContainerParts, names: DockerNames) -> dict[str, Any]:
    if spec.options.network_mode is not NetworkMode.BRIDGE:
        return {}
    return {names.network: {"IPAMConfig": {"IPv4Address": parts.address}}}


def _extra_hosts(spec: ContainerSpec, parts: ContainerParts) -> list[str]:
    """Return `ExtraHosts`, the additional entries of the container's /etc/hosts.

    Docker's `host-gateway` alias is not used, because it resolves to Docker's default bridge.
    """
    if spec.options.network_mode is NetworkMode.SHARED:
        return []  # it has the hosts file of the other container
    special = {OWN_ADDRESS: parts.address or "127.0.0.1", HOST_GATEWAY: parts.gateway}
    return [f"{name}:{special.get(address, address)}" for name, address in spec.extra_hosts]


def _port_bindings(spec: ContainerSpec) -> Mapping[str, Any]:
    bindings: dict[str, list[dict[str, str]]] = {}
    for port in spec.ports:
        for name in _by_protocol(port):
            bound = bindings.setdefault(name, [])
            bound.append({"HostIp": "", "HostPort": str(port.host_port)})
    for each in spec.options.published_ports:
        for inside, outside in enumerate(each.host_ports, each.container_port):
            bound = bindings.setdefault(f"{inside}/{'udp' if each.udp else 'tcp'}", [])
            bound.append({"HostIp": each.host_ip, "HostPort": str(outside)})
    return bindings


def _by_protocol(port: PortSpec) -> list[str]:
    """Return Docker's names for a port, such as `8080/tcp`, one per protocol."""
    protocols = ("tcp", "udp") if port.udp else ("tcp",)
    return [f"{port.container_port}/{protocol}" for protocol in protocols]


def _limits(spec: ContainerSpec, parts: ContainerParts) -> dict[str, int]:
    """Return the HostConfig fields for resource limits. A limit of 0 means unlimited."""
    limits, options = spec.limits, spec.options
    found = {"CpuShares": max(_CPU_SHARES_MIN, _CPU_SHARES_FULL * limits.cpu_weight // 100)}
    if options.cpu_percent:
        found["CpuPeriod"] = _CPU_PERIOD_US
        found["CpuQuota"] = _CPU_PERIOD_US * options.cpu_percent // 100
    if limits.memory_mb:
        memory_mb = max(limits.memory_mb, _MEMORY_MB_MIN)
        found["Memory"] = memory_mb * _MB
        found["MemorySwap"] = (memory_mb + options.swap_mb) * _MB  # memory plus swap
    if limits.max_pids:  # the init process does not count against the limit
        found["PidsLimit"] = limits.max_pids + has_init(spec, parts.has_init)
    return found


def _mounts(mounts: Sequence[Mount]) -> list[dict[str, Any]]:
    return [
        {
            "Type": "bind",
            "Source": str(mount.source),
            "Target": mount.path,
            "ReadOnly": mount.read_only,
        }
        for mount in mounts
        if mount.source is not None
    ]


def _tmpfs(mount: Mount) -> str:
    size = [f"size={mount.size_mb}m"] if mount.size_mb else []
    may_run = "exec" if mount.executable else "noexec"
    owner = [f"uid={mount.uid}", f"gid={mount.gid}"] if mount.uid or mount.gid else []
    access = "ro" if mount.read_only else "rw"
    return ",".join([access, "nosuid", "nodev", may_run, f"mode={mount.mode:o}", *size, *owner])

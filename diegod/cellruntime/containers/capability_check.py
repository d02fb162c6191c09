"""Rejects a container that needs a feature its backend lacks, instead of running it without."""

from collections.abc import Iterator

from diegod.contracts.backend import BackendError, Capabilities, ContainerSpec, Mount, NetworkMode


def require_supported(spec: ContainerSpec, can: Capabilities) -> None:
    """Raises BackendError for the first feature that the backend does not support."""
    options = spec.options
    asked = {
        "mounts": (options.mounts, "volume_mounts: this cell's backend does not support mounts"),
        "user_namespace": (
            options.user_namespace,
            "user_namespace: this cell's backend does not support user namespaces",
        ),
        "privileged": (
            options.privileged,
            "privileged: this cell's backend does not support privileged containers",
        ),
        "devices": (options.devices, "devices: this cell's backend does not support devices"),
        "sysctls": (options.sysctls, "sysctls: this cell's backend does not support sysctls"),
        "egress": (
            options.egress is not None,
            "egress_rules: this cell's backend cannot restrict network access",
        ),
        "published_ports": (
            options.published_ports,
            "published_ports: this cell's backend cannot publish ports. Use `host_port` in `ports`",
        ),
        "network_mode": (
            options.network_mode is not NetworkMode.BRIDGE,
            f"network_mode: this cell's backend does not support {options.network_mode.name}",
        ),
        "discard_output": (
            options.discard_output,
            "discard_output: this cell's backend cannot discard output",
        ),
        "standard_input": (
            options.standard_input or options.terminal,
            "standard_input: this cell's backend does not support standard input or a terminal",
        ),
    }
    for name, (is_asked, why) in asked.items():
        if is_asked and name not in can.options:
            raise BackendError(why)
    if options.network_mode not in can.network_modes:
        raise BackendError(asked["network_mode"][1])
    for mount in options.mounts:
        for name, what in _mount_features(mount):
            if name not in can.mounts:
                raise BackendError(
                    f"the mount at {mount.path}: this cell's backend does not support {what}"
                )
    if spec.secret_files and "secret_files" not in can.secrets:
        raise BackendError("volume_mounted_files: this cell's backend cannot mount files")


def _mount_features(mount: Mount) -> Iterator[tuple[str, str]]:
    """Yield each entry of `Capabilities.mounts` that the mount needs, with its description."""
    if mount.subpath:
        yield "subpath", "subpaths"
    if mount.is_descriptor:
        yield "descriptor", "granted host paths"
    if mount.no_copy and mount.is_new:
        yield "no_copy", "no_copy"
    if mount.source is None and (mount.uid or mount.gid or mount.read_only):
        yield "tmpfs_access", "a tmpfs that is read-only or has an owner"

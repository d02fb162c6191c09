"""Inspects and prepares the host when the backend opens, before it creates any container."""

import os
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, fields
from pathlib import Path

from diegod.contracts.backend import BackendError, Capabilities, ContainerOptions
from diegod.oci import apparmor, archives, bundle, host, host_programs, procfs, rootfs
from diegod.oci.capabilities import Allowed
from diegod.oci.cgroups import Cgroups
from diegod.oci.conmon import Conmon
from diegod.oci.names import Names
from diegod.oci.runtime import OciRuntime
from diegod.oci.seccomp import Kernel
from diegod.oci.seccomp_profile import profile
from diegod.oci.settings import OciSettings

CAPABILITIES = Capabilities(
    "namespaces, cgroups, capabilities, seccomp",
    network_namespace=True,
    rootfs=True,
    limits=True,
    shares_cell=True,
    options=frozenset(each.name for each in fields(ContainerOptions)),
    secrets=frozenset({"secret_variables", "secret_files"}),
    mounts=frozenset(
        {"subpath", "no_copy", "tmpfs_access", "descriptor", "chown_if_empty", "image_volumes"}
    ),
)


@dataclass(frozen=True)
class HostSetup:
    """The tools and host properties that `open` has set up or detected."""

    conmon: Conmon
    cgroups: Cgroups
    host: bundle.Host
    boot_id: str
    resolv_conf: str


def ready(
    found: host.Tools, runtime: OciRuntime, names: Names, settings: OciSettings, resolv_conf: str
) -> HostSetup:
    cgroups = Cgroups.detect()
    host_info = _host(settings, cgroups)
    conmon = Conmon(found.conmon, runtime, names.sockets)
    cgroups.delegate_controllers()
    return HostSetup(conmon, cgroups, host_info, procfs.boot_id(), resolv_conf)


def _host(settings: OciSettings, cgroups: Cgroups) -> bundle.Host:
    """Return the host properties and cell settings that config.json depends on."""
    system = os.uname()
    allowed = Allowed(
        settings.allow_capabilities,
        settings.max_ulimits,
        settings.nofile,
        host.ulimits_max(),
        host.capabilities(),
        settings.table,
    )
    try:
        seccomp = profile(settings.seccomp) if host.has_seccomp() else None
    except BackendError as error:
        raise BackendError(f"{settings.table} seccomp: {error}") from None
    return bundle.Host(
        cgroups.version,
        cgroups.swap_limit,
        Kernel(system.machine, system.release),
        allowed,
        host.init(),
        seccomp,
        procfs.is_oom_protected(),
        apparmor.set_up(settings.apparmor, settings.table),
    )


def preloaded(given: Mapping[str, Path], state_dir: Path) -> Mapping[str, Path]:
    """Return the directory of each preloaded root file system, by name. This call blocks.

    The result includes two root file systems that are built from the host's programs: `busybox`, so
    that a new user can run a task without an image, and `restic`, for volume backups.
    """
    directories = archives.unpack_all(given, state_dir / "unpacked")
    busybox, rootfs_dir = shutil.which("busybox"), state_dir / "rootfs"
    if busybox is None:
        return directories
    rootfs_dir.mkdir(parents=True, exist_ok=True)
    if "busybox" not in directories:
        rootfs.build_busybox(rootfs_dir / "busybox", Path(busybox))
        directories["busybox"] = rootfs_dir / "busybox"
    if "restic" not in directories:
        restic = host_programs.restic_rootfs_path(rootfs_dir)  # built on first use
        archives.remove_outdated(rootfs_dir, {restic} if restic else set(), "restic-*")
        if restic is not None:
            directories["restic"] = restic
    return directories

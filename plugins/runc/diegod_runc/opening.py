"""Inspects and prepares the host when the backend opens, before it creates any container."""

import os
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from pathlib import Path

from diegod.contracts.backend import Capabilities, ContainerOptions

from diegod_runc import archives, bundle, host, host_programs, procfs, rootfs
from diegod_runc.capabilities import Allowed
from diegod_runc.cgroups import Cgroups
from diegod_runc.conmon import Conmon
from diegod_runc.names import Names
from diegod_runc.runtimes import Runtimes
from diegod_runc.seccomp import Kernel
from diegod_runc.seccomp_profile import profile
from diegod_runc.settings import RuncSettings

CAPABILITIES = Capabilities(
    "namespaces, cgroups, capabilities, seccomp (runc)",
    network_namespace=True,
    rootfs=True,
    limits=True,
    options=frozenset(each.name for each in fields(ContainerOptions)),
    secrets=frozenset({"secret_variables", "secret_files"}),
    mounts=frozenset({"subpath", "no_copy", "tmpfs_access", "descriptor"}),
)
WITHOUT_INIT = replace(CAPABILITIES, options=CAPABILITIES.options - {"init"})


@dataclass(frozen=True)
class Ready:
    """What `open` has found out and made."""

    runtimes: Runtimes
    conmon: Conmon
    cgroups: Cgroups
    host: bundle.Host
    boot_id: str
    resolv_conf: str


def ready(found: host.Tools, names: Names, settings: RuncSettings, resolv_conf: str) -> Ready:
    cgroups = Cgroups.detect()
    what_is_there = _host(settings, cgroups)
    runtimes = Runtimes(names, settings.runtime)
    conmon = Conmon(found.conmon, runtimes.selected, names.sockets)
    cgroups.make_room()
    return Ready(runtimes, conmon, cgroups, what_is_there, procfs.boot_id(), resolv_conf)


def _host(settings: RuncSettings, cgroups: Cgroups) -> bundle.Host:
    """What containers of this cell may be given."""
    here = os.uname()
    allowed = Allowed(
        settings.allow_capabilities,
        settings.max_ulimits,
        settings.nofile,
        host.ulimits_max(),
        host.capabilities(),
    )
    return bundle.Host(
        cgroups.version,
        cgroups.swap_limit,
        Kernel(here.machine, here.release),
        allowed,
        host.init(),
        profile(settings.seccomp) if host.has_seccomp() else None,
        procfs.is_spared(),
    )


def preloaded(given: Mapping[str, Path], state_dir: Path) -> Mapping[str, Path]:
    """The same root file systems as directories, and those that are made of the host's programs:
    `busybox`, which a first task needs, and `restic`, for backups of volumes. Blocking."""
    directories = archives.unpacked(given, state_dir / "unpacked")
    busybox, made = shutil.which("busybox"), state_dir / "rootfs"
    if busybox is None:
        return directories
    made.mkdir(parents=True, exist_ok=True)
    if "busybox" not in directories:
        rootfs.build_busybox(made / "busybox", Path(busybox))
        directories["busybox"] = made / "busybox"
    if "restic" not in directories:
        restic = host_programs.restic_place(made)  # made when it is wanted first
        archives.remove_outdated(made, {restic} if restic else set(), "restic-*")
        if restic is not None:
            directories["restic"] = restic
    return directories

"""Limits the host access of tasks and LRPs that were submitted by a user who is not an admin.

Such a workload can use a host path as its root file system only below a directory that the cell's
settings list for the workload's domain. It can run as a plain process only on a cell that lists the
domain in `exec_domains`. The brain, the BBS and the cell all use these rules. This module compares
paths as text; `cellruntime.containers.host_access` resolves symbolic links.
"""

import posixpath
from typing import NamedTuple

from diegod.models.definitions import features
from diegod.models.definitions.actions import all_actions, kind_of
from diegod.models.definitions.image_reference import FILE_SCHEMES, SCHEMES
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import Cell, Domain, HostFolder, PlacementNeeds

#: In `exec_domains`: every domain.
ANY_DOMAIN = "*"
_EXEC_BACKEND = "exec"


class HostAccess(NamedTuple):
    """The domain and rootfs path by which the host access of a non-admin's workload is checked."""

    domain: str
    rootfs_path: str = ""  # empty: its root file system is not a path of the host


def access_of(needs: PlacementNeeds) -> HostAccess | None:
    """Return the restriction that the BBS recorded, or None for an unrestricted workload."""
    if not needs.restricted_domain:
        return None
    return HostAccess(needs.restricted_domain, needs.rootfs_path)


def restrict(
    needs: PlacementNeeds, definition: TaskDefinition | LrpDefinition, domain: Domain | None
) -> None:
    """Record in `needs` that a non-admin user submitted this workload.

    `domain` is the stored record of the workload's domain.
    """
    needs.restricted_domain, needs.rootfs_path = definition.domain, host_path(definition.rootfs)
    # Only the cell checks a fixed host port, and applies egress rules to downloads and uploads.
    has_limited_transfers = (
        domain is not None
        and domain.egress_rules
        and any(kind_of(each) in ("download", "upload") for _, each in all_actions(definition))
    )
    if (needs.host_ports or has_limited_transfers) and features.HOST_ACCESS not in needs.features:
        needs.features.append(features.HOST_ACCESS)


def host_path(rootfs: str) -> str:
    """Return the host path that a `rootfs` refers to, or "" if the rootfs is not a host path."""
    scheme, _, rest = rootfs.partition(":")
    if scheme == "dir":
        return rest
    # Parse the path like skopeo: a tag may follow the first colon.
    return rest.partition(":")[0] if scheme in FILE_SCHEMES else ""


def denial_reason(cell: Cell, rootfs_provider: str, backend: str, access: HostAccess | None) -> str:
    """Return why the cell rejects this workload, or "". `backend` is the workload's choice."""
    if access is None:
        return ""
    is_on_host = _runs_on_host(cell, rootfs_provider, backend)
    if is_on_host and not _lists_exec_domain(cell, access.domain):
        return (
            f"would run it without a container, and does not list domain {access.domain} in "
            "[cell] exec_domains"
        )
    if access.rootfs_path and not any(
        is_within(access.rootfs_path, each.path) for each in listed_for(cell, access.domain)
    ):
        return (
            f"does not list {access.rootfs_path} for domain {access.domain} in [cell.rootfs_paths]"
        )
    return ""


def listed_for(cell: Cell, domain: str) -> list[HostFolder]:
    """Return the host directories that can contain a root file system for this domain."""
    return [each for each in cell.rootfs_paths if not each.domains or domain in each.domains]


def is_within(path: str, directory: str) -> bool:
    """Return whether `path` is `directory` or below it. Symbolic links are not resolved."""
    top = posixpath.normpath(directory).rstrip("/")
    return f"{posixpath.normpath(path)}/".startswith(f"{top}/")


def _lists_exec_domain(cell: Cell, domain: str) -> bool:
    return domain in cell.exec_domains or ANY_DOMAIN in cell.exec_domains


def _runs_on_host(cell: Cell, rootfs_provider: str, backend: str) -> bool:
    if backend:
        return any(each.runs_on_host for each in cell.backends if each.name == backend)
    if features.HOST_ACCESS in cell.features:
        return rootfs_provider in cell.exec_rootfs_providers
    # An older cell does not report which backend gets which rootfs. Images never go to exec.
    return _EXEC_BACKEND in cell.backend.split(", ") and rootfs_provider not in SCHEMES

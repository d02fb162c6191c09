"""Checks whether a cell offers the host directory that a task or an LRP mounts.

Only directories in the cell's settings can be mounted, by their name or by their path.
"""

from collections.abc import Iterable

from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.models.validation.mount_rules import clean_path
from diegod.v1.record_pb2 import HostFolder, HostFolderUse


def find(offered: Iterable[HostFolder], folder: str) -> HostFolder | None:
    """Return the offered directory that has this name or path, or None."""
    for each in offered:
        is_path = folder.startswith("/")
        if clean_path(folder) == clean_path(each.path) if is_path else folder == each.name:
            return each
    return None


def domain_directory(domain: str) -> str:
    """Return the name of a domain's subdirectory. A prefix keeps the domain ".." harmless."""
    return f"domain-{domain or DEFAULT_DOMAIN}"


def path_for(folder: HostFolder, domain: str) -> str:
    """Return the host path that is mounted into a container of this domain."""
    return f"{folder.path}/{domain_directory(domain)}" if folder.per_domain else folder.path


def denial_reason(offered: Iterable[HostFolder], use: HostFolderUse) -> str:
    """Return why the cell denies the workload this directory, or "" if it allows it."""
    found = find(offered, use.folder)
    if found is None:
        return f"does not offer host directory {use.folder}"
    if found.domains and use.domain not in found.domains:
        return f"does not allow domain {use.domain} to use host directory {use.folder}"
    if use.written and found.read_only:
        return f"offers host directory {use.folder} only as read-only"
    return ""

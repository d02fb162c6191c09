"""Derives the grants that a workload needs, and finds the grants that are missing on a cell.

The command line, the brain, the BBS and the cell all use these rules.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from diegod.models.definitions import features, host_folders
from diegod.models.definitions.host_access import is_within
from diegod.models.settings.grants import (
    BUILDER,
    BUILDER_CAPABILITY,
    HOST_NETWORK,
    PRIVILEGED,
    TIME_ZONE_FILES,
    Grant,
    GrantKind,
)
from diegod.models.validation.container_rules import ALL, capability
from diegod.models.validation.mount_rules import clean_path
from diegod.v1.definition_pb2 import ContainerOptions
from diegod.v1.record_pb2 import Cell, HostFolderUse, PlacementNeeds


class NeededGrants(NamedTuple):
    """The grants that one workload needs on its cell."""

    domain: str
    grants: tuple[Grant, ...]

    @property
    def paths(self) -> list[Grant]:
        """The host paths that can hold the workload's data."""
        return [g for g in self.grants if g.kind is GrantKind.PATH and not is_time_zone_file(g)]


def grants_for_options(options: ContainerOptions) -> list[Grant]:
    """Return the grants that these options need. Sysctls are namespaced, so they need none."""
    grants = [PRIVILEGED] if options.privileged else []
    if options.network_mode == ContainerOptions.HOST:
        grants.append(HOST_NETWORK)
    grants += (Grant(GrantKind.DEVICE, clean_path(each.host_path)) for each in options.devices)
    for name in map(capability, options.add_capabilities):
        is_confined = options.user_namespace and name == BUILDER_CAPABILITY
        grants.append(BUILDER if is_confined else Grant(GrantKind.CAPABILITY, name))
    return grants


def needed_grants(needs: PlacementNeeds) -> NeededGrants | None:
    """Return the grants that a workload needs, or None if it needs no access to the host."""
    if not (needs.grants or needs.host_folders):
        return None
    grants, domain = [*map(_parse_needed_grant, needs.grants)], needs.grant_domain
    for use in needs.host_folders:
        if use.folder.startswith("/"):
            grants.append(Grant(GrantKind.PATH, clean_path(use.folder), read_only=not use.written))
            domain = use.domain
    return NeededGrants(domain, tuple(sorted(set(grants)))) if grants else None


def grants_for_definition(definition: features.Definition) -> NeededGrants | None:
    """Like `needed_grants`, but read the workload's definition instead of its `PlacementNeeds`.

    An earlier release may have built the `PlacementNeeds` without the grants.
    """
    grants = grants_for_options(definition.container) if definition.HasField("container") else []
    grants += (
        Grant(GrantKind.PATH, clean_path(mount.host_folder), mount.read_only)
        for mount in definition.volume_mounts
        if mount.host_folder.startswith("/")
    )
    return NeededGrants(definition.domain, tuple(sorted(set(grants)))) if grants else None


def missing_grants(cell: Cell, granted: Sequence[Grant], needed: NeededGrants) -> list[Grant]:
    """Return the needed grants that neither `granted` nor the cell's own settings cover."""
    wanted = dict.fromkeys(_not_allowed_by_settings(cell, needed))
    return [grant for grant in wanted if not any(each.covers(grant) for each in granted)]


def grant_denial(cell: Cell, granted: Sequence[Grant], needed: NeededGrants) -> str:
    """Return why the cell rejects this workload, or "" if it accepts it."""
    if missing := missing_grants(cell, granted, needed):
        noun = "grant" if len(missing) == 1 else "grants"
        return f"lacks the {noun} {', '.join(map(str, missing))} for domain {needed.domain}"
    return ""


def is_listed(cell: Cell, path: Grant, domain: str) -> bool:
    """Whether `[cell.volumes.host]` in the cell's own settings offers the path to the domain."""
    use = HostFolderUse(folder=path.subject, written=not path.read_only, domain=domain)
    return not host_folders.denial_reason(cell.host_folders, use)


def is_time_zone_file(path: Grant) -> bool:
    return path.read_only and path.subject in TIME_ZONE_FILES


def covering(granted: Iterable[Grant], path: Grant) -> list[Grant]:
    """Return the grants that cover a path, the widest first."""
    return sorted((each for each in granted if each.covers(path)), key=lambda g: len(g.subject))


def _not_allowed_by_settings(cell: Cell, needed: NeededGrants) -> Iterator[Grant]:
    for grant in needed.grants:
        if grant.kind in (GrantKind.CAPABILITY, GrantKind.BUILDER):
            name = BUILDER_CAPABILITY if grant == BUILDER else grant.subject
            allowed = cell.allowed_capabilities  # empty: unknown, so the cell's backend decides
            if allowed and ALL not in allowed and name not in allowed:
                yield grant
        elif grant.kind is GrantKind.DEVICE and not is_within(grant.subject, "/dev"):
            yield PRIVILEGED
        elif grant.kind is not GrantKind.PATH:
            yield grant
        elif not (is_time_zone_file(grant) or is_listed(cell, grant, needed.domain)):
            yield grant
            if is_within(grant.subject, "/proc"):
                yield PRIVILEGED  # /proc/PID/root has the volumes and secrets of every container


def _parse_needed_grant(text: str) -> Grant:
    """Parse an entry of `PlacementNeeds.grants`. An unknown kind of grant requires `privileged`."""
    kind, _, subject = text.partition("=")
    return Grant(GrantKind(kind), subject) if kind in set(GrantKind) else PRIVILEGED

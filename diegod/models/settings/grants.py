"""Grants: an admin's permission for one domain to use a part of one cell's host.

A grant is stored as text, such as `path=/srv/site:ro`. The same type describes what a workload
needs. This module compares paths as text; the cell resolves symbolic links.
"""

from collections.abc import Iterable
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

from diegod.models.definitions.host_access import is_within
from diegod.models.hints.did_you_mean import closest
from diegod.models.validation import field_rules as rules
from diegod.models.validation.container_rules import ALL, CAPABILITIES, capability
from diegod.models.validation.mount_rules import clean_path

#: Every domain may mount these files read-only.
TIME_ZONE_FILES = ("/etc/localtime", "/etc/timezone")

#: The grant `builder` allows this capability, but only in a user namespace.
BUILDER_CAPABILITY = "SYS_ADMIN"

_PATH_OPTIONS = frozenset({"ro", "rw", "shared"})
_FORMS = "path=/PATH[:ro], device=/dev/NAME, capability=NAME, privileged, host-network or builder"


class GrantKind(StrEnum):
    PATH = "path"
    DEVICE = "device"
    CAPABILITY = "capability"
    PRIVILEGED = "privileged"
    HOST_NETWORK = "host-network"
    BUILDER = "builder"


class Grant(NamedTuple):
    kind: GrantKind
    subject: str = ""  # a path, a device or a capability
    read_only: bool = False
    shared: bool = False  # the path has the same content on every cell that has this grant

    def __str__(self) -> str:
        options = ",".join(["ro"] * self.read_only + ["shared"] * self.shared)
        if not options and self.kind is GrantKind.PATH and ":" in self.subject:
            options = "rw"  # otherwise the end of the path could be read as an option
        text = f"{self.kind}={self.subject}" if self.subject else str(self.kind)
        return f"{text}:{options}" if options else text

    def covers(self, needed: "Grant") -> bool:
        if needed.kind is GrantKind.BUILDER:
            return self == needed or self.covers(Grant(GrantKind.CAPABILITY, BUILDER_CAPABILITY))
        if self.kind is GrantKind.PRIVILEGED:  # it includes every capability and device
            return needed.kind in (GrantKind.PRIVILEGED, GrantKind.CAPABILITY, GrantKind.DEVICE)
        if self.kind is not needed.kind:
            return False
        if self.kind is GrantKind.CAPABILITY:
            return self.subject in (ALL, needed.subject)
        if self.kind is GrantKind.HOST_NETWORK:
            return True
        return is_within(needed.subject, self.subject) and (needed.read_only or not self.read_only)


PRIVILEGED = Grant(GrantKind.PRIVILEGED)
HOST_NETWORK = Grant(GrantKind.HOST_NETWORK)
BUILDER = Grant(GrantKind.BUILDER)


def parse_grant(text: str) -> Grant:
    """Parse a grant. Raise ValueError with a message for the user."""
    kind, _, subject = text.partition("=")
    if text in (GrantKind.PRIVILEGED, GrantKind.HOST_NETWORK, GrantKind.BUILDER):
        return Grant(GrantKind(text))
    if kind == GrantKind.PATH:
        return _path_grant(subject)
    if kind == GrantKind.DEVICE:
        if not is_within(device := normal_path(subject), "/dev"):
            raise ValueError(f'"{rules.shortened(subject)}" is not in /dev')
        return Grant(GrantKind.DEVICE, device)
    if kind == GrantKind.CAPABILITY:
        if (name := capability(subject)) not in (ALL, *CAPABILITIES):
            hint = f". Did you mean {near}?" if (near := closest(name, CAPABILITIES)) else ""
            raise ValueError(f'"{rules.shortened(subject)}" is not a Linux capability{hint}')
        return Grant(GrantKind.CAPABILITY, name)
    raise ValueError(f'"{rules.shortened(text)}" is not a grant: use {_FORMS}')


def stored_grants(texts: Iterable[str]) -> tuple[Grant, ...]:
    """Parse stored grants. A grant that only a later release can parse is skipped."""
    return tuple(grant for grant in map(_stored_grant, texts) if grant is not None)


def normal_path(text: str) -> str:
    """Return the canonical form of an absolute path. Raises ValueError."""
    for problem in rules.absolute_path("", text):
        raise ValueError(problem.message)
    return clean_path(text)


@lru_cache(maxsize=4096)
def _stored_grant(text: str) -> Grant | None:
    try:
        return parse_grant(text)
    except ValueError:
        return None


def _path_grant(text: str) -> Grant:
    path, colon, suffix = text.rpartition(":")
    if not colon or "/" in suffix:
        return Grant(GrantKind.PATH, normal_path(text))
    options = set(suffix.split(","))
    if not options <= _PATH_OPTIONS or {"ro", "rw"} <= options:
        raise ValueError(
            f'"{rules.shortened(suffix)}" is not one of the options ro, rw, shared and ro,shared. '
            "If it is a part of the path, append :rw"
        )
    return Grant(GrantKind.PATH, normal_path(path), "ro" in options, "shared" in options)

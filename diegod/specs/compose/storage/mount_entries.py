"""The details of a service's mounts that are in the Compose file but not in its definition.

`up` needs them to complete the mounts once it has read the images and the cluster's volumes.
"""

from dataclasses import dataclass, field

from diegod.specs.compose.files.parts import ComposePart


@dataclass(frozen=True)
class MountEntry:
    """One entry of `volumes`, without its source."""

    part: ComposePart
    path: str  # of the entry in its service, such as volumes[0]
    target: str
    read_only: bool = False
    no_copy: bool = False
    subpath: str = ""
    no_locks: bool = False


@dataclass(frozen=True)
class VolumesFrom:
    """One entry of `volumes_from`."""

    part: ComposePart
    path: str
    service: str
    read_only: bool


@dataclass
class ServiceMounts:
    #: The normalized target of each entry of `volumes`, including ignored entries.
    targets: set[str] = field(default_factory=set)
    anonymous: dict[str, MountEntry] = field(default_factory=dict)  # by normalized target
    volumes_from: list[VolumesFrom] = field(default_factory=list)
    without_locks: set[str] = field(default_factory=set)  # the targets with `x-no-locks`
    is_shared: bool = False  # another service names this one in `volumes_from`
    #: Each mount of a volume that its `driver_opts` make a bind mount or a tmpfs, with the name
    #: of the ordinary volume that an earlier release created for it.
    replaced: list[tuple[MountEntry, str]] = field(default_factory=list)

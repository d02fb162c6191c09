"""The state of one service during conversion: its definition, and the report on its fields.

The field readers are in `program.py`, `resources.py`, `checks.py`, `networking` and `storage`.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import IntEnum
from pathlib import Path

from diegod.specs.compose.conversion_report import Conversion, ConversionReport
from diegod.specs.compose.files.machine_files import MachineFiles
from diegod.specs.compose.files.parts import ComposeMap, ComposePart, ComposePlace
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.compose.storage.local_mounts import LocalMount
from diegod.specs.compose.storage.mount_entries import ServiceMounts
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import Volume


@dataclass(frozen=True)
class ImageBuild:
    """A service's `build`. `name` is the image's name without a tag."""

    name: str
    context: Path | str  # a string is a URL
    dockerfile: str = ""  # empty: the context's own
    arguments: tuple[tuple[str, str], ...] = ()
    target: str = ""
    inline_dockerfile: str = ""
    flags: tuple[tuple[str, str], ...] = ()  # of the builder, each a long name and its value
    secrets: tuple[tuple[str, bytes], ...] = field(default=(), repr=False)
    pulls: bool = False  # pull the base images even if the builder has them


@dataclass(frozen=True)
class ComposeVolume:
    """A volume of the cluster that a service mounts."""

    name: str  # in the cluster
    place: ComposePlace  # of the mount
    origin: "Volume.Origin.ValueType" = Volume.NAMED
    is_external: bool = False  # it must exist, and the project neither creates nor deletes it
    driver: str = ""  # empty: a directory on the cell
    driver_options: Mapping[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True)
class ComposeSurroundings:
    """The context of a service: the rest of its file, and this machine."""

    project: str
    files: MachineFiles
    variables: Mapping[str, str]
    volumes: ComposeMap
    configs: ComposeMap
    secrets: ComposeMap
    networks: ComposeMap
    directory: Path  # the project directory
    options: ComposeOptions


class DockerUse(IntEnum):
    """How much a service depends on the Docker socket."""

    NONE = 0
    UNKNOWN = 1  # it may work without the mount
    ESSENTIAL = 2


@dataclass(frozen=True)
class HostMount:
    """A bind mount of a path on the cell."""

    part: ComposePart
    key: str  # its path in the service, such as volumes[0]
    source: Path
    target: str
    local_text: str | None  # the content, if `source` is also a small text file on this machine


@dataclass
class ComposeService:
    name: str  # as in the file
    definition: LrpDefinition | TaskDefinition
    fields: ComposeMap
    around: ComposeSurroundings
    log: ConversionReport
    build: ImageBuild | None = None
    volumes: dict[str, ComposeVolume] = field(default_factory=dict)  # that it mounts, by name
    labels: dict[str, str] = field(default_factory=dict)  # of `labels` and `label_file`
    mounts: ServiceMounts = field(default_factory=ServiceMounts)
    host_mounts: list[HostMount] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set)  # the file's secrets that it uses
    local_mounts: list[LocalMount] = field(default_factory=list)  # not in the definition yet
    #: It must run on one machine with the project's other such services, to meet them at localhost.
    shares_localhost: bool = False
    docker_use: DockerUse = DockerUse.NONE
    start_first: tuple[ComposePart, str] | None = None  # the value and path of that update order

    @property
    def path(self) -> str:
        return f"services.{self.name}"

    def use_volume(self, volume: ComposeVolume) -> None:
        self.volumes.setdefault(volume.name, volume)

    def changed(
        self, part: ComposePart, path: str, explanation: str, *, breaking: bool = False
    ) -> None:
        here = f"{self.path}.{path}"
        self.log.add(part.place, here, Conversion.CHANGED, explanation, breaking=breaking)

    def left_out(
        self, part: ComposePart, path: str, explanation: str, *, breaking: bool = False
    ) -> None:
        here = f"{self.path}.{path}"
        self.log.add(part.place, here, Conversion.LEFT_OUT, explanation, breaking=breaking)

    def each(
        self,
        members: Mapping[str, ComposePart],
        readers: "Mapping[str, ServiceFieldReader]",
        path: str,
    ) -> list[str]:
        """Pass each member to its reader. Return the names of the members without one."""
        others = []
        for name, part in members.items():
            here = f"{path}.{name}" if path else name
            if name in readers:
                with self.log.refusing(part.place, f"{self.path}.{here}"):
                    readers[name](self, part, here)
            else:
                others.append(name)
        return others


#: Writes a field into the definition. A field that it does not report is recorded as applied.
ServiceFieldReader = Callable[[ComposeService, ComposePart, str], None]

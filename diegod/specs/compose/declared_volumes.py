"""Lists the volumes that a Compose file declares, without converting its services."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from diegod.specs.compose.model import ComposeModel
from diegod.specs.compose.named_volumes import is_external, volume_name
from diegod.specs.compose.parts import ComposeList, ComposeMap, ComposePart, ComposeText
from diegod.specs.compose.valid_names import valid_name


@dataclass(frozen=True)
class DeclaredVolumes:
    """Each volume has its name in the cluster."""

    own: frozenset[str]
    external: frozenset[str]
    #: The names that earlier releases gave to the volumes of `./data` and similar bind mounts.
    #: Such a name can equal that of a named volume.
    of_earlier_bind_mounts: frozenset[str]


def declared_volumes(model: ComposeModel) -> DeclaredVolumes:
    """An invalid declaration is left out, and the model's log reports it."""
    section, own, external = model.section("volumes"), set[str](), set[str]()
    for key, settings in section.members.items():
        with model.log.refusing(section.keys[key], f"volumes.{key}"):
            (external if is_external(settings) else own).add(volume_name(model.name, section, key))
    earlier = {
        valid_name(f"{model.name}_{path}")
        for service in model.section("services").members.values()
        for path in _relative_sources(model, service)
    }
    return DeclaredVolumes(frozenset(own - external), frozenset(external), frozenset(earlier))


def _relative_sources(model: ComposeModel, service: ComposePart) -> Iterator[Path]:
    mounts = service.get("volumes") if isinstance(service, ComposeMap) else None
    for mount in mounts.items if isinstance(mounts, ComposeList) else ():
        source = mount.get("source") if isinstance(mount, ComposeMap) else mount
        text = (source.text or "") if isinstance(source, ComposeText) else ""
        kind = mount.get("type") if isinstance(mount, ComposeMap) else None
        is_bind = text.startswith(".") or (isinstance(kind, ComposeText) and kind.text == "bind")
        if is_bind and "\0" not in text:
            base = model.files.path(mount.place.folder, ".")
            path = model.files.path(mount.place.folder, text.partition(":")[0])
            yield path.relative_to(base) if path.is_relative_to(base) else path

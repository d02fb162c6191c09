"""Converts a service's volumes and tmpfs mounts."""

from diegod.specs.compose import values
from diegod.specs.compose.bind_mounts import bind_mount
from diegod.specs.compose.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposeText,
    listed,
)
from diegod.specs.compose.service import ComposeService, ComposeVolume, ServiceFieldReader
from diegod.specs.compose.valid_names import valid_name

_ACCESS = ("rw", "z", "Z", "cached", "delegated", "consistent", "nocopy")


def volumes(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            if isinstance(each, ComposeMap):
                _long(service, each, here)
            else:
                _short(service, each, here)


def _short(service: ComposeService, part: ComposePart, path: str) -> None:
    source, target, options = _split(values.text(part), part)
    read_only = "ro" in options
    for option in options:
        if option not in ("ro", *_ACCESS):
            service.left_out(part, path, f'the option "{option}" is not supported')
    if not source:
        _anonymous(service, part, path, target)
    elif source.startswith((".", "/", "~")):
        bind_mount(service, part, path, source, target, read_only)
    else:
        _named(service, part, path, source, target, read_only)


def _split(text: str, part: ComposePart) -> tuple[str, str, list[str]]:
    """`SOURCE:/TARGET:ro`; source may be left out."""
    words = text.split(":")
    if len(words) == 1:
        return "", words[0], []
    if len(words) > 3 or not words[0] or not words[1]:
        raise ComposeError(f'"{text[:60]}" is not SOURCE:/TARGET[:ro]', part.place)
    return words[0], words[1], words[2].split(",") if len(words) == 3 else []


def _long(service: ComposeService, part: ComposeMap, path: str) -> None:
    kind, source, target = (part.get(key) for key in ("type", "source", "target"))
    said, where = values.text(kind) if kind else "volume", values.text(target) if target else ""
    if not where:
        raise ComposeError("`target` is required", part.place)
    only_read = part.get("read_only")
    read_only = values.truth(only_read) if only_read else False
    if said == "tmpfs":
        settings = part.get("tmpfs")
        size = settings.get("size") if isinstance(settings, ComposeMap) else None
        _memory(service, where, values.size_mb(size) if size else 0)
    elif said == "volume" and source is None:
        _anonymous(service, part, path, where)
    elif said not in ("volume", "bind"):
        raise ComposeError(f'"{said}" is not one of volume, bind, tmpfs', part.place)
    elif source is None:
        raise ComposeError("`source` is required", part.place)
    elif said == "bind":
        bind_mount(service, part, path, values.text(source), where, read_only)
    else:
        _named(service, part, path, values.text(source), where, read_only)


def _anonymous(service: ComposeService, part: ComposePart, path: str, target: str) -> None:
    service.changed(
        part, path, f"{target} is deleted with its container: use a named volume to keep the data"
    )


def _memory(service: ComposeService, target: str, size_mb: int) -> None:
    mount = service.definition.volume_mounts.add(path=target)
    mount.tmpfs.size_mb = size_mb


def _named(
    service: ComposeService, part: ComposePart, path: str, name: str, target: str, read_only: bool
) -> None:
    around = service.around
    if name not in around.volumes.members:
        raise ComposeError(f"{name} is not declared in the top-level `volumes`", part.place)
    called = volume_name(around.project, around.volumes, name)
    service.definition.volume_mounts.add(path=target, volume=called, read_only=read_only)
    external = is_external(around.volumes.members[name])
    service.use_volume(ComposeVolume(called, part.place, is_external=external))


def volume_name(project: str, volumes: ComposeMap, name: str) -> str:
    """Its own `name`; else that of the project and this one, as in Compose."""
    settings = volumes.members[name]
    given = settings.get("name") if isinstance(settings, ComposeMap) else None
    if given is None and is_external(settings):
        return name
    return valid_name(values.text(given) if given else f"{project}_{name}")


def is_external(settings: ComposePart) -> bool:
    found = settings.get("external") if isinstance(settings, ComposeMap) else None
    return found is not None and (isinstance(found, ComposeMap) or values.truth(found))


def tmpfs(service: ComposeService, part: ComposePart, path: str) -> None:
    for each in listed(part):
        target, _, options = values.text(each).partition(":")
        size = 0
        for option in filter(None, options.split(",")):
            name, _, value = option.partition("=")
            if name == "size":
                size = values.size_mb(ComposeText(value, each.place))
        _memory(service, target, size)


MOUNT_FIELDS: dict[str, ServiceFieldReader] = {
    "volumes": volumes,
    "tmpfs": tmpfs,
}

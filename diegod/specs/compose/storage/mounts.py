"""Converts the entries of a service's `volumes`, in their short and long syntax.

Each kind of source has a module: `named_volumes`, `anonymous_volumes`, `bind_mounts` and
`tmpfs_mounts`.
"""

from diegod.models.hints.did_you_mean import unknown
from diegod.models.validation.mount_rules import clean_path
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, ComposePart, listed, mapping
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.specs.compose.storage.anonymous_volumes import add_anonymous
from diegod.specs.compose.storage.bind_mounts import bind_mount
from diegod.specs.compose.storage.mount_entries import MountEntry
from diegod.specs.compose.storage.named_volumes import add_named
from diegod.specs.compose.storage.tmpfs_mounts import add_tmpfs, read_tmpfs
from diegod.specs.compose.storage.volumes_from import read_volumes_from

_ACCESS = ("ro", "rw", "z", "Z", "cached", "delegated", "consistent", "nocopy", "rprivate")
_KEYS = ("type", "source", "target", "read_only", "consistency", "bind", "volume", "tmpfs", "image")
_VOLUME_KEYS = ("nocopy", "subpath", "labels")
_TMPFS_KEYS = ("size", "mode")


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
    service.mounts.targets.add(clean_path(target))
    entry = MountEntry(part, path, target, read_only="ro" in options, no_copy="nocopy" in options)
    for option in options:
        if option not in _ACCESS:
            service.left_out(part, path, f'the option "{option}" is not supported')
    if not source:
        add_anonymous(service, entry)
    elif source.startswith((".", "/", "~")):
        bind_mount(service, part, path, source, target, entry.read_only)
    else:
        add_named(service, entry, source)


def _split(text: str, part: ComposePart) -> tuple[str, str, list[str]]:
    """Split `SOURCE:/TARGET:ro`. The source is optional."""
    words = text.split(":")
    if len(words) == 1:
        return "", words[0], []
    if len(words) > 3 or not words[0] or not words[1]:
        raise ComposeError(f'"{text[:60]}" is not SOURCE:/TARGET[:ro]', part.place)
    return words[0], words[1], words[2].split(",") if len(words) == 3 else []


def _long(service: ComposeService, part: ComposeMap, path: str) -> None:
    _check_keys(part, _KEYS)
    kind, source, target = (_text(part, key) for key in ("type", "source", "target"))
    if not target:
        raise ComposeError("`target` is required", part.place)
    service.mounts.targets.add(clean_path(target))
    options = _section(part, "volume", _VOLUME_KEYS)
    entry = MountEntry(
        part,
        path,
        target,
        read_only=_is_true(part, "read_only"),
        no_copy=_is_true(options, "nocopy"),
        subpath=_text(options, "subpath"),
        no_locks=_is_true(part, "x-no-locks"),
    )
    if kind == "tmpfs":
        add_tmpfs(service, entry, _section(part, "tmpfs", _TMPFS_KEYS))
    elif kind not in ("", "volume", "bind"):
        raise ComposeError(f'"{kind[:60]}" is not one of volume, bind, tmpfs', part.place)
    elif kind == "bind" and not source:
        raise ComposeError("`source` is required", part.place)
    elif kind == "bind":
        bind_mount(service, part, path, source, target, entry.read_only)
    elif source:
        add_named(service, entry, source)
    else:
        add_anonymous(service, entry)
    if entry.no_locks:
        service.mounts.without_locks.add(clean_path(target))


def _section(part: ComposeMap, name: str, known: tuple[str, ...]) -> ComposeMap:
    found = part.get(name)
    section = mapping(found) if found else ComposeMap({}, part.place, {})
    _check_keys(section, known)
    return section


def _check_keys(part: ComposeMap, known: tuple[str, ...]) -> None:
    for key, place in part.keys.items():
        if key not in known and not key.startswith("x-"):
            raise ComposeError(f"{key[:60]}: {unknown(key, known)}", place)


def _text(part: ComposeMap, key: str) -> str:
    found = part.get(key)
    return values.text(found) if found else ""


def _is_true(part: ComposeMap, key: str) -> bool:
    found = part.get(key)
    return found is not None and values.truth(found)


MOUNT_FIELDS: dict[str, ServiceFieldReader] = {
    "volumes": volumes,
    "volumes_from": read_volumes_from,
    "tmpfs": read_tmpfs,
}

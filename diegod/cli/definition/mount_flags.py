"""Applies `--mount`, `--tmpfs` and `--file` to a definition. Mounts use Docker's syntax."""

import csv
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from math import ceil
from pathlib import Path
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models import limits
from diegod.models.definitions.repeated_fields import put_by_key
from diegod.models.hints.did_you_mean import unknown
from diegod.models.hints.units import exact_number_for
from diegod.models.validation.admission import Work
from diegod.models.validation.mount_rules import clean_path
from diegod.v1.definition_pb2 import MountedFile, VolumeMount
from diegod.world.text_files import TextError, encoding_of, plain_text, read_bytes

#: Synonymous option names from Docker and from spec files.
_SAME = {
    **dict.fromkeys(("src", "volume"), "source"),
    **dict.fromkeys(("dst", "destination", "path"), "target"),
    **dict.fromkeys(("ro", "read-only"), "readonly"),
    **dict.fromkeys(("volume-nocopy", "no-copy"), "nocopy"),
    "volume-subpath": "subpath",
}
#: The syntax of `docker run -v`. A source with a slash is a host directory.
_SHORT = re.compile(r"(?P<source>[^:=,]+):(?P<target>/[^:,]*)(:(?P<access>ro|rw|no-locks))?")
_KEYS = {
    "tmpfs": ("type", "target", "tmpfs-size", "tmpfs-mode", "readonly"),
    "bind": ("type", "source", "target", "readonly", "subpath", "create-subpath"),
    "volume": (
        *("type", "source", "target", "readonly", "per-instance", "index"),
        *("subpath", "create-subpath", "nocopy", "no-locks"),
    ),
}
#: The options that every tmpfs has.
_GIVEN_ANYWAY = ("rw", "nosuid", "nodev", "noexec")
_LOCAL_DIRECTORY = (
    "is a local directory, but the container runs on a cell (worker node). To upload the "
    "directory, mount it in a Compose file, or use diegod push. For one file, use --file. "
    "To mount a directory of the cell, specify its absolute path"
)


@dataclass(frozen=True)
class MountFlags:
    heading: ClassVar = "Storage"

    mount: Annotated[
        list[str] | None,
        typer.Option(
            "--mount",
            "-v",
            "--volume",
            metavar="VOLUME:/PATH[:ro]",
            help="Mount a volume, or a directory of the cell if VOLUME is a path (repeatable). "
            "Long form: [type=volume|bind|tmpfs,]source=VOLUME,target=PATH[,readonly]"
            "[,subpath=PATH][,nocopy][,no-locks].",
        ),
    ] = None
    tmpfs: Annotated[
        list[str] | None,
        typer.Option(
            "--tmpfs",
            metavar="PATH[:size=64m]",
            help="Mount a tmpfs (in-memory) directory (repeatable). Its default size is the "
            "memory limit. Options: size=, mode=, uid=, gid=, exec and ro.",
        ),
    ] = None
    file: Annotated[
        list[str] | None,
        typer.Option(
            "--file",
            metavar="FILE:/PATH",
            help="Copy a local text file into the container, read-only (repeatable).",
        ),
    ] = None

    def apply(self, definition: Work) -> None:
        """Add the mounts and files, replacing any at the same path.

        A replaced file retains its mode and owner.
        """
        files = [_file(each) for each in self.file or ()]
        stored = {clean_path(each.path): each for each in definition.volume_mounted_files}
        for each in files:
            if before := stored.get(clean_path(each.path)):
                each.mode, each.owner = before.mode, before.owner
        put_by_key(definition.volume_mounted_files, files, lambda each: clean_path(each.path))
        mounts = [*map(_tmpfs, self.tmpfs or ()), *map(parse_mount, self.mount or ())]
        for mount in mounts:
            if mount.volume in (".", ".."):
                raise CliError(f'--mount: "{mount.volume}" {_LOCAL_DIRECTORY}', USAGE)
        put_by_key(definition.volume_mounts, mounts, lambda each: clean_path(each.path))


def _file(text: str) -> MountedFile:
    """Read FILE:/PATH. Any byte order mark is removed, as containers do not expect one."""
    source, colon, path = text.rpartition(":")
    if not (source and colon and path.startswith("/")):
        raise CliError(f'--file: "{text}" is not FILE:/PATH', USAGE)
    try:
        content = read_bytes(Path(source), limits.DEFINITION_BYTES_MAX)
        return MountedFile(path=path, content=_text(content))
    except OSError as error:
        why = (error.strerror or str(error)).lower()
        raise CliError(f"--file: {source}: {why}", USAGE) from None
    except TextError as error:
        raise CliError(f"--file: {source} line {error.line}: {error.message}", USAGE) from None


def _text(content: bytes) -> str:
    """Decode a file. Plain UTF-8 retains its line endings, which another system may need."""
    if encoding_of(content) == "utf-8":
        with suppress(UnicodeDecodeError):
            return content.decode()
    return plain_text(content)


def _tmpfs(text: str) -> VolumeMount:
    """Parse PATH[:OPTIONS], where the options are those of `mount -o`."""
    path, _, options = text.partition(":")
    made = VolumeMount(path=path)
    made.tmpfs.SetInParent()
    for option in filter(None, options.split(",")):
        name, _, value = option.partition("=")
        if name == "size":
            made.tmpfs.size_mb = _size_mb("--tmpfs", value)
        elif name == "mode":
            made.tmpfs.mode = value
        elif name in ("uid", "gid"):
            if not re.fullmatch("[0-9]{1,9}", value):
                raise CliError(f"--tmpfs: {option} must be a numeric ID, such as {name}=101", USAGE)
            setattr(made.tmpfs, name, int(value))
        elif option == "exec":
            made.tmpfs.executable = True
        elif option == "ro":
            made.read_only = True
        elif option not in _GIVEN_ANYWAY:
            known = "size=, mode=, uid=, gid=, exec or ro"
            raise CliError(f'--tmpfs: unknown option "{option}". Use {known}', USAGE)
    return made


def parse_mount(text: str) -> VolumeMount:
    given = _read(text)
    kind = given.get("type", "volume")
    if kind not in _KEYS:
        raise CliError(f"--mount: type={kind} is not one of {', '.join(_KEYS)}", USAGE)
    for name in given:
        if name not in _KEYS[kind]:
            raise CliError(f"--mount: {kind} option {name}: {unknown(name, _KEYS[kind])}", USAGE)
    for name in ("source", "target"):
        if name in _KEYS[kind] and not given.get(name):
            raise CliError(f'--mount: "{text}" is missing {name}=', USAGE)
    return _MAKERS[kind](given)


def _read(text: str) -> dict[str, str]:
    """Parse the short form, or a CSV line in which a NAME=VALUE with a comma is quoted."""
    if short := _SHORT.fullmatch(text):
        source = short["source"]
        option = {"ro": {"readonly": "true"}, "no-locks": {"no-locks": "true"}}
        kind = "bind" if "/" in source else "volume"
        place = {"type": kind, "source": source, "target": short["target"]}
        return place | option.get(short["access"], {})
    if "=" not in text:
        form = "neither VOLUME:/PATH nor source=VOLUME,target=PATH"
        raise CliError(f'--mount: "{text}" is {form}', USAGE)
    given: dict[str, str] = {}
    for part in next(csv.reader([text]), []):
        name, equals, value = part.partition("=")
        name = name.strip().lower().replace("_", "-")
        name = _SAME.get(name, name)
        if name in given:
            raise CliError(f'--mount: {name} is given twice in "{text}"', USAGE)
        given[name] = value if equals else "true"
    return given


def _of_memory(given: Mapping[str, str]) -> VolumeMount:
    made = VolumeMount(path=given["target"], read_only=_is_set(given, "readonly"))
    made.tmpfs.mode = given.get("tmpfs-mode", "")
    if "tmpfs-size" in given:
        made.tmpfs.size_mb = _size_mb("--mount", given["tmpfs-size"])
    return made


def _of_host(given: Mapping[str, str]) -> VolumeMount:
    return VolumeMount(
        path=given["target"],
        host_folder=given["source"],
        read_only=_is_set(given, "readonly"),
        subpath=given.get("subpath", ""),
        create_subpath=_is_set(given, "create-subpath"),
    )


def _of_cluster(given: Mapping[str, str]) -> VolumeMount:
    return VolumeMount(
        path=given["target"],
        volume=given["source"],
        read_only=_is_set(given, "readonly"),
        per_instance=_is_set(given, "per-instance"),
        index=_index(given.get("index", "0")),
        subpath=given.get("subpath", ""),
        create_subpath=_is_set(given, "create-subpath"),
        no_copy=_is_set(given, "nocopy"),
        no_locks=_is_set(given, "no-locks"),
    )


_MAKERS: Mapping[str, Callable[[Mapping[str, str]], VolumeMount]] = {
    "tmpfs": _of_memory,
    "bind": _of_host,
    "volume": _of_cluster,
}


def _is_set(given: Mapping[str, str], name: str) -> bool:
    said = given.get(name, "false").lower()
    if said not in ("true", "false", "1", "0"):
        raise CliError(f"--mount: {name} must be true or false, not {said}", USAGE)
    return said in ("true", "1")


def _index(text: str) -> int:
    if not re.fullmatch("[0-9]{1,9}", text):
        raise CliError(f"--mount: index={text} is not a valid instance index", USAGE)
    return int(text)


def _size_mb(flag: str, text: str) -> int:
    """Parse a size into megabytes. As in Docker, a bare number is in bytes."""
    size_mb = exact_number_for("_mb", f"{text}b" if text.isdigit() else text)
    if size_mb is None:
        raise CliError(
            f'{flag}: "{text}" is not a valid size. Use a value such as 64m or 1g', USAGE
        )
    if size_mb < 1:
        hint = "A number without a unit is in bytes; for megabytes, add m, as in 64m"
        raise CliError(f"{flag}: a size of {text} is less than 1 MB. {hint}", USAGE)
    return min(ceil(size_mb), limits.MEMORY_MB_MAX + 1)  # a larger value overflows the field

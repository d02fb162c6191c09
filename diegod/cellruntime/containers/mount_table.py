"""Reads the host's mounts, to find what a host path contains. Blocking."""

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

#: These hold processes, namespaces and the root file systems of containers, or mount on access.
_NOT_DATA = frozenset({"proc", "nsfs", "overlay", "autofs", "binfmt_misc"})
_ESCAPE = re.compile(rb"\\([0-7]{3})")


class MountTableEntry(NamedTuple):
    device: str
    root: Path  # the directory of the file system that is mounted
    point: Path
    file_system: str


def read(pid: int | str = "self") -> list[MountTableEntry]:
    """Return the mounts that a process sees."""
    mounts = []
    for line in Path(f"/proc/{pid}/mountinfo").read_bytes().split(b"\n")[:-1]:
        words = line.split(b" ")
        file_system = words[words.index(b"-", 6) + 1].decode(errors="replace")
        mounts.append(
            MountTableEntry(words[2].decode(), _path(words[3]), _path(words[4]), file_system)
        )
    return mounts


def data_mounts_below(mounts: Sequence[MountTableEntry], top: Path) -> list[Path]:
    visible = {mount.point: mount for mount in mounts if top in mount.point.parents}
    others = {point for point, mount in visible.items() if mount.file_system in _NOT_DATA}
    return [point for point in visible if others.isdisjoint((point, *point.parents))]


def aliases(mounts: Sequence[MountTableEntry], paths: Iterable[Path]) -> Iterator[Path]:
    """Yield the other places at which bind mounts show these real paths, or a part of them."""
    for path in paths:
        holders = [mount for mount in mounts if path.is_relative_to(mount.point)]
        if not holders:
            continue
        holder = max(reversed(holders), key=lambda mount: len(mount.point.parts))
        inside = holder.root / path.relative_to(holder.point)
        for mount in mounts:
            if mount.device != holder.device or mount is holder:
                continue
            if mount.root.is_relative_to(inside):
                yield mount.point
            elif inside.is_relative_to(mount.root):
                alias = mount.point / inside.relative_to(mount.root)
                with suppress(OSError):  # another mount covers it
                    if alias.samefile(path):
                        yield alias


def _path(word: bytes) -> Path:
    return Path(os.fsdecode(_ESCAPE.sub(lambda match: bytes([int(match[1], 8)]), word)))

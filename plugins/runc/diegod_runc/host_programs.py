"""Builds a root file system from busybox plus host commands and their libraries. Blocking.

`preloaded:restic` is built this way, so that volume backups run in a container like any other
workload and need no image.
"""

import hashlib
import os
import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.rootfs.busybox import build_busybox
from diegod.world.programs import run_program

from diegod_runc import host
from diegod_runc.processes import TOOL_ENVIRONMENT

RESTIC = "preloaded:restic"
#: restic reaches other machines by ssh, and with the host's certificates of authorities.
_BESIDE_RESTIC = ("ssh",)
_AUTHORITIES = Path("/etc/ssl/certs/ca-certificates.crt")
#: `libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x…)`, or the loader's path. A loader in an
#: unusual place, as with Nix, is printed as `/its/ld.so => /lib64/ld.so`; the first is needed.
_LIBRARY = re.compile(r"^\s*(?:[^/\s]\S* => )?(/\S+) (?:=> \S+ )?\(0x")


def restic_place(folder: Path) -> Path | None:
    """Where it is to be, below `folder`: another place when the host's programs are others. None:
    the host has no restic, or no busybox."""
    programs = _programs()
    return folder / f"restic-{_version(programs)}" if programs else None


def make_restic_rootfs(preloaded: Mapping[str, Path]) -> None:
    """For the first container that wants it; somebody else's of this name stays as it is."""
    place, programs = preloaded.get("restic"), _programs()
    if place is None or place.exists() or not programs or place != restic_place(place.parent):
        return
    busybox, *others = map(Path, programs)
    _build(place, busybox, others)


def _programs() -> list[str]:
    """busybox first; none where one is missing that it takes."""
    needed = [shutil.which("busybox"), host.find("restic")]
    if not all(needed):
        return []
    return [program for program in (*needed, *map(host.find, _BESIDE_RESTIC)) if program]


def _version(programs: Sequence[str]) -> str:
    seen = [(program, os.stat(program)) for program in programs]
    told = "\0".join(f"{program} {each.st_size} {each.st_mtime_ns}" for program, each in seen)
    return hashlib.sha256(told.encode()).hexdigest()[:12]


def _build(directory: Path, busybox: Path, programs: Sequence[Path]) -> None:
    """Whole, or not at all, also where several containers want it at a time."""
    aside = Path(tempfile.mkdtemp(prefix="restic-new-", dir=directory.parent))
    root = aside / "root"
    try:
        build_busybox(root, busybox)
        for program in programs:
            _copy(program, root / "usr/bin" / program.name)
            for library in _libraries(program):
                _copy(library, root / library.relative_to("/"))
        if _AUTHORITIES.is_file():
            _copy(_AUTHORITIES, root / _AUTHORITIES.relative_to("/"))
        root.rename(directory)
    except OSError as error:
        if not directory.is_dir():
            why = error.strerror or error
            raise BackendError(f"cannot build the root file system for restic: {why}") from None
    finally:
        shutil.rmtree(aside, ignore_errors=True)


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    target.unlink(missing_ok=True)  # a link to busybox, say
    shutil.copyfile(source, target)
    target.chmod(0o755)


def _libraries(program: Path) -> Iterator[Path]:
    """None of a static program, of which ldd says that it is no dynamic one."""
    ldd = host.find("ldd")
    if ldd is None:
        return
    for line in run_program([ldd, program], 60.0, env=TOOL_ENVIRONMENT).text.splitlines():
        if found := _LIBRARY.match(line):
            yield Path(found[1])

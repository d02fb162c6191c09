"""Builds a root file system from busybox plus host commands and their libraries.

`preloaded:restic` is built this way, so that volume backups run in a container like any other
workload and need no image. The functions in this module block.
"""

import hashlib
import os
import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.oci import host
from diegod.oci.processes import TOOL_ENVIRONMENT
from diegod.rootfs.busybox import build_busybox
from diegod.world.programs import run_program

RESTIC = "preloaded:restic"
#: restic needs ssh and the host's CA certificates to reach remote repositories.
_OPTIONAL_PROGRAMS = ("ssh",)
_CA_CERTIFICATES = Path("/etc/ssl/certs/ca-certificates.crt")
#: `libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x…)`, or the loader's path. A loader in an
#: unusual place, as with Nix, is printed as `/its/ld.so => /lib64/ld.so`; the first is needed.
_LIBRARY = re.compile(r"^\s*(?:[^/\s]\S* => )?(/\S+) (?:=> \S+ )?\(0x")


def restic_rootfs_path(parent_dir: Path) -> Path | None:
    """Return the path of restic's root file system in `parent_dir`.

    The path changes when the host's binaries change. Return None if restic or busybox is missing.
    """
    programs = _programs()
    return parent_dir / f"restic-{_version(programs)}" if programs else None


def make_restic_rootfs(preloaded: Mapping[str, Path]) -> None:
    """Build restic's root file system on first use, unless the user has configured their own."""
    place, programs = preloaded.get("restic"), _programs()
    if place is None or place.exists() or not programs or place != restic_rootfs_path(place.parent):
        return
    busybox, *others = map(Path, programs)
    _build(place, busybox, others)


def _programs() -> list[str]:
    """Return the paths of the programs, busybox first, or [] if a required one is missing."""
    needed = [shutil.which("busybox"), host.find("restic")]
    if not all(needed):
        return []
    return [program for program in (*needed, *map(host.find, _OPTIONAL_PROGRAMS)) if program]


def _version(programs: Sequence[str]) -> str:
    statuses = [(program, os.stat(program)) for program in programs]
    fingerprint = "\0".join(
        f"{program} {each.st_size} {each.st_mtime_ns}" for program, each in statuses
    )
    return hashlib.sha256(fingerprint.encode()).hexdigest()[:12]


def _build(directory: Path, busybox: Path, programs: Sequence[Path]) -> None:
    """Build the root file system atomically, even if several containers request it at once."""
    staging = Path(tempfile.mkdtemp(prefix="restic-new-", dir=directory.parent))
    root = staging / "root"
    try:
        build_busybox(root, busybox)
        for program in programs:
            _copy(program, root / "usr/bin" / program.name)
            for library in _libraries(program):
                _copy(library, root / library.relative_to("/"))
        if _CA_CERTIFICATES.is_file():
            _copy(_CA_CERTIFICATES, root / _CA_CERTIFICATES.relative_to("/"))
        root.rename(directory)
    except OSError as error:
        if not directory.is_dir():
            why = error.strerror or error
            raise BackendError(f"cannot build the root file system for restic: {why}") from None
    finally:
        shutil.rmtree(staging, ignore_errors=True)


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    target.unlink(missing_ok=True)  # it may be a link to busybox
    shutil.copyfile(source, target)
    target.chmod(0o755)


def _libraries(program: Path) -> Iterator[Path]:
    """Yield the shared libraries that ldd lists for the program. A static binary has none."""
    ldd = host.find("ldd")
    if ldd is None:
        return
    for line in run_program([ldd, program], 60.0, env=TOOL_ENVIRONMENT).text.splitlines():
        if found := _LIBRARY.match(line):
            yield Path(found[1])

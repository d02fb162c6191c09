"""Unpacks root file systems from tar files, and unpacks a tar file again when it changes.

The functions in this module block.
"""

import hashlib
import shutil
from collections.abc import Mapping
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.oci import host
from diegod.oci.processes import TOOL_ENVIRONMENT
from diegod.world.programs import Silence, run_program

_MOUNTS = Path("/proc/self/mountinfo")


def unpack_all(preloaded: Mapping[str, Path], directory: Path) -> dict[str, Path]:
    """Return `preloaded` with each archive replaced by its unpacked copy in `directory`."""
    found = {
        name: _unpack(name, path, directory) if path.is_file() else path
        for name, path in preloaded.items()
    }
    remove_outdated(directory, keep=set(found.values()))
    return found


def _unpack(name: str, archive: Path, directory: Path) -> Path:
    status = archive.stat()
    version = f"{archive}\0{status.st_size}\0{status.st_mtime_ns}"
    target = directory / f"{name}-{hashlib.sha256(version.encode()).hexdigest()[:12]}"
    if not target.exists():
        staging = target.with_suffix(".new")
        shutil.rmtree(staging, ignore_errors=True)
        staging.mkdir(parents=True)
        _extract(name, archive, staging)
        staging.rename(target)
    return target


def _extract(name: str, archive: Path, into: Path) -> None:
    """Extract with GNU tar, which detects the compression and follows no link out of `into`."""
    tar = host.find("tar")
    if tar is None:
        raise BackendError("tar not found in PATH. On Debian: apt-get install tar")
    command = [tar, "--extract", "--numeric-owner", "--same-owner", "--preserve-permissions"]
    command += ["--directory", str(into), "--file", str(archive)]
    result = run_program(command, Silence(), env=TOOL_ENVIRONMENT)
    if result.status:
        reason = result.error_text.partition("\n")[0].removeprefix(f"{tar}: ") or "no message"
        raise BackendError(f"cannot unpack preloaded:{name} from {archive}: {reason}")
    if not any(into.iterdir()):
        raise BackendError(f"preloaded:{name}: the archive {archive} is empty")


def remove_outdated(directory: Path, keep: set[Path], names: str = "*") -> None:
    """Remove the subdirectories that match the glob `names`, unless in `keep` or mounted."""
    if not directory.is_dir():
        return
    mounted = _MOUNTS.read_text(errors="surrogateescape") if _MOUNTS.exists() else ""
    for each in directory.glob(names):
        if each not in keep and str(each) not in mounted:
            shutil.rmtree(each, ignore_errors=True)

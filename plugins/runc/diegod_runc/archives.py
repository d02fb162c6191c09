"""Unpacks root file systems from tar files, once and again whenever the file changes. Blocking."""

import hashlib
import shutil
from collections.abc import Mapping
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.world.programs import Silence, run_program

from diegod_runc import host
from diegod_runc.processes import TOOL_ENVIRONMENT

_MOUNTS = Path("/proc/self/mountinfo")


def unpacked(preloaded: Mapping[str, Path], folder: Path) -> dict[str, Path]:
    """The same root file systems, all of them as directories; what was unpacked is in `folder`."""
    found = {
        name: _unpacked(name, path, folder) if path.is_file() else path
        for name, path in preloaded.items()
    }
    remove_outdated(folder, keep=set(found.values()))
    return found


def _unpacked(name: str, archive: Path, folder: Path) -> Path:
    status = archive.stat()
    version = f"{archive}\0{status.st_size}\0{status.st_mtime_ns}"
    target = folder / f"{name}-{hashlib.sha256(version.encode()).hexdigest()[:12]}"
    if not target.exists():
        aside = target.with_suffix(".new")
        shutil.rmtree(aside, ignore_errors=True)
        aside.mkdir(parents=True)
        _extract(name, archive, aside)
        aside.rename(target)
    return target


def _extract(name: str, archive: Path, into: Path) -> None:
    """By GNU tar, which follows no link out of the folder, and finds out how the file is packed."""
    tar = host.find("tar")
    if tar is None:
        raise BackendError("tar not found in PATH. On Debian: apt-get install tar")
    command = [tar, "--extract", "--numeric-owner", "--same-owner", "--preserve-permissions"]
    command += ["--directory", str(into), "--file", str(archive)]
    done = run_program(command, Silence(), env=TOOL_ENVIRONMENT)
    if done.status:
        said = done.error_text.partition("\n")[0].removeprefix(f"{tar}: ") or "no message"
        raise BackendError(f"cannot unpack preloaded:{name} from {archive}: {said}")
    if not any(into.iterdir()):
        raise BackendError(f"preloaded:{name}: the archive {archive} is empty")


def remove_outdated(folder: Path, keep: set[Path], names: str = "*") -> None:
    """What was made of earlier files, unless a container still runs on it."""
    if not folder.is_dir():
        return
    mounted = _MOUNTS.read_text(errors="surrogateescape") if _MOUNTS.exists() else ""
    for each in folder.glob(names):
        if each not in keep and str(each) not in mounted:
            shutil.rmtree(each, ignore_errors=True)

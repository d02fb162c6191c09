"""Pauses containers for a limited time with the cgroup freezer.

A separate process freezes and thaws them. It thaws when its standard input closes or its time is
over, so a killed or stopped agent leaves nothing frozen. If both are killed, the next agent finds
the cgroups in a file.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

_ROOT = Path("/sys/fs/cgroup")
_V1, _V2 = "freezer.state", "cgroup.freeze"
#: The values that freeze and thaw, by control file.
_VALUES = {_V1: ("FROZEN", "THAWED"), _V2: ("1", "0")}
_DOCKER_GROUP = re.compile(r"(docker-)?[0-9a-f]{64}(\.scope)?")
_POLL_S = 0.005
_SCRIPT = """
trap '' HUP INT TERM
limit=$1 frozen=$2 thawed=$3
shift 3
for file; do echo "$frozen" >"$file"; done
timeout -s KILL "$limit" cat
for file; do echo "$thawed" >"$file"; done
"""


class PauseError(Exception):
    """The containers were not paused for the complete time. The message gives the reason."""


def control_file(handle: str, pid: int) -> Path:
    """Return the freezer of a container's own cgroup. Raises PauseError if it has none."""
    is_v2 = (_ROOT / "cgroup.controllers").exists()
    controller, name = ("", _V2) if is_v2 else ("freezer", _V1)
    with suppress(OSError):
        for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if controllers == controller and (group := _container_group(path, handle)):
                return _ROOT / controller / group / name
    raise PauseError(f"container {handle} cannot be paused: it has no cgroup with a freezer")


def _container_group(path: str, handle: str) -> str:
    """Return the container's own cgroup within a cgroup path.

    A container can have cgroups below its own. The agent itself can run in a container.
    """
    parts = path.strip("/").split("/")
    own = Path("/proc/self/cgroup").read_text()
    for count, part in enumerate(parts, 1):
        if (part == handle or _DOCKER_GROUP.fullmatch(part)) and part not in own:
            return "" if ".." in parts else "/".join(parts[:count])
    return ""


@asynccontextmanager
async def frozen(files: Sequence[Path], limit_s: float, record: Path) -> AsyncIterator[None]:
    """Freeze the cgroups during the block. Raises PauseError if it takes longer than `limit_s`."""
    if not files:
        yield
        return
    await asyncio.to_thread(record.write_text, "\n".join(map(str, files)))
    process = await asyncio.create_subprocess_exec(
        *("sh", "-c", _SCRIPT, "diegod-pause", f"{limit_s:.3f}", *_VALUES[files[0].name]),
        *files,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.DEVNULL,
        start_new_session=True,
    )
    assert process.stdin is not None
    try:
        while not all(map(is_frozen, files)):
            if process.returncode is not None:
                raise PauseError(f"its containers could not be paused within {limit_s:g} s")
            await asyncio.sleep(_POLL_S)
        yield
        if not all(map(is_frozen, files)):
            raise too_slow(limit_s)
    finally:
        process.stdin.close()
        await process.wait()
        thaw_recorded(record)


def too_slow(limit_s: float) -> PauseError:
    return PauseError(f"its changed files could not be copied within a pause of {limit_s:g} s")


def thaw_recorded(record: Path) -> None:
    with suppress(FileNotFoundError):
        for file in map(Path, record.read_text().splitlines()):
            if file.name in _VALUES:
                with suppress(OSError):  # the container is gone
                    file.write_text(_VALUES[file.name][1])
        record.unlink()


def is_frozen(file: Path) -> bool:
    """Whether the cgroup is frozen.

    A cgroup that was removed has no process that could write, so it is treated as frozen.
    """
    try:
        if file.name == _V1:
            return file.read_text() == "FROZEN\n"
        return "frozen 1" in file.with_name("cgroup.events").read_text()
    except OSError:
        return not file.parent.exists()

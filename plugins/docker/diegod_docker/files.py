"""Reads a container's files through the Docker Engine, even after the container has exited.

The engine resolves links as the container would, and never follows one out of the container.
"""

import asyncio
import base64
import io
import json
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import IO

from diegod.contracts.backend import BackendError

from diegod_docker.api_errors import DockerApiError
from diegod_docker.engine import DockerEngine

_PATH_STAT = "X-Docker-Container-Path-Stat"
#: File type bits of Go's `os.FileMode`, which the engine reports.
_LINK, _DIRECTORY = 1 << 27, 1 << 31
_TYPE_BITS = 0x8F280000  # every type except a regular file: directory, link, device, pipe, socket …
_LINKS_MAX = 8
_UNRESOLVABLE = ("not a directory", "too many l", "file name too long")
#: An upper limit for the tar headers that precede the first file's content.
_HEADERS_BYTES = 16 * 1024


async def read_beginning(
    engine: DockerEngine, container: str, path: str, bytes_max: int
) -> bytes | None:
    """Return the first bytes of a regular file, or None if there is no such file."""
    path = await _resolve_dot_dot(engine, container, path)
    for _ in range(_LINKS_MAX):
        seen = await _stat_path(engine, container, path)
        if seen is None or not seen[0] & _LINK:
            break
        path = seen[1]
    if seen is None or seen[0] & _TYPE_BITS:
        return None
    archive = bytearray()
    request = engine.request("GET", f"/containers/{container}/archive", {"path": path})
    async with request as response:
        while len(archive) < bytes_max + _HEADERS_BYTES:
            if not (chunk := await response.content.read(bytes_max + _HEADERS_BYTES)):
                break
            archive += chunk
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        first = files.next()
        content = files.extractfile(first) if first is not None else None
        return content.read(bytes_max) if content is not None else None


async def copy_directory(engine: DockerEngine, container: str, path: str, to: Path) -> None:
    """Unpack the directory's archive into `to`. The final dot follows a link to a directory."""
    seen = await _stat_path(engine, container, f"{path}/.")
    if seen is None or not seen[0] & (_DIRECTORY | _LINK):
        return
    with tempfile.TemporaryFile(dir=to.parent) as archive:
        request = engine.request("GET", f"/containers/{container}/archive", {"path": f"{path}/."})
        async with request as response:
            async for chunk in response.content.iter_any():
                await asyncio.to_thread(archive.write, chunk)
        await asyncio.to_thread(_unpack, archive, to)


def _unpack(archive: IO[bytes], to: Path) -> None:
    archive.seek(0)
    with tarfile.open(fileobj=archive) as files:
        # Python 3.11.2 has no filters, and the standard ones change owners and modes.
        members = [*_contained_members(files)]
        files.extraction_filter = lambda member, _: member
        files.extractall(to, members, numeric_owner=True)  # noqa: S202


def _contained_members(files: tarfile.TarFile) -> Iterator[tarfile.TarInfo]:
    """Yield the entries. Raise BackendError if one would reach outside the target directory.

    A symbolic link can have any target, because only a container resolves it. No entry is written
    through such a link, or replaces it.
    """
    root = PurePosixPath()
    seen: dict[PurePosixPath, tarfile.TarInfo] = {}
    for member in files:
        path = PurePosixPath(member.name)
        if path == root:
            is_inside = member.isdir()
        else:
            is_inside = path.parent == root or (path.parent in seen and seen[path.parent].isdir())
        if member.islnk():
            source = seen.get(PurePosixPath(member.linkname))
            is_inside = is_inside and source is not None and not source.isdir()
            if source is not None and source.issym():  # setting a hard link's owner would follow it
                member.type, member.linkname = source.type, source.linkname
        if not is_inside or path.name == ".." or path in seen:
            raise BackendError(
                f"Docker's archive has an entry that is repeated or leaves its directory: "
                f"{member.name!r}"
            )
        seen[path] = member
        yield member


async def _resolve_dot_dot(engine: DockerEngine, container: str, path: str) -> str:
    """Resolve `..` as a process would: the engine treats `/link/..` as `/`, ignoring the link."""
    resolved = PurePosixPath("/")
    for part in PurePosixPath("/", path).parts[1:]:
        if part == "..":
            seen = await _stat_path(engine, container, str(resolved))
            resolved = PurePosixPath(seen[1] if seen and seen[0] & _LINK else resolved).parent
        else:
            resolved /= part
    return str(resolved)


async def _stat_path(engine: DockerEngine, container: str, path: str) -> tuple[int, str] | None:
    """Return a path's mode and link target, or None if it does not exist."""
    try:
        request = engine.request("HEAD", f"/containers/{container}/archive", {"path": path})
        async with request as response:
            stat = json.loads(base64.b64decode(response.headers[_PATH_STAT]))
    except DockerApiError as rejection:
        if rejection.status >= 500:
            await _raise_unless_unresolvable(engine, container, path)
        return None
    return stat["mode"], stat["linkTarget"]


async def _raise_unless_unresolvable(engine: DockerEngine, container: str, path: str) -> None:
    """Raise BackendError for a failed HEAD request, unless `path` just cannot be resolved.

    A HEAD response has no error text, so this function repeats the request with GET.
    """
    try:
        async with engine.request("GET", f"/containers/{container}/archive", {"path": path}):
            pass
    except DockerApiError as rejection:
        if not any(why in str(rejection) for why in _UNRESOLVABLE):
            raise BackendError(f"cannot read {path}: {rejection}") from None

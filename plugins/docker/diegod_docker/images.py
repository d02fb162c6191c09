"""Imports the cell's root file systems into the Docker Engine as images, once each.

The cell itself pulls and unpacks each image, using the cluster's credentials, registry settings and
imported images. So dockerd pulls nothing, and runs the same content as other cells. Each image is
labelled with its source directory, and is removed when that directory is gone.
"""

import asyncio
import hashlib
import json
import os
import re
import shutil
import tempfile
from collections import defaultdict
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError, RootfsNotFound
from diegod.world.async_programs import running_program
from diegod.world.programs import Silence

from diegod_docker.added_files import added_paths
from diegod_docker.api_errors import DockerApiError
from diegod_docker.engine import DockerEngine
from diegod_docker.names import HANDLE, IMAGE_OF, SOURCE, DockerNames

_CHUNK_BYTES = 1024 * 1024
_LENGTH = 24
_DIGEST = re.compile(r"[0-9a-f]{64}")
#: How long a directory's fingerprint is cached, because many containers may start at once.
_FINGERPRINT_TTL_S = 10.0


class DockerImages:
    def __init__(
        self, engine: DockerEngine, names: DockerNames, preloaded: Mapping[str, Path]
    ) -> None:
        self._engine = engine
        self._names = names
        self._preloaded = preloaded
        #: One lock per directory, so that a large import does not block the others.
        self._import_locks: defaultdict[Path, asyncio.Lock] = defaultdict(asyncio.Lock)
        #: Maps a directory to its image and the time of the last check.
        self._known: dict[Path, tuple[str, float]] = {}

    def resolve_rootfs(self, rootfs: str) -> Path:
        """Return the directory for `preloaded:NAME` or `dir:/PATH`."""
        kind, _, name = rootfs.partition(":")
        if kind == "preloaded" and name not in self._preloaded:
            known = ", ".join(sorted(self._preloaded)) or "none"
            raise RootfsNotFound(f"rootfs {rootfs} not found on this cell (available: {known})")
        if kind not in ("preloaded", "dir"):
            raise RootfsNotFound(
                f"unsupported rootfs {rootfs!r}: this cell supports preloaded:NAME and dir:/PATH"
            )
        directory = self._preloaded[name] if kind == "preloaded" else Path(name)
        if not directory.is_absolute() or not directory.is_dir():
            raise RootfsNotFound(f"rootfs {rootfs}: {directory} is not a directory on this cell")
        return directory

    async def provide(self, rootfs: str, base: Path | None = None) -> str:
        """Import a root file system if necessary, and return its image name.

        `base` is the spec's `rootfs_base`.
        """
        directory = self.resolve_rootfs(rootfs)
        async with self._import_locks[directory]:
            now = asyncio.get_running_loop().time()
            image, found_at = self._known.get(directory, ("", 0.0))
            if not image or now - found_at > _FINGERPRINT_TTL_S:
                image = f"{self._names.images}:{await asyncio.to_thread(fingerprint, directory)}"
                if await self._engine.find(f"/images/{image}/json") is None:
                    if base is None or not await self._extend(base, directory, image):
                        await self._import(directory, image)
                    await self._remove_outdated(image)
                self._known[directory] = image, now
            return image

    async def sweep(self) -> None:
        self._known.clear()
        # The engine does not delete an image before those that extend it.
        for image in sorted(await self._list(), key=lambda each: not each.get("ParentId")):
            await self._engine.delete(f"/images/{image['Id']}", {"force": "1"})

    async def _extend(self, base: Path, directory: Path, image: str) -> bool:
        """Create the image as one layer on the base's image. Return False if that is impossible."""
        paths = await asyncio.to_thread(added_paths, directory, base) if base.is_dir() else None
        if paths is None:
            return False
        # This container never starts. If the agent dies, the next one removes it by its labels.
        handle = f"layer-{image.partition(':')[2]}"
        name, labels = self._names.container(handle), {**self._names.labels, HANDLE: handle}
        body = {"Image": await self.provide(f"dir:{base}"), "Cmd": ["true"], "Labels": labels}
        commit = {
            "container": name,
            **self._name_params(directory, image, without_labels=[*labels]),
        }
        try:
            await self._engine.post("/containers/create", {"name": name}, body)
            await self._send(
                "PUT", f"/containers/{name}/archive", {"path": "/"}, _archive(directory, paths)
            )
            await self._send("POST", "/commit", commit, {})
        except DockerApiError:
            return False
        finally:
            await self._engine.delete(f"/containers/{name}", {"force": "1"})
        return True

    async def _send(self, method: str, path: str, params: Mapping[str, str], body: object) -> bytes:
        async with self._engine.request(method, path, params, body, timeout_s=None) as response:
            return await response.read()

    def _name_params(
        self, directory: Path, image: str, without_labels: Sequence[str] = ()
    ) -> dict[str, str]:
        """Return the parameters that set a new image's name and labels."""
        repository, _, tag = image.partition(":")
        labels = {IMAGE_OF: self._names.short, SOURCE: str(directory)}
        labels |= dict.fromkeys(without_labels, "")
        changes = "\n".join(f"LABEL {_quoted(name)}={_quoted(labels[name])}" for name in labels)
        return {"repo": repository, "tag": tag, "changes": changes}

    async def _import(self, directory: Path, image: str) -> None:
        params = {"fromSrc": "-", **self._name_params(directory, image)}
        response = await self._send("POST", "/images/create", params, _archive(directory))
        if b'"errorDetail"' in response or await self._engine.find(f"/images/{image}/json") is None:
            raise BackendError(
                f"cannot import {directory} into Docker: {response[-300:].decode()!r}"
            )

    async def _remove_outdated(self, newest: str) -> None:
        """Remove the images whose source directory is gone or has changed.

        The engine rejects the removal of an image that a container uses, so such an image remains.
        """
        by_name = {image["RepoTags"][0]: image for image in await self._list() if image["RepoTags"]}
        source = by_name[newest]["Labels"][SOURCE] if newest in by_name else ""
        for name, image in by_name.items():
            directory = image["Labels"].get(SOURCE, "")
            if name != newest and (directory == source or not os.path.isdir(directory)):
                with suppress(DockerApiError):
                    await self._engine.delete(f"/images/{name}")

    async def _list(self) -> list[dict[str, Any]]:
        wanted = json.dumps({"label": [f"{IMAGE_OF}={self._names.short}"]})
        found: list[dict[str, Any]] = await self._engine.get("/images/json", {"filters": wanted})
        return found


def _is_cached_image(directory: Path) -> bool:
    return any(_DIGEST.fullmatch(part) for part in directory.parts)


def fingerprint(directory: Path) -> str:
    """Return a hash of a directory's path and file metadata, to detect changes.

    This call blocks.
    """
    digest = hashlib.sha256(os.fsencode(directory))
    if _is_cached_image(directory):
        # the path of a cached image contains its content digest
        return digest.hexdigest()[:_LENGTH]
    for at, directories, files in os.walk(directory):
        directories.sort()
        for name in sorted([*directories, *files]):
            seen = os.lstat(os.path.join(at, name))
            facts = (name, seen.st_mode, seen.st_uid, seen.st_gid, seen.st_size, seen.st_mtime_ns)
            digest.update(repr(facts).encode())
    return digest.hexdigest()[:_LENGTH]


async def _archive(directory: Path, only: Sequence[str] | None = None) -> AsyncIterator[bytes]:
    """Yield a tar archive that preserves owners, links and file capabilities.

    Raise BackendError if the archive is incomplete.
    """
    tar = shutil.which("tar")
    if tar is None:
        raise BackendError(
            "tar not found in PATH: it is required to import root file systems into Docker"
        )
    options = ("--numeric-owner", "--xattrs", "--xattrs-include=*", "--sort=name")
    selection = ["."] if only is None else ["--no-recursion", "--null", "--files-from=-"]
    command = [tar, "--create", *options, "--directory", str(directory), *selection]
    with tempfile.TemporaryFile() as names, tempfile.TemporaryFile() as errors:
        names.writelines(os.fsencode(path) + b"\x00" for path in only or ())
        names.seek(0)
        streams: dict[str, Any] = {
            "stdin": names,
            "stdout": asyncio.subprocess.PIPE,
            "stderr": errors,
        }
        async with running_program(command, Silence(), **streams) as program:
            assert program.process.stdout is not None
            while chunk := await program.process.stdout.read(_CHUNK_BYTES):
                yield chunk
            status = await program.process.wait()
        # Status 1 means that a file changed. In an image, only its link count can, by a clone.
        if status not in ((0, 1) if _is_cached_image(directory) else (0,)):
            errors.seek(0)
            why = errors.read().decode(errors="replace").strip().rpartition("\n")[2]
            raise BackendError(f"cannot archive {directory} for Docker: {why}")


def _quoted(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("$", "\\$")
    return f'"{escaped}"'

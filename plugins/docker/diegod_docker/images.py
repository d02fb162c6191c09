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
from diegod_docker.engine import DockerEngine
from diegod_docker.names import HANDLE, IMAGE_OF, SOURCE, DockerNames
from diegod_docker.refusals import Refusal

_PIECE_BYTES = 1024 * 1024
_LENGTH = 24
_DIGEST = re.compile(r"[0-9a-f]{64}")
#: For so long a folder is believed to be as it was: many containers may begin at once.
_BELIEVED_S = 10.0


class DockerImages:
    def __init__(
        self, engine: DockerEngine, names: DockerNames, preloaded: Mapping[str, Path]
    ) -> None:
        self._engine = engine
        self._names = names
        self._preloaded = preloaded
        #: One a folder: what is large holds up nobody else.
        self._giving: defaultdict[Path, asyncio.Lock] = defaultdict(asyncio.Lock)
        #: Folder -> its image, and when that was found.
        self._known: dict[Path, tuple[str, float]] = {}

    def folder_of(self, rootfs: str) -> Path:
        """The directory that `preloaded:NAME` or `dir:/PATH` means."""
        kind, _, name = rootfs.partition(":")
        if kind == "preloaded" and name not in self._preloaded:
            known = ", ".join(sorted(self._preloaded)) or "none"
            raise RootfsNotFound(f"rootfs {rootfs} not found on this cell (available: {known})")
        if kind not in ("preloaded", "dir"):
            raise RootfsNotFound(
                f"unsupported rootfs {rootfs!r}: this cell supports preloaded:NAME and dir:/PATH"
            )
        folder = self._preloaded[name] if kind == "preloaded" else Path(name)
        if not folder.is_absolute() or not folder.is_dir():
            raise RootfsNotFound(f"rootfs {rootfs}: {folder} is not a directory on this cell")
        return folder

    async def provide(self, rootfs: str, base: Path | None = None) -> str:
        """The name of its image, which the engine has from now on. `base`: `rootfs_base`."""
        folder = self.folder_of(rootfs)
        async with self._giving[folder]:
            now = asyncio.get_running_loop().time()
            image, found_at = self._known.get(folder, ("", 0.0))
            if not image or now - found_at > _BELIEVED_S:
                image = f"{self._names.images}:{await asyncio.to_thread(fingerprint, folder)}"
                if await self._engine.find(f"/images/{image}/json") is None:
                    if base is None or not await self._extend(base, folder, image):
                        await self._give(folder, image)
                    await self._remove_outdated(image)
                self._known[folder] = image, now
            return image

    async def sweep(self) -> None:
        self._known.clear()
        # The engine does not delete an image before those that extend it.
        for image in sorted(await self._list(), key=lambda each: not each.get("ParentId")):
            await self._engine.delete(f"/images/{image['Id']}", {"force": "1"})

    async def _extend(self, base: Path, folder: Path, image: str) -> bool:
        """Creates the image as one layer on the base's image. False: that is not possible."""
        paths = await asyncio.to_thread(added_paths, folder, base) if base.is_dir() else None
        if paths is None:
            return False
        # This container never starts. If the agent dies, the next one removes it by its labels.
        handle = f"layer-{image.partition(':')[2]}"
        name, labels = self._names.container(handle), {**self._names.labels, HANDLE: handle}
        body = {"Image": await self.provide(f"dir:{base}"), "Cmd": ["true"], "Labels": labels}
        commit = {"container": name, **self._naming(folder, image, without_labels=[*labels])}
        try:
            await self._engine.post("/containers/create", {"name": name}, body)
            await self._send(
                "PUT", f"/containers/{name}/archive", {"path": "/"}, _archive(folder, paths)
            )
            await self._send("POST", "/commit", commit, {})
        except Refusal:
            return False
        finally:
            await self._engine.delete(f"/containers/{name}", {"force": "1"})
        return True

    async def _send(self, method: str, path: str, params: Mapping[str, str], body: object) -> bytes:
        async with self._engine.answer(method, path, params, body, answer_s=None) as response:
            return await response.read()

    def _naming(
        self, folder: Path, image: str, without_labels: Sequence[str] = ()
    ) -> dict[str, str]:
        """The parameters that give a new image its name and its labels."""
        repository, _, tag = image.partition(":")
        labels = {IMAGE_OF: self._names.short, SOURCE: str(folder)}
        labels |= dict.fromkeys(without_labels, "")
        changes = "\n".join(f"LABEL {_quoted(name)}={_quoted(labels[name])}" for name in labels)
        return {"repo": repository, "tag": tag, "changes": changes}

    async def _give(self, folder: Path, image: str) -> None:
        params = {"fromSrc": "-", **self._naming(folder, image)}
        said = await self._send("POST", "/images/create", params, _archive(folder))
        if b'"errorDetail"' in said or await self._engine.find(f"/images/{image}/json") is None:
            raise BackendError(f"cannot import {folder} into Docker: {said[-300:].decode()!r}")

    async def _remove_outdated(self, newest: str) -> None:
        """Those whose folder is gone, or has changed; what a container uses, the engine keeps."""
        made_of = {image["RepoTags"][0]: image for image in await self._list() if image["RepoTags"]}
        source = made_of[newest]["Labels"][SOURCE] if newest in made_of else ""
        for name, image in made_of.items():
            folder = image["Labels"].get(SOURCE, "")
            if name != newest and (folder == source or not os.path.isdir(folder)):
                with suppress(Refusal):
                    await self._engine.delete(f"/images/{name}")

    async def _list(self) -> list[dict[str, Any]]:
        wanted = json.dumps({"label": [f"{IMAGE_OF}={self._names.short}"]})
        found: list[dict[str, Any]] = await self._engine.get("/images/json", {"filters": wanted})
        return found


def _is_cached_image(folder: Path) -> bool:
    return any(_DIGEST.fullmatch(part) for part in folder.parts)


def fingerprint(folder: Path) -> str:
    """Another one whenever anything in a folder has changed, as far as the disk tells. Blocking."""
    told = hashlib.sha256(os.fsencode(folder))
    if _is_cached_image(folder):
        return told.hexdigest()[:_LENGTH]  # an image of the cell, named by what it has
    for at, folders, files in os.walk(folder):
        folders.sort()
        for name in sorted([*folders, *files]):
            seen = os.lstat(os.path.join(at, name))
            facts = (name, seen.st_mode, seen.st_uid, seen.st_gid, seen.st_size, seen.st_mtime_ns)
            told.update(repr(facts).encode())
    return told.hexdigest()[:_LENGTH]


async def _archive(folder: Path, only: Sequence[str] | None = None) -> AsyncIterator[bytes]:
    """With owners, links and capabilities of files. Raises BackendError when it is not whole."""
    tar = shutil.which("tar")
    if tar is None:
        raise BackendError(
            "tar not found in PATH: it is required to import root file systems into Docker"
        )
    options = ("--numeric-owner", "--xattrs", "--xattrs-include=*", "--sort=name")
    selection = ["."] if only is None else ["--no-recursion", "--null", "--files-from=-"]
    command = [tar, "--create", *options, "--directory", str(folder), *selection]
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
            while piece := await program.process.stdout.read(_PIECE_BYTES):
                yield piece
            status = await program.process.wait()
        # Status 1 means that a file changed. In an image, only its link count can, by a clone.
        if status not in ((0, 1) if _is_cached_image(folder) else (0,)):
            errors.seek(0)
            why = errors.read().decode(errors="replace").strip().rpartition("\n")[2]
            raise BackendError(f"cannot archive {folder} for Docker: {why}")


def _quoted(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("$", "\\$")
    return f'"{escaped}"'

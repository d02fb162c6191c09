"""Builds an app's Dockerfile on this machine, without blocking the event loop."""

import asyncio
import mmap
import os
import shutil
import stat
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TypeVar

from diegod.builders.dockerfile.recipe import Recipe
from diegod.builders.dockerfile.secret_ids import secrets_by_id
from diegod.client import image_archives
from diegod.client.file_layers import LayerEntry, entry_content
from diegod.client.sources import SourceTree
from diegod.deploy.caller import Caller
from diegod.deploy.images.build_process import run_builder
from diegod.deploy.images.builders import BuildExtras, BuiltImage, build_command, platform_flags
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.v1.app_pb2 import BuildConfig
from diegod.v1.record_pb2 import Cell

T = TypeVar("T")

#: Ordinary files also contain shorter texts.
_SEARCHED_BYTES_MIN = 8


def local_secrets(build: BuildConfig, other_fix: str) -> dict[str, bytes]:
    """Read each build secret from the variable that is named like its ID, as Docker does."""
    ids = secrets_by_id(build)
    if missing := [each for each in ids if each not in os.environ]:
        raise DeployError(
            Reason.INVALID_REQUEST,
            "a build on this machine cannot read the cluster's secrets. Set "
            f"{', '.join(missing)} in the environment, or {other_fix}",
        )
    return {each: os.fsencode(os.environ[each]) for each in ids}


async def build_archive(
    caller: Caller,
    builder: str,
    source: SourceTree,
    scratch: Path,
    *,
    recipe: Recipe,
    arguments: Mapping[str, str],
    secrets: Mapping[str, bytes],
    cells: Iterable[Cell],
    clear_cache: bool,
) -> Path:
    """Build from a copy of the selected files, and return the image's archive in `scratch`."""
    context, archive, id_file = scratch / "context", scratch / "image.tar", scratch / "id"
    await _in_thread(partial(_copy_entries, source.entries, context))
    file, ignored = scratch / "Dockerfile", context / f"{recipe.path}.dockerignore"
    file.write_bytes(recipe.text.encode())
    if ignored.is_file():
        shutil.copyfile(ignored, f"{file}.dockerignore")
    flags = [("force-rm", "true"), *([("no-cache", "true")] if clear_cache else [])]
    flags += platform_flags(cells)
    pairs = [f"{name}={value}" for name, value in sorted(arguments.items())]
    extras = BuildExtras(flags=flags, secrets=list(secrets.items()))
    command = build_command(builder, id_file, context, file, pairs, extras=extras)
    await run_builder(caller, command, secrets.values())
    await run_builder(
        caller, BuiltImage(builder, id_file.read_text().strip()).save_command(archive)
    )
    await _in_thread(partial(_reject_stored_secrets, archive, secrets))
    return archive


async def import_built_image(caller: Caller, archive: Path, app: str, domain: str) -> str:
    """Upload the image for the domain, and return its rootfs with the digest."""
    with ExitStack() as files:
        opened = image_archives.opened(files.enter_context(archive.open("rb")))
        try:
            images = await _in_thread(lambda: files.enter_context(opened))
        except image_archives.ArchiveError as error:
            raise DeployError(Reason.FAILED, f"cannot read the built image: {error}") from None
        progress = files.enter_context(caller.uploading(app))
        async with caller.client() as client:
            return await client.imported_images.add_built(
                images[0], domain, app, "diegod push", progress
            )


async def _in_thread(function: Callable[[], T]) -> T:
    """Run a function in a thread.

    After a cancellation, wait for it to finish, because the caller then deletes its files.
    """
    running = asyncio.ensure_future(asyncio.to_thread(function))
    try:
        return await asyncio.shield(running)
    finally:
        await asyncio.wait([running])


def _copy_entries(entries: Iterable[LayerEntry], context: Path) -> None:
    for entry in entries:
        path = context / entry.name
        if stat.S_ISLNK(entry.mode):
            path.symlink_to(entry.source)
            continue
        if stat.S_ISDIR(entry.mode):
            path.mkdir()
        else:
            with path.open("xb") as file:
                file.writelines(entry_content(entry))
        path.chmod(stat.S_IMODE(entry.mode))


def _reject_stored_secrets(archive: Path, secrets: Mapping[str, bytes]) -> None:
    with archive.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
        for secret_id, value in secrets.items():
            if len(value.strip()) >= _SEARCHED_BYTES_MIN and data.find(value.strip()) >= 0:
                raise DeployError(
                    Reason.FAILED,
                    f"the image was not uploaded, because it contains the build secret {secret_id}."
                    " Change the Dockerfile so that no step stores the secret in a file",
                )

"""Finds and removes the unnamed images and the file layers that nothing refers to."""

import asyncio
import re
from collections.abc import Callable, Collection, Iterable

import structlog

from diegod.internal.v1.command_pb2 import Command, RemoveImage, StoredDeletedData
from diegod.models.errors import DomainError
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.core.apps.records import tasks_of
from diegod.raftbbs.core.resources.imported_images import is_recent
from diegod.raftbbs.store.state import StateView
from diegod.v1.app_pb2 import Release
from diegod.v1.database_pb2 import Database
from diegod.v1.imported_image_pb2 import ImportedImage
from diegod.v1.record_pb2 import App, Task

_COLLECT_EVERY_S = 600.0
_DIGEST = re.compile(rb"sha256:[0-9a-f]{64}")

_log = structlog.get_logger("bbs")


async def unused_digests(state: StateView, now: float) -> Collection[str]:
    """Return the digests that are in no definition, task, app, release or database."""
    old = (each for each in state.imported_images() if not is_recent(each, now))
    return [each.digest for each in await _unreferenced(state, old)]


async def prunable_images(
    state: StateView, now: float, domains: Collection[str]
) -> list[ImportedImage]:
    """Return the unused images of these domains (empty: of all), without the delays for apps.

    A push stores its source and its image while it holds the app's lock, so only what is newer than
    a lock can still await its definition. The completed tasks of an app retain nothing.
    """
    apps = list(state.scan(App))
    locks = [(app.domain, app.lock.since.ToNanoseconds()) for app in apps if app.HasField("lock")]

    def is_candidate(image: ImportedImage) -> bool:
        domain, since_ns = image.built_domain or image.layer_domain, image.since.ToNanoseconds()
        if domains and domain not in domains:
            return False
        if not is_recent(image, now):
            return True
        is_awaited = any(domain == locked and since_ns >= at_ns for locked, at_ns in locks)
        return bool(image.app) and not is_awaited

    completed = {
        state.tables.tasks.number(state.transaction, task.task_guid)
        async for task in unhurried(task for app in apps for task in tasks_of(state, app))
        if task.state == Task.COMPLETED
    }
    return await _unreferenced(state, filter(is_candidate, state.imported_images()), completed)


async def _unreferenced(
    state: StateView, images: Iterable[ImportedImage], ignored_tasks: Collection[bytes | None] = ()
) -> list[ImportedImage]:
    unnamed = {each.digest.encode(): each for each in images if not each.names}
    left, tables = set(unnamed), state.tables
    of_tasks = (tables.task_definitions, tables.tasks.rows)
    for table in (
        *(tables.of(Release).rows, tables.of(App).rows),
        *(tables.of(Database).rows, tables.of(StoredDeletedData).rows),
        *(tables.lrp_definitions, tables.schedule_definitions, tables.schedule_task_definitions),
        *of_tasks,
    ):
        if left:
            async for key, stored in unhurried(state.transaction.scan(table)):
                if key not in ignored_tasks or table not in of_tasks:
                    left.difference_update(_DIGEST.findall(stored))
    return [unnamed[digest] for digest in sorted(left)]


async def keep_collecting_images(handle: MemberHandle, wall: Callable[[], float]) -> None:
    while True:
        await asyncio.sleep(_COLLECT_EVERY_S)
        try:
            await collect_images(handle, wall())
        except DomainError as error:
            _log.info("images.collection_failed", why=error.message)


async def collect_images(handle: MemberHandle, now: float) -> None:
    """Remove unused images, on the leader."""
    member = handle.member
    if not member.leadership.leads:
        return
    await handle.read(stale=False)
    async with handle.snapshot() as state:
        unused = await unused_digests(state, now)
    by, cause = f"bbs/{member.identity.member_id}", "nothing refers to the image"
    for digest in unused:
        await member.submit([Command(by=by, cause=cause, remove_image=RemoveImage(digest=digest))])

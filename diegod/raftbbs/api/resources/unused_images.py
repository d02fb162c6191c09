"""Finds and removes the unnamed images and the file layers that nothing refers to."""

import asyncio
import re
from collections.abc import Callable, Collection

import structlog

from diegod.internal.v1.command_pb2 import Command, RemoveImage
from diegod.models.errors import DomainError
from diegod.raftbbs.api.member_handle import MemberHandle, unhurried
from diegod.raftbbs.core.formats import FORMAT_4
from diegod.raftbbs.core.resources.imported_images import is_recent
from diegod.raftbbs.store.state import StateView
from diegod.v1.app_pb2 import Release
from diegod.v1.record_pb2 import App

_COLLECT_EVERY_S = 600.0
_DIGEST = re.compile(rb"sha256:[0-9a-f]{64}")

_log = structlog.get_logger("bbs")


async def unused_digests(state: StateView, now: float) -> Collection[str]:
    """Return the digests that are in no definition, task, app or release."""
    left = {
        image.digest.encode()
        for image in state.imported_images()
        if not image.names and not is_recent(image, now)
    }
    tables = state.tables
    for table in (
        *(tables.of(Release).rows, tables.of(App).rows),
        *(tables.lrp_definitions, tables.schedule_definitions, tables.schedule_task_definitions),
        *(tables.task_definitions, tables.tasks.rows),
    ):
        if left:
            async for _, stored in unhurried(state.transaction.scan(table)):
                left.difference_update(_DIGEST.findall(stored))
    return sorted(digest.decode() for digest in left)


async def keep_collecting_images(handle: MemberHandle, wall: Callable[[], float]) -> None:
    while True:
        await asyncio.sleep(_COLLECT_EVERY_S)
        try:
            await collect_images(handle, wall())
        except DomainError as error:
            _log.info("images.collection_failed", why=error.message)


async def collect_images(handle: MemberHandle, now: float) -> None:
    """Runs on the leader. Before cluster format 4, members accept a removal only from a user."""
    member = handle.member
    if not member.leadership.leads or member.leadership.cluster_format < FORMAT_4:
        return
    await handle.read(stale=False)
    async with handle.snapshot() as state:
        unused = await unused_digests(state, now)
    by, cause = f"bbs/{member.identity.member_id}", "nothing refers to the image"
    for digest in unused:
        await member.submit([Command(by=by, cause=cause, remove_image=RemoveImage(digest=digest))])

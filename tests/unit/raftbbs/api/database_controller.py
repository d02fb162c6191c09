"""The real controller of databases on a member. The test acts as the brain and as the cell."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from diegod.internal.v1 import command_pb2 as c
from diegod.models.definitions.built_images import built_rootfs
from diegod.node.member_parts.database_engines import INSTALLED_ENGINES
from diegod.raftbbs.api.git.guard import DeploymentGuard
from diegod.raftbbs.controllers.databases.controller import DatabaseController
from diegod.raftbbs.controllers.databases.performer import Surroundings
from diegod.raftbbs.controllers.databases.service import DatabaseOperations
from diegod.raftbbs.core.databases.operations import operation_key
from diegod.raftbbs.core.resources.scoped_names import lrp_in
from diegod.raftbbs.store.state import StateView
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.v1.record_pb2 import DesiredLrp, Task
from diegod.world import RandomIds
from tests.unit.raftbbs.api.git.connected import Connected
from tests.unit.raftbbs.api.teams import ADMIN
from tests.unit.raftbbs.bbs import BRAIN, C1

T = TypeVar("T")


class Databases:
    def __init__(self, shop: Connected) -> None:
        self._shop, self._bbs = shop, shop.bbs

    async def until(self, read: Callable[[StateView], T | None]) -> T:
        async with asyncio.timeout(10):
            while True:
                with self._bbs.handle.state() as state:
                    if found := read(state):
                        return found
                await asyncio.sleep(0.01)

    async def build(self, domain: str, name: str) -> Task:
        """Return the pending task that builds the database's image."""
        return await self.until(lambda x: x.task(_last(x, domain, name).task_guid))

    async def finish_build(self, domain: str, name: str, failure: str = "") -> None:
        task, digest = await self.build(domain, name), f"sha256:{RandomIds().new_id() * 2}"
        guid, revision = task.task_guid, task.provenance.revision
        place = c.PlaceTask(task_guid=guid, row_revision=revision, cell_id="c1", cell_incarnation=1)
        attempt = (await self._bbs.done(BRAIN, place_task=place)).task.attempt
        await self._bbs.done(C1, start_task=c.StartTask(task_guid=guid, attempt=attempt))
        end = c.CompleteTask(task_guid=guid, attempt=attempt, result="17.6 packages")
        if failure:
            end.failed, end.failure_reason = True, failure
        else:
            end.built_image = built_rootfs(domain, "", "amd64", digest)
        await self._bbs.done(C1, complete_task=end)

    async def server(self, domain: str, name: str) -> DesiredLrp:
        return await self.until(lambda state: lrp_in(state, domain, name))

    async def ended(self, domain: str, name: str) -> DatabaseOperation:
        def read(state: StateView) -> DatabaseOperation | None:
            operation = _last(state, domain, name).operation
            return operation if operation.HasField("ended_at") else None

        return await self.until(read)


def _last(state: StateView, domain: str, name: str) -> c.StoredDatabaseOperation:
    return [*state.scan(c.StoredDatabaseOperation, operation_key(domain, name))][-1]


@asynccontextmanager
async def controlled_databases(shop: Connected) -> AsyncIterator[Databases]:
    """Add the methods that start operations to the member, and carry those out."""
    pinned = f"debian@sha256:{'0' * 64}"
    await shop.call(ADMIN, "SettingService/Set", key="base-image.debian", values=[pinned])
    api = {**shop.api}
    around = Surroundings(shop.bbs.handle, api, INSTALLED_ENGINES, None, shop.clock, RandomIds())
    controller = DatabaseController(around)
    shop.api |= DatabaseOperations(controller).handlers()
    shop.handlers = shop.permissions.guarded(DeploymentGuard(shop.connections).guarded(shop.api))
    running = asyncio.create_task(controller.keep_running())
    try:
        yield Databases(shop)
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


def requests_about(domain: str, name: str) -> dict[str, dict[str, object]]:
    """Return the fields of a request for each method of DatabaseService that names a database."""
    named = {"domain": domain, "name": name}
    return {
        **dict.fromkeys(("Get", "Await", "Rotate", "Recover", "Remove", "Update"), named),
        "Undelete": named,
        **{each: {"definition": named} for each in ("Create", "Change")},
        "Restore": {"definition": named | {"name": f"{name}-copy"}, "source": name},
        "Lease": named | {"kind": DatabaseOperation.IMPORT},
    }

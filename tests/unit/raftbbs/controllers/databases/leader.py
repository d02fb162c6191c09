"""A real leader with its database controller. Its cell is registered, but runs nothing.

A build therefore stays pending, and only a stopped server can finish an update.
"""

import asyncio
from contextlib import asynccontextmanager

from diegod.engines.postgres import POSTGRES
from diegod.node.member_parts.database_engines import INSTALLED_ENGINES
from diegod.raftbbs.controllers.databases.controller import DatabaseController
from diegod.raftbbs.controllers.databases.performer import Surroundings
from diegod.raftbbs.controllers.databases.service import DatabaseOperations
from diegod.raftbbs.services import handlers
from diegod.v1.database_pb2 import DatabaseOperation
from diegod.world import RandomIds, SystemClock
from tests.unit.raftbbs.api.teams import ADMIN, two_teams
from tests.unit.raftbbs.bbs import C1
from tests.unit.raftbbs.core.databases.stored_shop import VOLUME, rootfs, server

SHOP_DB = {"domain": "default", "name": "shop"}
_CAPACITY = {"memory_mb": 8000, "disk_mb": 50_000, "containers": 50}


class Leader:
    def __init__(self, teams):
        self.teams, self.call, clock = teams, teams.call, SystemClock()
        teams.bbs.member.alarm_sources.clear()  # those of the handlers that these replace
        api = handlers(teams.bbs.member, None, lambda _: True, 10.0, clock.wall)
        around = Surroundings(teams.bbs.handle, api, INSTALLED_ENGINES, None, clock, RandomIds())
        self.controller = DatabaseController(around)
        own = DatabaseOperations(self.controller).handlers()
        teams.handlers = teams.permissions.guarded({**api, **own})

    async def request(self, verb, user=ADMIN, **fields):
        """Send a request about the database `shop`, and return its operation."""
        if verb in ("Create", "Change", "Restore"):
            fields["definition"] = SHOP_DB | fields.get("definition", {})
        else:
            fields = SHOP_DB | fields
        return (await self.call(user, f"DatabaseService/{verb}", **fields)).operation

    async def until(self, operation, is_reached, name="shop"):
        async with asyncio.timeout(10):
            while not is_reached(operation):
                known = {"operation_id": operation.id, "known_revision": operation.revision}
                operation = await self.request("Await", name=name, **known)
        return operation

    async def ended(self, operation, name="shop"):
        return await self.until(operation, lambda x: x.state != DatabaseOperation.RUNNING, name)

    async def record(self, name="shop"):
        return (await self.call(ADMIN, "DatabaseService/Get", name=name)).database

    async def add_stopped_shop(self, tools=6, engine=POSTGRES):
        """Write the parts of a database, as a client of 0.6 does."""
        image = {"digest": rootfs(1).rpartition("@")[2], "built_domain": "default"}
        await self.teams.bbs.done(ADMIN, keep_image={"image": image})
        values = {engine.data_format: b"1", "role.diegod": b"old"}
        await self.call(ADMIN, "SecretService/Set", name="db_shop", values=values)
        await self.call(ADMIN, "VolumeService/Create", name=VOLUME, size_mb=2048)
        await self.teams.lrp(ADMIN, server(tools=tools, engine=engine, memory_mb=256))
        use = {"name": VOLUME, "work_domain": "default", "folder_id": "f"}
        await self.teams.bbs.done(C1, use_volume=use)
        await self.call(ADMIN, "LrpService/Control", process_guid="shop", verb="STOP")


@asynccontextmanager
async def leading(directory):
    async with two_teams(directory) as teams:
        await teams.bbs.with_brain()
        await teams.register(rootfs_providers=["docker"], arch="amd64", capacity=_CAPACITY)
        base = {"key": "base-image.debian", "values": [f"debian@sha256:{'0' * 64}"]}
        await teams.call(ADMIN, "SettingService/Set", **base)
        leader = Leader(teams)
        running = asyncio.create_task(leader.controller.keep_running())
        try:
            yield leader
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)

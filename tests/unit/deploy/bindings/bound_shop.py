"""An app, a service, a schedule and a task's name, which are bound to a database.

The commands, the BBS and its controller are real. `Operator` takes the place of the brain, which
finishes rollouts, and of the servers, which store roles.
"""

import asyncio
from contextlib import asynccontextmanager, nullcontext, suppress
from pathlib import Path
from unittest.mock import AsyncMock, patch

from diegod.deploy.apps import pushing
from diegod.deploy.apps.database_bindings import BindOptions
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.bindings import moving
from diegod.deploy.bindings.targets import bind_database
from diegod.deploy.databases import app_roles
from diegod.deploy.documents.apply import apply_documents
from diegod.deploy.waiting import lrps
from diegod.engines.postgres import POSTGRES
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.databases.credentials import binding_keys, binding_of
from diegod.specs.databases.named_bindings import bound_variables
from diegod.specs.databases.parts import database_parts
from diegod.status.rollout.result import WaitResult
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import TaskScheduleDefinition
from diegod.v1.record_pb2 import Rollout
from tests.unit.deploy.apps.test_command_sequences import Shop, without_cells
from tests.unit.raftbbs.api.teams import ADMIN, EVERY
from tests.unit.raftbbs.bbs import BRAIN, C1, an_lrp
from tests.unit.raftbbs.controllers.databases.leader import leading
from tests.unit.raftbbs.core.databases.stored_shop import rootfs, with_tools

WORKLOADS = ("shop", "web", "nightly", "report")
_READS = ("Get", "List", "Resolve")


class Operator(Shop):
    """A client. `before` is awaited before each of its writes, with a name for that."""

    def __init__(self, teams, user=ADMIN):
        super().__init__(teams, user)
        self.before = AsyncMock()
        #: The names and databases whose rollouts fail.
        self.failing = set()

    async def call(self, name, request, timeout_s=None):
        if not name.rpartition("/")[2].startswith(_READS):
            await self.before(name.rpartition(".")[2])
        return await super().call(name, request, timeout_s)

    def client(self):
        return nullcontext(self.api)

    async def run_in_server(self, database, command):
        verb, role = command[-2:]
        await self.before(f"{verb} role")
        roles = self.teams.roles.setdefault(database.name, set())
        (roles.add if verb == "add" else roles.discard)(role)

    async def await_rollout(self, progress):
        await self.before("rollout")
        lrp = (await self.api.lrps.get(progress.desired.process_guid)).desired_lrp
        row = {"process_guid": lrp.process_guid, "row_revision": lrp.provenance.revision}
        if (lrp.process_guid, database_of(lrp.definition)) in self.failing:
            await self.teams.bbs.done(BRAIN, fail_rollout=row | {"reason": "it crashes"})
            raise DeployError(Reason.FAILED, "it crashes")
        if lrp.rollout.state == Rollout.ROLLING:
            await self.teams.bbs.done(BRAIN, finish_rollout=row)
        return WaitResult(None, "it runs")

    async def follow(self, caller, _client, progress, _dependencies=None):
        return await caller.await_rollout(progress)

    def colleague(self):
        return Operator(self.teams, EVERY)

    async def create(self, name, engine=POSTGRES):
        record = Database(domain="default", name=name, image={"rootfs": rootfs(1)})
        volume = f"db_{name}_default"
        await self.api.secrets.set(f"db_{name}", {engine.data_format: b"1", "role.diegod": b"x"})
        await self.teams.call(ADMIN, "VolumeService/Create", name=volume, size_mb=2048)
        await self.teams.lrp(ADMIN, with_tools(database_parts(record, engine).server, 6))
        use = {"name": volume, "work_domain": "default", "folder_id": name}
        await self.teams.bbs.done(C1, use_volume=use)

    async def move(self, old, new):
        return await moving.move_bindings(self, self.api, old, new, BindOptions())

    async def bind(self, name, target, **options):
        await bind_database(self, self.api, name, target, BindOptions(**options))

    async def push(self, **options):
        manifest = AppConfig(processes=[{"type": "web", "command": "web", "memory_mb": 64}])
        target = PushTarget("shop", Path(), manifest, image="shop")
        await pushing.push_app(self, self.api, target, pushing.PushOptions(**options))

    async def apply(self):
        """Deploy new definitions of the service and the schedule, as `compose up` would."""
        task = {"rootfs": "docker://report", "action": {"run": {"path": "report"}}}
        nightly = TaskScheduleDefinition(name="nightly", cron="0 0 1 1 *", task=task)
        variables = {"AT": str(self.clock.monotonic())}
        web = an_lrp(rootfs="docker://web", environment_variables=variables)
        for each in (web, nightly.task):
            each.rootfs += f"@sha256:{'0' * 64}"
        await apply_documents(self, [web, nightly])

    async def databases(self):
        """Return the database of each of the `WORKLOADS`."""
        lrps = [(await self.api.lrps.get(x)).desired_lrp.definition for x in ("shop", "web")]
        nightly = (await self.api.schedules.get("nightly")).definition.task
        report = bound_variables(await self.api.secrets.list(), "report")["DATABASE_URL"]
        return [*map(database_of, (*lrps, nightly)), report.database]

    async def remains_of(self, name):
        """Return the roles, the passwords and the secrets that a database has for bindings."""
        secrets = {each.name: each for each in await self.api.secrets.list()}
        own = (each for each in secrets if binding_of(each).database == name)
        return {*self.teams.roles.get(name, ()), *binding_keys(secrets[f"db_{name}"].keys), *own}

    async def change_passwords(self, name):
        """Write the secrets that a rotation writes."""
        for each in await self.api.secrets.list():
            if binding_of(each.name).database == name:
                await self.api.secrets.set(each.name, {"password": b"%d" % each.version})

    async def stopped_at(self, is_stop, command, *, is_killed=True):
        """Run a command until the write for which `is_stop` is true. Return whether there is one.

        A killed client still releases its locks and leases, so that no test awaits their expiry.
        """
        stopped = asyncio.Event()

        async def before(write):
            if not stopped.is_set() and is_stop(write):
                stopped.set()
                task.cancel()
                await asyncio.sleep(0)
            elif stopped.is_set() and is_killed and not write.endswith(("Unlock", "Lease")):
                raise asyncio.CancelledError

        self.before, task = before, asyncio.create_task(command)
        with suppress(asyncio.CancelledError):
            await task
        self.before = AsyncMock()
        return stopped.is_set()


def database_of(work):
    urls = (each for each in work.secrets if each.environment_variable == "DATABASE_URL")
    return next((binding_of(each.name).database for each in urls), "")


@asynccontextmanager
async def bound_shop(directory):
    """The `WORKLOADS` use the database `one`. `two` and `three` have no bindings."""

    async def run_in_server(client, database, _what, command, _given=""):
        await client.connection.cluster.run_in_server(database, command)

    async def disable_role(client, database, key):
        await run_in_server(client, database, "", ["remove", key.partition(".")[2]])
        await without_server(client, database, key)

    without_server = app_roles.disable_role
    async with leading(directory) as leader:
        ann, leader.teams.roles = Operator(leader.teams), {}
        image = {"digest": rootfs(1).rpartition("@")[2], "built_domain": "default"}
        await leader.teams.bbs.done(ADMIN, keep_image={"image": image})
        with (
            without_cells(ann),
            patch.object(lrps, "follow_rollout", ann.follow),
            patch.multiple(moving, running_server=AsyncMock(), disable_role=disable_role),
            patch.multiple(
                app_roles,
                running_server=AsyncMock(),
                run_in_server=run_in_server,
                disable_role=disable_role,
            ),
        ):
            for name in ("one", "two", "three"):
                await ann.create(name)
            await ann.push(databases=["one"])
            for target in ("lrp:web", "task:nightly", "task:report"):
                await ann.bind("one", target)
            await ann.apply()
            yield ann

"""Three clients deploy one app while members crash and clients are suspended. Then it expires.

The invariants: the writes of two deployments never interleave, tasks of two deployments are never
unfinished at the same time, a running release command is never cancelled, and the LRP runs the
release that becomes current.
"""

import asyncio
from contextlib import suppress
from itertools import count

from diegod.client.apps import Apps
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.apps import LOCK_TTL_S
from diegod.v1.app_pb2 import Release
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import App, Change, Task
from diegod.v1.task_pb2 import DesireTaskRequest
from diegod.world.ids import SeededIds
from tests.sim.nemesis import Nemesis, Weather
from tests.sim.scenarios.stories import _is_registered
from tests.sim.topology import CellPlan
from tests.sim.users.workload import task_definition

_FAULTS = ("delay", "reset", "isolate", "crash leader", "crash after commit")
_WEATHER = Weather(dict.fromkeys(_FAULTS, 1), pause_s=(4.0, 12.0))
_FAULTS_END_S = 100.0
_SUSPENDED_S = LOCK_TTL_S + 8.0


class AppStory:
    """The deployment scenario. Each write has its deployment's name as its cause."""

    def __init__(self, ring):
        self.ring, self.app, self.holder = ring, App(), ""
        self.lrp_written_by = ""
        #: The steps before which the next deployments are suspended.
        self.suspensions = ring.chance("apps").sample(["build", "migrate", "rollout", ""], 4)
        self._judge, ring.history.judge = ring.history.judge, self._judge_change

    def _judge_change(self, command, before, change):
        self._judge(command, before, change)
        complain, cause = self.ring.complain, command.cause
        if command.HasField("lock_app"):
            self.holder = cause
            self.ring.counts["takeovers"] += change.HasField("app") and self.app.HasField("lock")
        elif command.by.startswith("user/") and cause != self.holder:
            complain(f"{cause} wrote during {self.holder}")
        if command.HasField("desire_lrp"):
            self.lrp_written_by = cause
        if command.HasField("desire_task") or command.HasField("desire_lrp"):
            for guid in self.unfinished():
                if not guid.startswith(f"{cause}-"):
                    complain(f"{cause} continued while task {guid} was unfinished")
        is_migrating = change.task.task_guid.endswith("migrate") and change.task.cell_id
        if is_migrating and change.task.failure == Task.CANCELLED:
            complain(f"{cause} cancelled the running task {change.task.task_guid}")
        if command.HasField("finish_release"):
            self.ring.counts["releases"] += 1
            if self.lrp_written_by != cause:
                complain(f"{cause} became current, but the LRP is of {self.lrp_written_by}")
        if change.HasField("app"):
            self.app = App() if change.verb == Change.REMOVED else change.app

    def unfinished(self):
        tasks = self.ring.history.rows.tasks
        return [guid for guid, task in tasks.items() if task.state < Task.COMPLETED]


class Deployer:
    def __init__(self, story, name):
        self.story, self.ring, self.name = story, story.ring, name
        self.client = self.ring.client(name, self.ring.people)
        self.process = self.ring.clients[name]
        self.apps = Apps(self.client, SeededIds(f"apps of {name}"), 6.0)

    async def deploy_repeatedly(self):
        for number in count():
            if self.ring.loop.time() > _FAULTS_END_S:
                return
            with suppress(DomainError):
                await self._deploy(f"{self.name}{number}")
            await asyncio.sleep(2.0)

    async def _deploy(self, cause):
        async with self.apps.locked("shop", create=True, cause=cause) as lock:
            suspended = self.story.suspensions.pop() if self.story.suspensions else ""
            await self._run(lock, cause, "build", suspended)
            release = await lock.add_release(Release(image="preloaded:busybox"))
            await self._run(lock, cause, "migrate", suspended)
            lrp = LrpDefinition(process_guid="shop", app="shop", rootfs=release.image, memory_mb=64)
            lrp.action.run.path, lrp.annotation = "/bin/server", cause
            request = DesireLrpRequest(definition=lrp, cause=cause, app_lock_token=lock.token)
            if suspended == "rollout":
                await asyncio.shield(self._send_late(request))
            await self.client.call("diegod.v1.LrpService/Desire", request)
            await lock.finish_release(release.number)

    async def _send_late(self, request):
        """Deliver a request late, after the loss of the lock has cancelled its deployment."""
        await self._suspend()
        try:
            await self.client.call("diegod.v1.LrpService/Desire", request)
        except DomainError as error:
            self.ring.counts["late rollouts rejected"] += error.reason is Reason.LOCK_COLLISION

    async def abandon_preview(self):
        async with self.apps.locked("shop", cause="preview") as lock:
            await lock.update(expires_in_ms=30_000)
            await self._desire(lock, "preview", "preview-build", 1000)
            self.process.pause()
            await asyncio.sleep(1000)

    async def _run(self, lock, cause, step, suspended):
        guid = f"{cause}-{step}"
        await self._desire(lock, cause, guid, _SUSPENDED_S if step == suspended else 1)
        if step == suspended:
            await self._suspend()
        await self.ring.until(lambda: guid not in self.story.unfinished(), 60, 0.2)

    async def _desire(self, lock, cause, guid, runs_s):
        task = task_definition(guid, f"runs={runs_s}")
        task.app = "shop"
        request = DesireTaskRequest(definition=task, cause=cause, app_lock_token=lock.token)
        await self.client.call("diegod.v1.TaskService/Desire", request)

    async def _suspend(self):
        self.ring.network.at(_SUSPENDED_S, self.process.resume)
        self.process.pause()
        await asyncio.sleep(0.001)


async def deployments_never_interleave(ring):
    story, rows = AppStory(ring), ring.history.rows
    for cell in ring.cells:
        cell.plan, cell.may_live = CellPlan(cell.name, "z1", 1024, 20), cell is ring.cells[0]
    ring.start()
    if not await ring.until(lambda: _is_registered(ring.cells[0]), 20):
        ring.complain("the cell did not register")
    deployers = [Deployer(story, name) for name in ("ann", "ben", "cyd")]
    running = [each.process.spawn(each.deploy_repeatedly()) for each in deployers]
    await Nemesis(ring).strike_until(_FAULTS_END_S, _WEATHER)
    for member in ring.members:
        member.dies_after_commit = 0
    await asyncio.wait_for(asyncio.gather(*running), 120)
    deployers[0].process.spawn(deployers[0].abandon_preview())
    if not await ring.until(lambda: "preview-build" in rows.tasks, 60, 0.2):
        ring.complain("the preview did not start")
    if not await ring.until(lambda: not story.unfinished(), _SUSPENDED_S, 0.2):
        ring.complain("the build of a lost client was not cancelled")
    if not story.app.name:
        ring.complain("the app was removed before it expired")
    if not await ring.until(lambda: not (story.app.name or rows.lrps or rows.tasks), 60, 0.2):
        ring.complain("the expired app was not removed")
    return 0.0

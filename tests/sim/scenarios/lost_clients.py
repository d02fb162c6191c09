"""Each client of an app is lost at a different step of its deployment, while members crash.

The invariants: the brain finishes each release, a release with a broken or a missing process type
never becomes current, and all containers and a scheduled task finally use the current release.
A broken release of a stopped app does become current, and then no LRP returns to an earlier one.
"""

import asyncio
from contextlib import suppress

from diegod.client.apps import Apps
from diegod.models.errors import DomainError
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest, DesireLrpRequest
from diegod.v1.record_pb2 import App
from diegod.world.ids import SeededIds
from tests.sim.nemesis import Nemesis, Weather
from tests.sim.scenarios.stories import _is_registered
from tests.sim.topology import CellPlan

_FAULTS = ("delay", "reset", "isolate", "crash leader", "crash after commit")
_WEATHER = Weather(dict.fromkeys(_FAULTS, 1), pause_s=(8.0, 16.0))
_FAULTS_END_S = 120.0
_WHILE_STOPPED = "stopped"
#: The process types of a release, the number that its client stores, and the one that is broken.
_PLANS = (
    (("web", "worker"), 0, ""),
    (("web", "worker"), 1, ""),
    (("web", "worker"), 2, "worker"),
    (("web", "worker", "clock"), 3, "clock"),
    (("web", "clock"), 2, ""),
)


class LostClients:
    def __init__(self, ring):
        self.ring, self.app = ring, App()
        self.types = {0: ()}  # the process types of each release that may become current
        self.labels = {}  # by release number
        self._judge, ring.history.judge = ring.history.judge, self._judge_change

    def _judge_change(self, command, before, change):
        self._judge(command, before, change)
        if command.HasField("add_release"):
            self.labels[change.app.last_release] = command.add_release.release.description
        if command.HasField("fire_schedule") and change.HasField("task"):
            self.ring.counts["scheduled runs"] += 1
            task = TaskDefinition.FromString(command.fire_schedule.app_task.definition)
            if task.environment_variables["LABEL"] != self.labels[self.app.current_release]:
                self.ring.complain(f"{change.task.task_guid} does not have the current release")
        if change.HasField("app"):
            self.app = change.app
            if self.app.current_release not in self.types:
                self.ring.complain(f"the bad release {self.app.current_release} became current")
            if command.HasField("settle_release"):
                result = "undone" if self.app.undone_release else "completed"
                self.ring.counts[f"releases {result}"] += 1

    async def deploy(self, label, plan):
        """Deploy until the client is lost, and retry a deployment that a fault interrupts."""
        client, lost = self.ring.client(label, self.ring.people), []
        process, apps = self.ring.clients[label], Apps(client, SeededIds(label), 6.0)

        async def run():
            while True:
                with suppress(DomainError):
                    await self.ring.until(lambda: not self.app.pending_release, 200, 0.5)
                    async with apps.locked("shop", create=True) as lock:
                        await self._store(client, lock, label, plan)
                        lost.append(process.pause())
                        await asyncio.sleep(10_000)
                await asyncio.sleep(1.0)

        process.spawn(run())
        if not await self.ring.until(lambda: lost and not self.app.pending_release, 300, 0.5):
            self.ring.complain(f"the release of {label} was not finished")
        if not await self.ring.until(self._runs_current_release, 120, 0.5):
            self.ring.complain(f"after {label}, the containers are {self._containers()}")

    async def deploy_while_stopped(self):
        client = self.ring.client(_WHILE_STOPPED, self.ring.people)
        apps = Apps(client, SeededIds(_WHILE_STOPPED), 6.0)

        async def control(verb):
            for guid in ("shop", "shop-worker"):
                request = ControlLrpRequest(process_guid=guid, verb=verb)
                await client.call("diegod.v1.LrpService/Control", request)

        async def run():
            await control(ControlLrpRequest.STOP)
            async with apps.locked("shop") as lock:
                await self._store(client, lock, _WHILE_STOPPED, (("web", "worker"), 2, "web"))
                await lock.finish_release(lock.app.last_release)
            await control(ControlLrpRequest.START)

        await self.deploy("last", (("web", "worker"), 2, ""))
        await self.ring.clients[_WHILE_STOPPED].spawn(run())
        await asyncio.sleep(30.0)
        if self._containers() != [f"worker={_WHILE_STOPPED}"]:
            self.ring.complain(f"after a start, the containers are {self._containers()}")

    async def _store(self, client, lock, label, plan):
        types, count, broken = plan
        config = AppConfig(environment_variables={"LABEL": label})
        config.schedules.add(name="tick", cron="* * * * *", command="/bin/job runs=1")
        for name in types:
            config.processes.add(type=name)
        release = Release(image="preloaded:busybox", config=config, description=label)
        release = await lock.add_release(release, replace_settings=True)
        if count == len(types) and (not broken or label == _WHILE_STOPPED):
            self.types[release.number] = types
        for name in types[:count]:
            guid = "shop" if name == "web" else f"shop-{name}"
            lrp = LrpDefinition(process_guid=guid, app="shop", rootfs=release.image, memory_mb=64)
            lrp.action.run.path, lrp.stop_timeout_ms = "/bin/server", 2000
            lrp.action.run.args.extend([f"{name}={label}", f"fails={int(name == broken)}"])
            lrp.update.max_crashes, lrp.update.watch_ms = 2, 0
            request = DesireLrpRequest(definition=lrp, app_lock_token=lock.token)
            await client.call("diegod.v1.LrpService/Desire", request)

    def _containers(self):
        live = self.ring.cells[0].host.live()
        return sorted(each.argv[1] for each in live if each.argv[0] == "/bin/server")

    def _runs_current_release(self):
        number = self.app.current_release
        wanted = (f"{name}={self.labels[number]}" for name in self.types.get(number, ()))
        return self._containers() == sorted(wanted)


async def releases_of_lost_clients(ring):
    story = LostClients(ring)
    for cell in ring.cells:
        cell.plan, cell.may_live = CellPlan(cell.name, "z1", 2048, 20), cell is ring.cells[0]
    ring.start()
    if not await ring.until(lambda: _is_registered(ring.cells[0]), 20):
        ring.complain("the cell did not register")
    await story.deploy("first", (("web", "worker"), 2, ""))

    async def deploy_all():
        for number, plan in enumerate(ring.chance("lost clients").sample(_PLANS, len(_PLANS))):
            await story.deploy(f"client{number}", plan)

    await asyncio.gather(Nemesis(ring).strike_until(_FAULTS_END_S, _WEATHER), deploy_all())
    await story.deploy_while_stopped()
    return 0.0

"""Commits and branches appear and vanish, while members crash and the Git server has outages.

The invariants: no commit gets two tasks, no older commit follows a newer one, a branch has one task
at a time, only a deleted branch loses its preview, the newest commits are tried in the end, and no
commit's status remains pending.
"""

import asyncio
import json
from contextlib import suppress

from diegod.client.apps import Apps
from diegod.client.domains import Domains
from diegod.client.git import GitRepositories
from diegod.models.errors import DomainError
from diegod.models.git import branches
from diegod.raftbbs.store.state import StateView
from diegod.v1.container_pb2 import ExecEnd, ExecReply
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.git_pb2 import (
    ConnectGitRequest,
    GitConnection,
    GitPoll,
    GitPolls,
    GitPost,
    GitPreviews,
)
from diegod.v1.lrp_pb2 import DesireLrpRequest
from diegod.v1.record_pb2 import Change, Task
from diegod.world.ids import SeededIds
from tests.sim.bbs.sign_ins import import_ca
from tests.sim.nemesis import Nemesis, Weather
from tests.sim.scenarios.stories import _is_registered
from tests.sim.topology import CellPlan

_FAULTS = ("delay", "reset", "isolate", "crash leader", "crash after commit")
_WEATHER = Weather(dict.fromkeys(_FAULTS, 1), pause_s=(4.0, 10.0))
_FAULTS_END_S = 120.0


class Repository:
    def __init__(self, ring):
        self.ring, self.random = ring, ring.chance("git")
        self.heads, self.tried, self.unfinished = {"main": f"{0:040}"}, {}, {}
        self.statuses = {}
        self._judge, ring.history.judge = ring.history.judge, self._judge_change

    def _judge_change(self, command, before, change):
        self._judge(command, before, change)
        guid = change.task.task_guid
        if guid and change.task.state not in (Task.PENDING, Task.RUNNING):
            self.unfinished.pop(guid, None)
            self.ring.counts["deployments run"] += change.task.exit_status_known
        for branch in branches.all_branches(command.save_git_connection.connection):
            running = branches.running_deployment(branch)
            if branch.HasField("removing_since") and branch.name in self.heads:
                self.ring.complain(f"the preview of the existing {branch.name} is removed")
            if running and running.task_guid == guid and change.verb == Change.CREATED:
                if running.commit.id <= self.tried.get(branch.name, ""):
                    self.ring.complain(f"{running.commit.id} is repeated, or follows a newer one")
                if branch.name in self.unfinished.values():
                    self.ring.complain(f"{branch.name} has two deployments")
                self.tried[branch.name], self.unfinished[guid] = running.commit.id, branch.name

    async def exec(self, requests, caller):
        """Simulate a poll. The responses to concurrent polls can arrive out of order."""
        await anext(requests)
        if posts := GitPolls.FromString((await anext(requests)).input).posts:
            yield ExecReply(number=1, output=self._post(posts).SerializeToString())
            yield ExecReply(number=2, end=ExecEnd())
            return
        poll = GitPoll(branch="main", heads=self.heads)
        if self.ring.loop.time() < _FAULTS_END_S:
            poll = self.random.choice([*[poll] * 4, GitPoll(error="down"), GitPoll(branch="main")])
        await asyncio.sleep(self.random.expovariate(0.5))
        yield ExecReply(number=1, output=GitPolls(polls=[poll]).SerializeToString())
        yield ExecReply(number=2, end=ExecEnd())

    def _post(self, posts):
        if self.ring.loop.time() < _FAULTS_END_S and self.random.random() < 0.2:
            return GitPolls(posts=[GitPost(error="down")])
        self.statuses |= {x.url.rpartition("/")[2]: json.loads(x.body)["state"] for x in posts}
        return GitPolls(posts=[GitPost(status=201)] * len(posts))

    def has_final_statuses(self):
        waiting = {k for k, v in self.statuses.items() if v in ("pending", "running")}
        return not waiting and {*self.tried.values()} <= {*self.statuses}

    async def develop(self, git, process):
        async def poll():
            with suppress(DomainError):
                await git.poll("shop")

        for number in range(1, 60):
            await asyncio.sleep(self.random.uniform(0.5, 3.0))
            name = self.random.choice(["main", *self.heads, f"feature-{number}"])
            self.heads[name] = f"{number:040}"
            if name != "main" and self.random.random() < 0.3:
                del self.heads[name]
            process.spawn(poll())

    def is_settled(self):
        for member in (each for each in self.ring.members if each.leads):
            with member.member.environment.begin_read() as transaction:
                stored = StateView(member.member.tables, transaction).get(
                    GitConnection, "default/shop"
                )
            known = {each.name for each in branches.all_branches(stored)}
            return known == {*self.heads} and self.heads.items() <= self.tried.items()
        return False


async def commits_are_tried_once(ring):
    story, ids = Repository(ring), SeededIds("git")
    for cell in ring.cells:
        cell.plan, cell.may_live = CellPlan(cell.name, "z1", 8192, 20), cell is ring.cells[0]
    ring.start()
    await ring.until(lambda: _is_registered(ring.cells[0]), 20)
    await asyncio.sleep(25)  # the cell joins the network
    handlers = ring.network.listener(f"{ring.cells[0].name}:1801").handlers
    handlers["diegod.v1.ContainerService/Exec"] = story.exec
    client = ring.client("admin", ring.people)
    git = GitRepositories(client, ids, 20.0)
    await import_ca(ring, client)
    poller = LrpDefinition(process_guid=branches.POLLER, rootfs="preloaded:busybox")
    poller.action.run.path = "/bin/server"
    await client.call("diegod.v1.LrpService/Desire", DesireLrpRequest(definition=poller))
    async with Apps(client, ids, 20.0).locked("shop", create=True):
        await git.connect(
            ConnectGitRequest(
                name="shop",
                remote={"url": "https://forge.example.com/shop"},
                statuses={"token": "t"},
            )
        )
    await Domains(client, ids, 20.0).isolate("previews", confined=True)
    await git.set_previews(
        "shop", GitPreviews(patterns=["*"], domain="previews", expires_in_ms=10**9)
    )
    faults = Nemesis(ring).strike_until(_FAULTS_END_S, _WEATHER)
    await asyncio.gather(faults, story.develop(git, ring.clients["admin"]))
    if not await ring.until(story.is_settled, 200, 1.0):
        ring.complain(f"the branches are {story.heads}, but these were tried: {story.tried}")
    if not await ring.until(story.has_final_statuses, 200, 1.0):
        ring.complain(f"some commits have no final status: {story.statuses}")
    return 0.0

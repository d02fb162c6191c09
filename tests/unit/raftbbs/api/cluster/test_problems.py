"""The leader collects the facts of the problems from a real store."""

import asyncio
import time

from diegod.internal.v1 import command_pb2 as c
from diegod.raftbbs.api.auth.permissions import Permissions
from diegod.raftbbs.api.cluster import problems
from diegod.raftbbs.api.cluster.ingress import IngressService
from diegod.raftbbs.api.cluster.network_status import NetworkStatusService
from diegod.raftbbs.api.cluster.problems import ProblemService
from diegod.raftbbs.api.cluster.service import ClusterService
from diegod.raftbbs.api.instance_index import InstanceIndex
from diegod.security.identity import Principal, Role
from diegod.status.problems import find_problems
from diegod.status.problems.workloads import START_GRACE_S
from diegod.v1.problem_pb2 import ListProblemsRequest
from diegod.v1.user_pb2 import User
from diegod.world import SystemClock
from tests.unit.raftbbs.api.teams import ADMIN, BLOG, SHOP, two_teams
from tests.unit.raftbbs.bbs import ANN, BRAIN, C1, CLUSTER, an_lrp

READER = Principal(CLUSTER, Role.USER, "reader")


def list_problems(bbs, wall=time.time):
    handle, cluster = bbs.handle, ClusterService(bbs.handle, lambda _: True)
    network = NetworkStatusService(handle, time.monotonic)
    ingress = IngressService(handle, SystemClock())
    service = ProblemService(handle, None, InstanceIndex(), cluster, network.get, ingress.get, wall)
    [handler] = Permissions(handle).guarded(service.handlers()).values()
    return lambda caller, **fields: handler(ListProblemsRequest(**fields), caller)


async def problems_of(bbs):
    """Return the list without the advice for a cell that has not joined the network."""
    reply = await list_problems(bbs)(ANN)
    others = [each for each in reply.problems if each.source != "network"]
    return type(reply)(problems=others, is_healthy=reply.is_healthy)


async def run_and_crash(bbs, reason, **fields):
    def row():
        with bbs.handle.state() as state:
            return state.instances("web")[0]

    def current():
        return {"instance_guid": row().instance_guid, "row_revision": row().provenance.revision}

    place = c.PlaceInstance(cell_id="c1", cell_incarnation=1, **current())
    await bbs.done(BRAIN, place_instance=place)
    guid = row().instance_guid
    await bbs.done(C1, claim_instance=c.ClaimInstance(instance_guid=guid))
    await bbs.done(C1, start_instance=c.StartInstance(instance_guid=guid, routable=True))
    await asyncio.sleep(0.005)  # longer than `reset_after_ms`
    await bbs.done(
        C1, crash_instance=c.CrashInstance(instance_guid=guid, crash_reason=reason, **fields)
    )
    await bbs.done(BRAIN, unclaim_instance=c.UnclaimInstance(**current()))
    return row()


async def test_a_crash_loop_whose_count_is_reset_is_shown_only_to_its_domain(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        bbs, ask = teams.bbs, list_problems(teams.bbs)
        await teams.call(ADMIN, "UserService/Set", name=READER.id, role=User.READER)
        await bbs.with_brain()
        await bbs.with_cell(C1)
        policy = {"reset_after_ms": 1, "on_success": "RESTART"}
        lrp = await teams.lrp(SHOP, an_lrp(domain="shop", crash_policy=policy))
        create = c.CreateInstance(process_guid="web", desired_revision=lrp.provenance.revision)
        await bbs.done(BRAIN, create_instance=create)
        for _ in range(3):
            row = await run_and_crash(bbs, "exited with status 0", succeeded=True)
        assert (row.crash_count, row.total_crashes, (await ask(SHOP)).is_healthy) == (1, 0, True)
        for _ in range(4):
            row = await run_and_crash(bbs, "exited with status 1; last output: hunter2")
        assert (row.crash_count, row.total_crashes, len(row.crashed_at)) == (1, 4, 3)
        problem = (await ask(SHOP)).problems[0]
        assert (problem.kind, problem.subject, problem.domain) == ("crash_loop", "lrp/web", "shop")
        assert problem.cause.endswith("4 crashes: exited with status 1; last output: hunter2")
        assert "hunter2" not in str(await ask(READER))
        other = await ask(BLOG)
        assert (other.is_healthy, "web" in str(other)) == (True, False)


async def test_only_the_brain_reports_whether_notifications_have_a_recipient(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        ask = list_problems(teams.bbs)
        await ask(SHOP, has_recipients=True)
        assert (await ask(SHOP, unless_notified=True)).problems[0].kind == "no_brain"
        await ask(BRAIN, has_recipients=True)
        reply = await ask(SHOP, unless_notified=True)
        assert (reply.has_recipients, len(reply.problems)) == (True, 0)


async def test_the_leader_reads_only_one_of_the_instances_that_wait(tmp_path, monkeypatch):
    seen = []
    monkeypatch.setattr(problems, "find_problems", lambda *x: seen.append(x) or find_problems(*x))
    async with two_teams(tmp_path / "m1") as teams:
        await teams.bbs.with_brain()
        revision = (await teams.lrp(SHOP, an_lrp(domain="shop", instances=5))).provenance.revision
        for index in range(5):
            create = c.CreateInstance(process_guid="web", index=index, desired_revision=revision)
            await teams.bbs.done(BRAIN, create_instance=create)
        assert (await problems_of(teams.bbs)).is_healthy
    [web] = seen[0][0].lrps
    assert (len(web.rows), web.omitted, web.waiting) == (1, 0, 4)


async def test_a_grace_period_ends_in_a_cluster_without_writes(tmp_path):
    async with two_teams(tmp_path / "m1") as teams:
        await teams.bbs.with_brain()
        await teams.lrp(SHOP, an_lrp(domain="shop"))
        ask = list_problems(teams.bbs, lambda: time.time() + teams.later_s)
        assert (await ask(ANN)).is_healthy
        teams.later_s = START_GRACE_S + 1
        assert [each.kind for each in (await ask(ANN)).problems] == ["workload_down"]

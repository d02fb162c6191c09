"""The order of a rolling upgrade, and what stops it."""

import asyncio
from pathlib import Path

import pytest

from diegod.cli.remote.inventory import ClusterMachine, machines_of
from diegod.cli.remote.package_files import package_for
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.rolling.rules import (
    UpgradeObstacle,
    in_order,
    needs_for_quorum,
    obstacles,
    unexpected_stops,
)
from diegod.cli.rolling.waiting import wait_until_stable
from diegod.models.errors import DomainError, Reason
from diegod.status.problems import ProblemFacts, find_problems
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import ActualLrp, Cell
from diegod.views.cluster_health import ClusterHealth
from tests.unit.scheduler.virtual_time import VirtualLoop
from tests.unit.status.problems.clusters import crashes, healthy, instance, lasting, with_instances


def status(connected="+++", short=(), total=0):
    members = [
        {"member_id": f"m{n}", "address": f"[fd00::{n}]:8889", "connected": each == "+"}
        for n, each in enumerate(connected, 1)
    ]
    return GetStatusReply(
        bbs={"leader_id": "m1", "members": members},
        brain_id="z-brain",
        short_lrps=[{"process_guid": name, "desired": 2} for name in short],
        short_lrps_total=total or len(short),
    )


def health(status):
    return ClusterHealth(status, problems=find_problems(ProblemFacts(status), 0)[0].problems)


def test_followers_are_upgraded_first_and_routers_last():
    cells = [Cell(cell_id=name, address="10.0.0.7:1801") for name in ("c1", "m1")]
    cells.append(Cell(cell_id="lost", loss_accepted=True))
    ingress = GetIngressReply(routers=[{"node_id": "m2"}, {"node_id": "a-router"}])
    machines = machines_of(ClusterHealth(status(), cells, ingress=ingress))
    assert [(each.node_id, each.host) for each in in_order(machines.values(), "m1")] == [
        *(("m2", "fd00::2"), ("m3", "fd00::3"), ("m1", "fd00::1")),
        *(("z-brain", ""), ("c1", "10.0.0.7"), ("a-router", "")),
    ]


@pytest.mark.parametrize(
    ("connected", "is_needed"),
    [("+", False), ("+++", False), ("++-", True), ("-++", False), ("++++-", False), ("+++-", True)],
)
def test_a_member_that_the_quorum_needs_is_not_restarted(connected, is_needed):
    assert needs_for_quorum(status(connected).bbs, "m1") is is_needed
    assert not needs_for_quorum(status(connected).bbs, "c1")


def test_only_newly_missing_instances_stop_an_upgrade():
    def kinds(now, before, ignored=()):
        return [each.kind for each in obstacles(health(now), health(before), ignored)]

    assert kinds(status(short="a"), status(short="a")) == []
    assert kinds(status(short="b"), status(short="a")) == ["instances"]
    assert kinds(status(short="b", total=200), status(short="a", total=200)) == []
    assert kinds(status(short="a", total=201), status(short="a", total=200)) == ["instances"]
    assert kinds(status("++-", short="b"), status(), ["instances"]) == ["member_disconnected"]


def test_a_crash_loop_or_a_preview_stops_no_upgrade():
    facts = with_instances(healthy(), instance(for_s=5, **crashes(30, 18, 6)))
    running = ClusterHealth(status(), problems=lasting(facts).problems)
    crashed = ClusterHealth(status(short=["web"]), problems=running.problems)
    assert obstacles(crashed, running, ()) == []
    assert [each.kind for each in obstacles(crashed, health(status()), ())] == ["instances"]
    facts.apps[0].expires_at.seconds = 1
    crashed.problems = lasting(facts).problems
    assert obstacles(crashed, health(status()), ()) == []


@pytest.mark.parametrize(
    ("failing", "kinds", "elapsed_s"),
    [((), [], 30), ((0, 20), [], 50), (range(0, 999, 25), ["fault"], 100)],
)
def test_a_fault_restarts_the_stable_period(failing, kinds, elapsed_s):
    loop = VirtualLoop()

    async def check():
        if failing and loop.time() == 0:
            raise DomainError(Reason.UNAVAILABLE, "restarting")
        return [UpgradeObstacle("fault", "")] if loop.time() in failing else []

    with asyncio.Runner(loop_factory=lambda: loop) as runner:
        found = runner.run(wait_until_stable(check, print, stable_s=30, wait_s=100))
        assert ([each.kind for each in found], loop.time()) == (kinds, elapsed_s)


def test_each_machine_gets_the_package_of_its_architecture():
    packages = [Path("diegod_1_amd64.deb"), Path("diegod_1_arm64.deb")]
    assert package_for("arm64", "3.11", packages) == packages[1]
    assert package_for("riscv64", "3.11", packages) is None
    assert package_for("arm64", "3.11", [Path("diegod.deb")]) == Path("diegod.deb")


def test_each_machine_gets_the_package_of_its_python():
    packages = [Path("diegod_1_py3.11_amd64.deb"), Path("diegod_1_py3.13_amd64.deb")]
    assert package_for("amd64", "3.13", packages) == packages[1]
    assert package_for("amd64", "3.12", packages) is None


async def test_an_address_from_the_cluster_is_never_an_option_of_ssh():
    shell = SshFlags(ssh="true").shell(ClusterMachine("c1", "-oProxyCommand=x@y"), "prod")
    assert (await shell.connection()).command()[-2:] == ["--", "-oProxyCommand=x@y"]


@pytest.mark.parametrize("arguments", ["missing.deb", "page.deb", ".", "real.deb --host m2"])
def test_bad_arguments_are_rejected_before_the_cluster_is_called(run, cluster, home, arguments):
    (home / "page.deb").write_text("<html>404</html>")
    (home / "real.deb").write_text("!<arch>\n")
    result = run("upgrade", "run", *arguments.split())
    assert result.status == 2
    assert arguments.split()[-1] in result.err


def test_only_unexpected_restarts_are_reported():
    def row(name, guid="a", **fields):
        return ActualLrp(process_guid=name, instance_guid=guid, state="RUNNING", **fields)

    before = [row(name) for name in ("same", "killed", "updated", "removed")]
    killed = row("killed", "b", crash_count=1, crash_reason="the write lease has expired")
    after = [row("same"), killed, row("updated", "b", definition_revision=9)]
    assert unexpected_stops(before, after) == [
        "killed/0 stopped unexpectedly: the write lease has expired"
    ]

"""The cluster network problems that `status`, `doctor` and `cell show` report."""

import json
from itertools import permutations

import pytest

from diegod.models.definitions.features import CELL_FEATURES, DEFAULT_ISOLATION
from diegod.models.errors import DomainError, Reason
from diegod.status.network_findings import isolation_advice, network_findings
from diegod.status.peer_findings import NetworkFinding, peer_findings
from diegod.v1.cell_pb2 import GetCellReply, ListCellsReply
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.lrp_pb2 import ListInstancesReply
from diegod.v1.record_pb2 import Cell, ContainerSubnet, NetworkPolicy, PeerProblem
from diegod.v1.task_pb2 import ListTasksReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import a_cell, a_network, a_node, a_status
from tests.unit.client.fake_cluster import FakeCluster

BLOCKED = PeerProblem.VXLAN_BLOCKED
OVERLAP = "10.255.0.0/24 overlaps the subnet of cell-2"


def problem(cell: int, peer: int, cause: int, **fields) -> PeerProblem:
    given = {"udp_port": 8473} | fields
    return PeerProblem(cell_id=f"cell-{cell}", peer_cell_id=f"cell-{peer}", cause=cause, **given)


def summary(*problems: PeerProblem) -> list[NetworkFinding]:
    return peer_findings(problems, a_network(5).nodes)


def test_both_directions_are_one_finding_with_the_port_of_each_side() -> None:
    [found] = summary(problem(1, 2, BLOCKED, udp_port=9000), problem(2, 1, BLOCKED))
    assert "on cell-2: `ufw allow from 10.0.0.1 to any port 9000 proto udp`" in found.fix
    assert "on cell-1: `ufw allow from 10.0.0.2 to any port 8473 proto udp`" in found.fix


def test_a_specific_cause_replaces_the_peers_report_of_no_response() -> None:
    [found] = summary(problem(1, 2, PeerProblem.NO_ANSWER), problem(2, 1, PeerProblem.NO_TUNNEL))
    assert found.kind == "no_tunnel"
    assert "cell-2 cannot create the tunnel" in found.text


def test_a_subnet_conflict_replaces_the_peers_firewall_finding() -> None:
    [found] = summary(problem(1, 2, BLOCKED), problem(2, 1, PeerProblem.SUBNET_CONFLICT))
    assert found.kind == "subnet_conflict"


def test_a_dead_machine_is_one_finding_even_with_two_cells() -> None:
    nodes = [*a_network(4).nodes, a_node("cell-5", host="10.0.0.4")]
    problems = [problem(cell, peer, PeerProblem.NO_ANSWER) for cell in (1, 2, 3) for peer in (4, 5)]
    [found] = peer_findings(problems, nodes)
    assert "the machine of cell-4+cell-5 does not answer" in found.text
    assert (found.is_failure, len(found.cell_ids)) == (True, 5)


def test_two_cells_of_one_machine_are_named_separately() -> None:
    nodes = [a_node(), a_node("cell-2", host="10.0.0.1")]
    [found] = peer_findings([problem(1, 2, PeerProblem.NO_ANSWER)], nodes)
    assert found.cell_ids == ("cell-2", "cell-1")


def test_a_port_that_is_closed_everywhere_is_one_finding() -> None:
    pairs = permutations((1, 2, 3), 2)
    [found] = summary(*(problem(a, b, BLOCKED, uses_host_ports=True) for a, b in pairs))
    assert "for ip in 10.0.0.1 10.0.0.2 10.0.0.3; do ufw allow from $ip to any port" in found.fix
    assert "host ports" in found.text
    assert not found.is_failure


def test_no_pair_is_lost_in_the_summary() -> None:
    found = summary(problem(1, 2, BLOCKED), problem(3, 2, BLOCKED), problem(4, 5, BLOCKED))
    assert [each.cell_ids for each in found] == [
        ("cell-2", "cell-1", "cell-3"),
        ("cell-5", "cell-4"),
    ]


def test_a_host_name_is_resolved_for_ufw() -> None:
    [found] = peer_findings([problem(1, 2, BLOCKED)], [a_node(host="one"), a_node("cell-2")])
    assert "ufw allow from $(getent hosts one " in found.fix


def test_every_cause_has_its_own_explanation_and_a_fix() -> None:
    found = [summary(problem(1, 2, cause))[0] for cause in PeerProblem.Cause.values()]
    assert len({each.text for each in found}) == len(found)
    assert all(each.fix for each in found)
    assert summary(problem(1, 2, 99)) == summary(problem(1, 2, PeerProblem.UNKNOWN))


@pytest.mark.parametrize(
    ("subnet", "fix"),
    [
        ({"allotted": "10.48.9.0/24"}, "diegod cell drain cell-1 (the empty cell moves to 10.48.9"),
        ({"fixed": True}, "remove the subnet setting under [backends.runc]"),
        ({}, "container_ranges"),
    ],
)
def test_an_unrouted_subnet_is_reported_with_a_fix(subnet: dict[str, object], fix: str) -> None:
    own = ContainerSubnet(backend="runc", subnet="10.255.0.0/24", conflict=OVERLAP, **subnet)
    [found] = network_findings(a_network(nodes=[a_node(subnets=[own])]), [a_cell().cell])
    assert found.text == f"cell-1 uses host ports: {OVERLAP}"
    assert fix in found.fix


def test_cells_outside_of_the_network_use_host_ports_and_do_not_enforce_isolation() -> None:
    cells = [a_cell().cell, *(Cell(cell_id=name, state=Cell.PRESENT) for name in ("a", "b"))]
    [found] = network_findings(a_network(1), cells)
    assert (found.kind, found.cell_ids, found.is_failure) == ("not_joined", ("a", "b"), False)
    isolating = a_network(1, policy=NetworkPolicy(isolate_by_default=True))
    failures = [each for each in network_findings(isolating, cells) if each.is_failure]
    assert [(each.kind, *each.cell_ids) for each in failures] == [
        ("cannot_isolate", "a"),
        ("cannot_isolate", "b"),
    ]


def test_the_domains_that_an_upgrade_left_open_are_named_with_the_fix() -> None:
    network = a_network()
    network.policy.isolate_new_domains = True
    network.policy.domains.add(domain="blog", isolated=False)
    assert not [*isolation_advice(network, [])]
    network.policy.domains.add(domain="shop", open_since_upgrade=True)
    [found] = isolation_advice(network, [])
    assert ("shop" in found.text, "blog" in found.text, found.is_failure) == (True, False, False)
    assert found.fix.startswith("diegod domain isolate shop --default")
    network.policy.isolate_by_default = True
    assert not [*isolation_advice(network, [])]


def test_a_cell_without_the_default_isolation_is_a_note_and_no_failure() -> None:
    network, cells = (
        a_network(2),
        [Cell(cell_id=f"cell-{n}", features=CELL_FEATURES) for n in (1, 2)],
    )
    network.policy.isolate_new_domains = True

    def named_cells():
        assert not any(each.is_failure for each in network_findings(network, cells))
        return [each.cell_ids for each in isolation_advice(network, cells)]

    assert named_cells() == []
    network.nodes[1].cannot_isolate = "it uses exec"
    assert named_cells() == [("cell-2",)]
    cells[0].features.remove(DEFAULT_ISOLATION)
    assert named_cells() == []
    network.has_restricted_users = True
    assert named_cells() == [("cell-1", "cell-2")]


@pytest.fixture
def split(cluster: FakeCluster) -> FakeCluster:
    cluster.calls = {
        "ClusterService/GetStatus": GetStatusReply(bbs=a_status(), cells={"PRESENT": 2}),
        "IngressService/Get": GetIngressReply(),
        "ClusterService/GetNetwork": a_network(2, problems=[problem(1, 2, BLOCKED)]),
        "CellService/Get": GetCellReply(cell=a_cell()),
    }
    cluster.streams = {
        "CellService/List": [ListCellsReply(cells=[a_cell(), a_cell("cell-2")])],
        "TaskService/List": [ListTasksReply()],
        "LrpService/ListInstances": [ListInstancesReply()],
    }
    return cluster.with_empty_lists()


def network_rows(run: Run) -> tuple[int, list[dict[str, str]]]:
    result = run("doctor", "-o", "json")
    rows = [json.loads(line) for line in result.text.splitlines()]
    assert rows[0]["check"] == "system"
    return result.status, [row for row in rows if row["check"] == "network"]


def test_status_and_doctor_print_the_fix(split: FakeCluster, run: Run) -> None:
    fix = "ufw allow from 10.0.0.1 to any port 8473 proto udp"
    assert fix in run("status").text
    status, [row] = network_rows(run)
    assert (status, row["state"]) == (1, "LACKING")
    assert fix in row["cure"]


def test_the_commands_work_without_the_network_state(split: FakeCluster, run: Run) -> None:
    split.calls["ClusterService/GetNetwork"] = DomainError(Reason.UNAVAILABLE, "no leader")
    result = run("status")
    assert result.status == 0
    assert "NOT HEALTHY" in result.text
    assert "could not read the state of the network: no leader" in result.text
    _, [row] = network_rows(run)
    assert row["state"] == "unknown"

"""`diegod status`: actions deferred after a mass loss of cells, and `--accept-loss`."""

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.v1.brain_pb2 import Crowding, ExplainReply
from diegod.v1.cell_pb2 import ControlCellReply, ControlCellRequest, ListCellsReply
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.problem_pb2 import ListProblemsReply
from diegod.v1.record_pb2 import Cell
from tests.unit.cli import records
from tests.unit.cli.conftest import Run
from tests.unit.client.fake_cluster import FakeCluster


@pytest.fixture
def losing(cluster: FakeCluster) -> FakeCluster:
    """Two of three cells are missing, and the loss of one of them was accepted."""
    overview = records.an_overview()
    overview.cells["MISSING"] = 2
    cluster.calls = {
        "ClusterService/GetStatus": overview,
        "ClusterService/GetNetwork": records.a_network(),
        "IngressService/Get": GetIngressReply(),
        "DomainService/List": records.domains(),
        "CellService/Control": ControlCellReply(),
        "BrainService/Explain": ExplainReply(),
    }
    cells = [
        records.a_cell("cell-1"),
        records.a_cell("cell-2", state=Cell.MISSING),
        records.a_cell("cell-3", state=Cell.MISSING, loss_accepted=True),
    ]
    cluster.streams = {"CellService/List": [ListCellsReply(cells=cells)]}
    return cluster.with_empty_lists()


def test_status_shows_deferred_actions_and_the_remaining_delay(
    losing: FakeCluster, run: Run
) -> None:
    text = run("status").text
    assert "3 of 4 cells were lost at once (cell-2, cell-3, cell-4)" in text
    assert "nothing is stopped or replaced for 200 s" in text
    assert "diegod status --accept-loss" in text
    [missing] = [line for line in text.splitlines() if "is missing" in line]
    assert missing.split()[:4] == ["problem", "(1h)", "cell", "cell-2"]
    assert "is stale: web/4, web/5 would be removed if it were fresh" in text


def test_status_reports_colocated_instances_that_could_be_spread(
    losing: FakeCluster, run: Run
) -> None:
    web = Crowding(process_guid="web", index=1, cell_id="c1", count=2, better_cell_id="c2")
    losing.calls["BrainService/Explain"] = ExplainReply(crowded=[web])
    told = (
        "2 instances of web are on c1, and c2 has free capacity. To move one: diegod lrp retire "
        "web/1"
    )
    assert told in run("status").text
    losing.calls["BrainService/Explain"] = DomainError(Reason.UNIMPLEMENTED, "an older member")
    assert run("status").status == 0


def test_status_sends_no_extra_queries_to_a_healthy_cluster(losing: FakeCluster, run: Run) -> None:
    losing.calls["ClusterService/GetStatus"] = GetStatusReply(bbs=records.a_status())
    losing.calls["ClusterService/ListProblems"] = ListProblemsReply(is_healthy=True)
    result = run("status")
    assert "none is active: nothing is placed" in result.text
    assert "mass loss" not in result.text
    assert losing.asked("DomainService/List") == []
    assert len(losing.requests) == len({name for name, _ in losing.requests})


def test_accept_loss_is_requested_once_for_each_missing_cell(losing: FakeCluster, run: Run) -> None:
    result = run("status", "--accept-loss", "-y")
    assert (result.status, result.err) == (0, "accepted the loss of 1 missing cell (cell-2)\n")
    [request] = losing.asked("CellService/Control")
    assert (request.cell_id, request.verb) == ("cell-2", ControlCellRequest.ACCEPT_LOSS)


def test_accept_loss_prompts_for_confirmation_on_a_terminal(
    losing: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("typer.confirm", lambda question, err: False)
    result = run("status", "--accept-loss")
    assert (result.status, result.err) == (1, "diegod: nothing was changed\n")
    assert losing.asked("CellService/Control") == []


def test_accept_loss_reports_when_no_cell_is_missing(losing: FakeCluster, run: Run) -> None:
    losing.streams["CellService/List"] = [ListCellsReply(cells=[records.a_cell()])]
    result = run("status", "--accept-loss", "-y")
    assert result.err == "there are no missing cells whose loss still needs to be accepted\n"


def test_a_missing_list_never_reads_as_healthy(losing: FakeCluster, run: Run) -> None:
    status = losing.calls["ClusterService/GetStatus"] = GetStatusReply(brain_id="b1")
    status.bbs.leader_id = "bbs-1"
    losing.streams["CellService/List"] = [ListCellsReply()]
    assert run("status", "--check").status == 0
    status.bbs.known_alarms.add(kind="store", what="the store is full")
    assert run("status", "--check").status == 1
    status.bbs.known_alarms.pop()
    losing.streams["LrpService/ListInstances"] = [DomainError(Reason.UNAVAILABLE, "no answer")]
    result = run("status", "--check")
    assert (result.status, "could not read the state of the LRPs" in result.text) == (1, True)
    status.bbs.leader_id = ""
    assert "NOT HEALTHY: 1 problem\nproblem  " in run("status").text

"""The rules of domain isolation: what opens a domain, and cells that cannot enforce it."""

from pathlib import Path

import pytest

from diegod.internal.v1 import command_pb2 as c
from diegod.models.cluster.domain_freshness import is_fresh
from diegod.models.definitions.features import CELL_FEATURES, CONFINED_DOMAINS
from diegod.models.errors import Reason
from diegod.models.limits import DOMAIN_ALLOW_RULES_MAX
from diegod.models.network.reachability import AccessPolicy
from diegod.raftbbs.api.cluster.network_policy import network_policy
from diegod.raftbbs.backup.new_epoch import begin_epoch
from diegod.raftbbs.core.stored_text import RESTORED
from diegod.raftbbs.store.identity import StoreIdentity, Voter
from diegod.v1.domain_pb2 import DomainAccessChange as Access
from diegod.v1.record_pb2 import AllowRule, Cell, Domain, NetworkNode, NetworkPolicy
from tests.unit.raftbbs.core.replica_board import ReplicaBoard

ANN = "user/ann"
BLOG = AllowRule(from_domain="blog", service="api", port=80)
CLOSED = NetworkPolicy(domains=[Domain(domain="shop", isolated=True, allow_rules=[BLOG])])
CLOSED.isolate_new_domains = True


@pytest.fixture
def board(tmp_path: Path) -> ReplicaBoard:
    return ReplicaBoard.open(tmp_path / "store")


def change(board: ReplicaBoard, domain: str = "shop", **fields) -> c.Outcome:
    return board.say(
        ANN, set_domain_access=c.SetDomainAccess(domain=domain, change=Access(**fields))
    )


def join(board: ReplicaBoard, cell_id: str, cannot_isolate: str = "") -> None:
    node = NetworkNode(cell_id=cell_id, cannot_isolate=cannot_isolate)
    assert not board.say("bbs/m1", join_network=c.JoinNetwork(node=node)).reason


def register(board: ReplicaBoard, cell_id: str = "c1", **fields) -> Cell:
    cell = Cell(cell_id=cell_id, **{"features": sorted(CELL_FEATURES), **fields})
    return board.say(f"cell/{cell_id}", register_cell=c.RegisterCell(cell=cell)).cell


def review(board: ReplicaBoard) -> Cell:
    return board.say("bbs/m1", review_cell_isolation=c.ReviewCellIsolation(cell_id="c1")).cell


def report(board: ReplicaBoard, member: str, setting: bool | None, members: str = "m1 m2") -> bool:
    command = c.SetIsolationDefault(isolate_domains=setting, member_ids=members.split())
    assert not board.say(f"bbs/{member}", set_isolation_default=command).reason
    return network_policy(board.state()).isolate_by_default


def restore(board: ReplicaBoard) -> None:
    identity = StoreIdentity("cluster", "prod", "m9", "s2", (Voter("m9", "", ""),), epoch=2)
    begin_epoch(board.environment, identity, RESTORED, 0, finish_log=False)


def test_an_upsert_a_removal_and_a_restore_do_not_open_a_domain(board: ReplicaBoard) -> None:
    row = change(board, isolation=Access.ON, add_rules=[BLOG]).domain
    assert not is_fresh("shop", row, board.at_ns)
    assert not board.say(ANN, upsert_domain=c.UpsertDomain(domain="shop", ttl_s=60)).reason
    removal = board.say(ANN, remove_domain=c.RemoveDomain(domain="shop"))
    assert removal.reason == Reason.INVALID_STATE_TRANSITION
    assert "diegod domain isolate shop --default" in removal.message
    restore(board)
    assert network_policy(board.state()) == CLOSED
    change(board, isolation=Access.OFF)
    assert not board.say(ANN, remove_domain=c.RemoveDomain(domain="shop")).reason


def test_a_change_of_access_retains_everything_else(board: ReplicaBoard) -> None:
    upsert = c.UpsertDomain(domain="shop", ttl_s=60, add_hostnames=["a.test"])
    before = board.say(ANN, upsert_domain=upsert).domain
    board.later(5)
    after = change(board, isolation=Access.ON).domain
    assert (after.fresh_until, after.hostnames) == (before.fresh_until, ["a.test"])
    assert change(board, isolation=Access.ON).unchanged
    assert not change(board, isolation=Access.DEFAULT).domain.HasField("isolated")


def test_rules_are_a_bounded_set(board: ReplicaBoard) -> None:
    upper = AllowRule(from_domain="blog", service="API", port=80)
    assert list(change(board, add_rules=[BLOG, upper]).domain.allow_rules) == [BLOG]
    wider = AllowRule(from_domain="blog")
    assert change(board, remove_rules=[wider]).reason == Reason.RESOURCE_NOT_FOUND
    assert list(change(board, add_rules=[wider], replace_rules=True).domain.allow_rules) == [wider]
    many = [AllowRule(from_domain="blog", port=1 + n) for n in range(DOMAIN_ALLOW_RULES_MAX)]
    assert change(board, add_rules=many).reason == Reason.RESOURCE_EXHAUSTED
    assert not change(board, add_rules=many, remove_rules=[wider]).reason


@pytest.mark.parametrize(
    ("features", "cannot_isolate", "expected"),
    [
        ([], "", "has not joined the cluster network"),  # a stored row without features
        (sorted(CELL_FEATURES), None, "has not joined the cluster network"),
        (sorted(CELL_FEATURES), "it uses exec", "(it uses exec): use only the runc or docker"),
    ],
)
def test_isolation_is_rejected_while_a_cell_cannot_enforce_it(
    board: ReplicaBoard, features: list[str], cannot_isolate: str | None, expected: str
) -> None:
    register(board, features=features)
    if cannot_isolate is not None:
        join(board, "c1", cannot_isolate)
    outcome = change(board, isolation=Access.ON)
    assert outcome.reason == Reason.INVALID_STATE_TRANSITION
    assert outcome.message.startswith("cell c1 ")
    assert expected in outcome.message
    assert not change(board, isolation=Access.OFF, add_rules=[BLOG]).reason
    register(board)
    join(board, "c1")
    assert change(board, isolation=Access.ON).domain.isolated


def test_a_cell_that_joins_later_is_blocked_until_it_can_enforce(board: ReplicaBoard) -> None:
    change(board, isolation=Access.ON)
    cell = register(board)
    assert cell.blocked_by_isolation
    assert cell.unhealthy_reason
    join(board, "c1", "it uses exec")
    assert review(board).unhealthy_reason.endswith(": it uses exec")
    join(board, "c1")
    assert (review(board).blocked_by_isolation, review(board).unhealthy_reason) == (False, "")
    assert register(board, features=[]).blocked_by_isolation
    change(board, isolation=Access.OFF)
    assert not review(board).unhealthy_reason


def test_a_review_retains_the_reason_that_the_cell_reported(board: ReplicaBoard) -> None:
    change(board, isolation=Access.ON)
    register(board, unhealthy_reason="the disk is full")
    join(board, "c1")
    assert review(board).unhealthy_reason == "the disk is full"


def test_the_default_is_on_while_any_member_sets_it(board: ReplicaBoard) -> None:
    register(board, features=[])
    revision = board.state().counters().revision
    assert report(board, "m1", True)
    assert [each.WhichOneof("row") for each in board.changes_after(revision)] == ["domain"]
    assert review(board).blocked_by_isolation
    assert report(board, "m2", False)
    assert report(board, "m2", True)
    assert report(board, "m1", None)
    revision = board.state().counters().revision
    assert not report(board, "m2", None)
    assert board.changes_after(revision)


def test_the_default_outlasts_its_member_until_another_one_decides(board: ReplicaBoard) -> None:
    report(board, "m1", True)
    restore(board)
    assert report(board, "m9", None, members="m9")
    assert not report(board, "m9", False, members="m9")


def test_only_an_explicit_change_removes_confinement(board: ReplicaBoard) -> None:
    change(board, confined=True)
    board.say(ANN, upsert_domain=c.UpsertDomain(domain="shop", quota={"instances": 0}))
    change(board, isolation=Access.DEFAULT, replace_rules=True)
    removal = board.say(ANN, remove_domain=c.RemoveDomain(domain="shop"))
    assert removal.reason == Reason.INVALID_STATE_TRANSITION
    restore(board)
    assert [*network_policy(board.state()).domains] == [Domain(domain="shop", confined=True)]
    change(board, confined=False)
    assert not network_policy(board.state()).domains


def test_a_cell_without_confinement_gets_only_other_domains(board: ReplicaBoard) -> None:
    change(board.with_brain(), confined=True)
    assert register(board, "not-joined").blocked_by_isolation
    join(board, "not-joined")
    join(board, "c1")
    assert not register(board, features=sorted(CELL_FEATURES - {CONFINED_DOMAINS})).unhealthy_reason
    assert change(board, "blog", confined=True).reason == Reason.INVALID_STATE_TRANSITION
    for name in ("shop", "blog"):
        revision = board.say(
            ANN, desire_task={"task": {"task_guid": name, "domain": name}}
        ).revision
        place = c.PlaceTask(task_guid=name, row_revision=revision, cell_id="c1", cell_incarnation=1)
        reason = board.say("brain/b1", place_task=place).reason
        assert reason == (Reason.RESOURCE_CONFLICT if name == "shop" else "")


def upgraded(directory: Path, *, isolate_domains: bool = False) -> ReplicaBoard:
    """Return a store that had a domain of each kind at format 7."""
    board = ReplicaBoard.open(directory, cluster_format=7)
    commands = (
        {
            "desire_lrp": {
                "desired_lrp": {"process_guid": "a", "domain": "lrps"},
                "definition": b"x",
            }
        },
        {"desire_task": {"task": {"task_guid": "b", "domain": "tasks"}}},
        {"desire_schedule": {"schedule": {"name": "c", "domain": "schedules"}}},
        {"upsert_domain": {"domain": "record", "ttl_s": 600}},
    )
    assert not any(board.say(ANN, **each).reason for each in commands)
    change(board, "isolated", isolation=Access.ON)
    change(board, "opened", isolation=Access.OFF)
    report(board, "m1", isolate_domains)
    assert not board.say("bbs/m1", raise_format={"cluster_format": 8}).reason
    return board


def open_domains(board: ReplicaBoard) -> set[str]:
    policy = AccessPolicy(network_policy(board.state()))
    names = ("lrps", "tasks", "schedules", "record", "isolated", "opened", "default", "new")
    return {each for each in names if not policy.is_closed(each)}


def test_format_8_isolates_only_new_domains(tmp_path: Path) -> None:
    board = upgraded(tmp_path)
    assert open_domains(board) == {"lrps", "tasks", "schedules", "record", "opened"}
    fresh = [e.domain for e in board.state().scan(Domain) if is_fresh(e.domain, e, board.at_ns)]
    assert fresh == ["record"]

    board.say(ANN, upsert_domain=c.UpsertDomain(domain="lrps", ttl_s=60))
    change(board, "tasks", add_rules=[BLOG], replace_rules=True)
    change(board, "schedules", isolation=Access.DEFAULT)
    assert open_domains(board) == {"lrps", "tasks", "record", "opened"}
    report(board, "m1", True)
    assert open_domains(board) == {"opened"}


def test_format_8_opens_no_domain_that_the_setting_has_isolated(tmp_path: Path) -> None:
    board = upgraded(tmp_path, isolate_domains=True)
    report(board, "m1", False)
    assert open_domains(board) == {"opened"}


def test_the_default_isolation_blocks_no_cell(tmp_path: Path) -> None:
    board = ReplicaBoard.open(tmp_path, cluster_format=8)
    join(board, "c1", cannot_isolate="it uses exec")
    assert not change(board, isolation=Access.DEFAULT, add_rules=[BLOG]).reason
    assert open_domains(board) == set()
    assert register(board).unhealthy_reason == review(board).unhealthy_reason == ""

"""A database's record has its primary and its failovers, whatever order the cells report in."""

from random import Random

import pytest

from diegod.models.databases.failovers import FAILOVERS_MAX, primary_of
from diegod.raftbbs.api.resources.databases import missing_primary
from diegod.raftbbs.api.workloads.stories import _failovers
from diegod.v1.database_pb2 import DatabaseFailover
from diegod.v1.record_pb2 import DesiredLrp
from tests.unit.raftbbs.core.databases.stored_shop import (
    MARK_MEMBERS,
    SHOP,
    StoredShop,
    desire,
    server,
    without_records,
)


class Members(StoredShop):
    """Member N runs on the cell cN, and member 0 is the primary."""

    def __init__(self, path):
        super().__init__(path)
        self.board.with_cell("c0").with_cell("c2")
        self.build_image()
        self.set_secret()
        self.create_volume()
        self.do(**MARK_MEMBERS)
        self.do(**desire(server(replicas=3)))
        for index in range(3):
            revision = self.board.state().desired_lrp("shop").provenance.revision
            fields = {"process_guid": "shop", "index": index, "desired_revision": revision}
            assert not self.board.say("brain/b1", create_instance=fields).reason
            self.repair("place", index, cell_id=f"c{index}", cell_incarnation=self._life(index))
            self.report("claim", index)
            self.report("start", index, routable=index == 0)

    def _life(self, index):
        return self.board.state().cell(f"c{index}").incarnation

    def row(self, index):
        return self.board.state().instances_at("shop", index)[0]

    def repair(self, verb, index, **fields):
        row = self.row(index)
        fields |= {"instance_guid": row.instance_guid, "row_revision": row.provenance.revision}
        outcome = self.board.say("brain/b1", **{f"{verb}_instance": fields})
        assert not outcome.reason, outcome.message

    def as_cell(self, index, **command):
        return self.board.say(f"cell/c{index}", incarnation=self._life(index), **command)

    def report(self, verb, index, **fields):
        fields["instance_guid"] = self.row(index).instance_guid
        outcome = self.as_cell(index, **{f"{verb}_instance": fields})
        assert not outcome.reason, outcome.message

    def lose(self, index):
        expire = {"cell_id": f"c{index}", "incarnation": self._life(index)}
        assert not self.board.say("bbs/m1", expire_cell=expire).reason
        self.repair("suspect", index)

    def history(self):
        name = DatabaseFailover.Cause.Name
        return [(x.from_cell_id, x.to_cell_id, name(x.cause)) for x in self.record.failovers]

    def alarms(self, after_s):
        now = self.board.at_ns / 1e9 + after_s
        return [each.kind for each in missing_primary(self.board.state(), self.record, now)]


@pytest.fixture
def shop(tmp_path):
    return Members(tmp_path)


@pytest.mark.parametrize(
    ("fail", "cause"),
    [
        (lambda shop: shop.lose(0), "CELL_MISSING"),
        (lambda shop: shop.report("crash", 0), "EXITED"),
        (lambda shop: (shop.repair("retire", 0), shop.report("remove", 0)), "PLANNED"),
        (lambda shop: shop.report("start", 0, routable=False), "UNKNOWN"),
    ],
)
def test_a_failover_is_recorded_with_its_machines_and_cause(shop, fail, cause):
    assert (shop.alarms(600), shop.history()) == ([], [])
    fail(shop)
    assert (shop.alarms(20), shop.alarms(40)) == ([], ["database_no_primary"])
    shop.report("start", 2, routable=True)
    assert (shop.alarms(600), shop.history()) == ([], [("c0", "c2", cause)])
    [line] = _failovers(shop.board.state(), DesiredLrp(process_guid="shop"))
    assert (line.at, line.cause) == (shop.record.failovers[0].at, "the primary moved from c0 to c2")


def test_a_primary_that_returns_is_no_failover(shop):
    shop.report("start", 0, routable=False)
    shop.report("start", 0, routable=True)
    assert (shop.alarms(600), shop.history()) == ([], [])


def test_a_former_primary_that_repeats_its_report_does_not_return(shop):
    shop.report("start", 1, routable=True)
    shop.report("start", 0, routable=True, health="UNHEALTHY")
    assert primary_of(shop.board.state().instances("shop")).index == 1
    shop.lose(1)
    assert (shop.alarms(40), len(shop.history())) == (["database_no_primary"], 1)


def test_only_the_new_primary_can_report_a_withdrawal(shop):
    withdrawal = SHOP | {"cause": "DISK_HANGS"}
    assert shop.as_cell(1, report_withdrawal=withdrawal).reason
    shop.report("start", 1, routable=True)
    assert shop.as_cell(2, report_withdrawal=withdrawal).reason
    assert shop.as_cell(1, report_withdrawal=SHOP | {"cause": "PLANNED"}).reason
    assert not shop.as_cell(1, report_withdrawal=withdrawal).reason
    assert shop.history() == [("c0", "c1", "DISK_HANGS")]


def test_a_stopped_database_needs_no_primary_and_has_time_to_start(shop):
    assert not shop.control("STOP").reason
    shop.report("start", 0, routable=False)
    shop.board.later(3600)
    assert shop.alarms(0) == []
    assert not shop.control("START").reason
    assert (shop.alarms(20), shop.alarms(40)) == ([], ["database_no_primary"])


def test_the_missing_record_of_three_members_gets_their_primary(tmp_path):
    with without_records():
        shop = Members(tmp_path)
    shop.add_missing_records()
    shop.lose(0)
    shop.report("start", 1, routable=True)
    assert shop.history() == [("c0", "c1", "CELL_MISSING")]


def test_the_history_is_a_bounded_chain_that_ends_at_the_member_that_clients_reach(shop):
    random, ready = Random(93), [0]
    for _ in range(200):
        index, is_ready = random.randrange(3), random.random() < 0.5
        shop.report("start", index, routable=is_ready)
        if is_ready != (index in ready):
            ready = [*ready, index] if is_ready else [each for each in ready if each != index]
        history, primary = shop.history(), shop.record.primary
        assert primary.HasField("lost_at") == (not ready)
        assert [primary.index] == ready[-1:] or not ready
        assert [x[1] for x in history] == [*(x[0] for x in history), primary.cell_id][1:]
    assert len(history) == FAILOVERS_MAX

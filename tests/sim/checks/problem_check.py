"""Checks the list of problems against what the LRPs have done.

An LRP without a routable instance is listed in time, and one that has served for long is not.
"""

from typing import TYPE_CHECKING

from diegod.models.lifecycle.crash_loops import RECOVERED_AFTER_S
from diegod.status.problems import LrpFacts, ProblemFacts, find_problems
from diegod.status.problems.workloads import START_GRACE_S, is_untroubled, is_waiting
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.record_pb2 import ActualLrp

if TYPE_CHECKING:
    from tests.sim.ring import Ring

EVERY_S = 10.0


class ProblemCheck:
    def __init__(self, ring: "Ring") -> None:
        self._ring = ring
        self._starts = {}
        self._down_since: dict[str, float] = {}

    def sample(self) -> None:
        rows, complain = self._ring.history.rows, self._ring.complain
        complete = [LrpFacts(lrp, rows.instances_of(guid)) for guid, lrp in rows.lrps.items()]
        listed, _ = self._critical(complete)
        as_on_leader, self._starts = self._critical([*map(_without_untroubled, complete)])
        if listed != as_on_leader:
            complain(f"a client finds the problems {listed}, and the leader {as_on_leader}")
        down = [x.lrp.process_guid for x in complete if _is_down(x)]
        self._down_since = {guid: self._down_since.get(guid, rows.at_s) for guid in down}
        for guid, since in self._down_since.items():
            if rows.at_s - since > START_GRACE_S + 2 * EVERY_S and guid not in listed:
                complain(f"{guid} has not served since {since}, and is not a critical problem")
        for each in (x for x in complete if x.lrp.process_guid in listed and x.rows):
            if all(_has_served(row, rows.at_s) for row in each.rows):
                complain(f"{each.lrp.process_guid} serves, but is a critical problem")
        self._ring.network.at(EVERY_S, self.sample)

    def _critical(self, lrps):
        facts = ProblemFacts(GetStatusReply(), lrps=lrps)
        reply, starts = find_problems(facts, self._ring.history.rows.at_s, self._starts)
        found = (x for x in reply.problems if x.source == "workload" and x.severity == x.CRITICAL)
        return {each.about: each.kind for each in found}, starts


def _without_untroubled(facts: LrpFacts) -> LrpFacts:
    troubled = [each for each in facts.rows if not is_untroubled(each)]
    unread = [*filter(is_waiting, troubled)][:-1]
    read = [each for each in troubled if each not in unread]
    return LrpFacts(facts.lrp, read, len(facts.rows) - len(troubled), waiting=len(unread))


def _is_down(facts: LrpFacts) -> bool:
    lrp = facts.lrp
    is_wanted = lrp.instances and lrp.mode != lrp.definition.GLOBAL
    serves = any(each.routable or each.finished for each in facts.rows)
    return bool(is_wanted and not (serves or lrp.stopped or lrp.removing))


def _has_served(row: ActualLrp, now: float) -> bool:
    is_well = row.routable and row.health != ActualLrp.UNHEALTHY and not row.listening.closed_ports
    return is_well and now - row.since.seconds > RECOVERED_AFTER_S + 1

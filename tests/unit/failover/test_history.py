"""The checker of `make stress KIND=failovers` accepts correct histories and rejects broken ones."""

import pytest

from tests.stress.failover.history import Failover, HistoryChecker, Rule, Write, longest_pause_s


def writes(machine: str, *seconds: int) -> list[Write]:
    return [Write(each, machine, f"on {machine}", each, each + 0.1) for each in seconds]


HISTORY = writes("m1", 1, 2, 3, 4) + writes("m2", 20, 21)
SENT = set(range(60))
SURVIVORS = {1, 2, 20, 21}
FAILOVER = Failover("m1", complete_until=2.5, loss_s=10)


def test_a_lost_suffix_is_measured_once():
    checker = HistoryChecker(30)
    verdict = checker.check(HISTORY, SURVIVORS, SENT, FAILOVER)
    assert (verdict.lost, verdict.violations) == (writes("m1", 3, 4), {})
    assert verdict.loss_s == pytest.approx(1)
    again = checker.check(HISTORY, SURVIVORS, SENT, None)
    assert (again.lost, again.violations) == ([], {})


def test_an_unacknowledged_write_may_survive():
    assert not HistoryChecker(30).check(HISTORY, SENT, SENT, None).violations


@pytest.mark.parametrize(
    ("rows", "failover", "rule"),
    [
        (SURVIVORS, None, Rule.NO_LOSS),
        (SURVIVORS - {21}, FAILOVER, Rule.NO_LOSS),
        (SURVIVORS | {4}, FAILOVER, Rule.PREFIX),
        (SURVIVORS - {2}, FAILOVER, Rule.CLAIM),
        (SURVIVORS, FAILOVER._replace(loss_s=1), Rule.CLAIM),
        (SURVIVORS, FAILOVER._replace(loss_s=31), Rule.MAX_LOSS),
        (SURVIVORS | {99}, FAILOVER, Rule.NO_UNKNOWN_ROWS),
    ],
)
def test_wrong_rows_and_claims_are_rejected(rows, failover, rule):
    assert set(HistoryChecker(30).check(HISTORY, rows, SENT, failover).violations) == {rule}


def test_a_measured_loss_above_the_limit_is_rejected():
    history = writes("m1", 1, 3, 40) + writes("m2", 50)
    assert Rule.MAX_LOSS in HistoryChecker(30).check(history, {1, 50}, SENT, FAILOVER).violations


@pytest.mark.parametrize("sent_at", [5, 22])
def test_a_late_acknowledgement_by_the_old_writer_is_rejected(sent_at):
    history = [*HISTORY, Write(5, "m1", "on m1", sent_at, 23)]
    verdict = HistoryChecker(30).check(history, SURVIVORS, SENT, FAILOVER._replace(loss_s=30))
    assert set(verdict.violations) == {Rule.ONE_WRITER}


def test_lost_writes_may_not_reappear():
    checker = HistoryChecker(30)
    checker.check(HISTORY, SURVIVORS, SENT, FAILOVER)
    assert set(checker.check(HISTORY, SURVIVORS | {3}, SENT, None).violations) == {Rule.STAYS_LOST}


def test_the_longest_pause_spans_writers():
    assert longest_pause_s(HISTORY) == pytest.approx(16)

"""The time for which a session has blocked others, from a server's successive measurements."""

from diegod.database_tools.blockers import BlockerTracker


def measure(tracker, now, transaction_s, *waiters):
    sessions = [{"pid": 1, "transaction_s": transaction_s}, *waiters]
    found = tracker.measure({"sessions": sessions}, now)
    return found and (found["blocker"]["pid"], found["blocked_s"])


def waiter(pid, waiting_s, *blocked_by, **fields):
    return {"pid": pid, "waiting_s": waiting_s, "blocked_by": blocked_by, **fields}


def test_the_time_continues_across_waits_that_time_out():
    tracker = BlockerTracker()
    assert measure(tracker, 100, 500, waiter(2, 20, 1)) == (1, 20)
    assert not measure(tracker, 130, 530)
    assert measure(tracker, 160, 560, waiter(3, 5, 1)) == (1, 80)


def test_each_transaction_of_a_session_has_its_own_time():
    tracker = BlockerTracker()
    for now in range(0, 300, 30):
        assert measure(tracker, now, 3, waiter(2, 3, 1)) == (1, 3)


def test_the_head_of_a_queue_is_the_blocker():
    assert measure(BlockerTracker(), 100, 500, waiter(3, 70, 2), waiter(2, 70, 1)) == (1, 70)


def test_a_blocker_can_be_unknown():
    assert measure(BlockerTracker(), 100, 500, waiter(2, 70)) == (0, 70)


def test_a_wait_for_an_advisory_lock_is_no_fault():
    assert not measure(BlockerTracker(), 100, 500, waiter(2, 400, 1, is_advisory=True))

"""`DeadlineQueue` keeps the earliest deadline per key, and a review replaces it."""

import pickle

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.scheduler.core.convergence.deadlines import DeadlineQueue
from diegod.scheduler.core.convergence.repairs import Deadline
from diegod.scheduler.core.indexes.keys import TASK, Key

A, B = Key(TASK, "a"), Key(TASK, "b")


def test_earliest_deadline_of_a_key_applies() -> None:
    agenda = DeadlineQueue()
    for at in (30.0, 10.0, 20.0):
        agenda.note(Deadline(at, A))
    assert agenda.next_at() == 10.0
    assert agenda.take_due(10.0) == [A]
    assert agenda.next_at() is None


def test_replace_discards_the_old_deadlines_of_the_given_keys() -> None:
    agenda = DeadlineQueue()
    agenda.note(Deadline(10.0, A))
    agenda.note(Deadline(11.0, B))
    agenda.replace([A], [Deadline(50.0, A)])
    assert agenda.take_due(40.0) == [B]
    assert agenda.next_at() == 50.0


def test_nothing_is_due_before_its_time() -> None:
    agenda = DeadlineQueue()
    agenda.note(Deadline(10.0, A))
    assert agenda.take_due(9.99) == []


@pytest.mark.integration
@given(
    st.lists(
        st.tuples(
            st.sampled_from(["note", "review", "take"]), st.integers(0, 3), st.integers(0, 20)
        )
    )
)
def test_queue_matches_a_dict_of_earliest_deadlines(steps: list[tuple[str, int, int]]) -> None:
    agenda, table = DeadlineQueue(), {}
    for step, number, at in steps:
        key = Key(TASK, str(number))
        if step == "note":
            agenda.note(Deadline(at, key))
            table[key] = min(at, table.get(key, at))
        elif step == "review":
            agenda.replace([key], [Deadline(at, key)])
            table[key] = at
        else:
            due = [k for k, moment in table.items() if moment <= at]
            assert sorted(agenda.take_due(at)) == sorted(due)
            table = {k: moment for k, moment in table.items() if moment > at}
        assert agenda.next_at() == min(table.values(), default=None)


@pytest.mark.parametrize("moved_s", [0.0, 1.0, -1.0])
def test_replacing_the_same_keys_repeatedly_does_not_grow_the_queue(moved_s):
    keys = [Key(TASK, str(number)) for number in range(200)]
    week_s = 7 * 86_400.0
    agenda = DeadlineQueue()
    agenda.note(Deadline(1_000.0, Key(TASK, "first")))

    def after_passes(numbers):
        for number in numbers:
            agenda.replace(keys, [Deadline(week_s + number * moved_s, key) for key in keys])
            assert agenda.take_due(number) == []
        return len(pickle.dumps(agenda))

    at_first = after_passes(range(1))
    assert after_passes(range(1, 100)) < 2 * at_first
    assert agenda.take_due(week_s + 99 * moved_s - 0.5) == [Key(TASK, "first")]
    assert agenda.take_due(week_s + 99 * moved_s) == sorted(keys)
    assert agenda.next_at() is None

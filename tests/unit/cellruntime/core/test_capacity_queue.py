"""The order and lookup cost of the queue when thousands of containers wait for capacity."""

import hypothesis.strategies as st
from hypothesis import given, settings

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.capacity_queue import CapacityQueue, Needs
from diegod.cellruntime.core.container_record import Phase
from diegod.contracts.backend import Exit
from diegod.v1.record_pb2 import Task
from tests.unit.call_count import calls
from tests.unit.cellruntime.core.play import Play, T, task

STEPS = st.lists(st.tuples(st.integers(0, 9), st.integers(1, 3), st.integers(0, 3)), max_size=40)


@settings(derandomize=True)
@given(STEPS)
def test_the_queue_matches_a_plain_list(steps: list[tuple[int, int, int]]) -> None:
    """Each step adds or removes one of ten entries, then finds the first entry that fits."""
    queue, plain = CapacityQueue(), dict[str, int]()
    for number, needed, room in steps:
        handle = str(number)
        if handle in plain:
            queue.remove(handle)
            del plain[handle]
        else:
            queue.add(handle, Needs(needed, 0, ()))
            plain[handle] = needed
        fitting = [name for name, needs in plain.items() if needs <= room]
        assert queue.first(lambda needs, room=room: needs.memory_mb <= room) == next(
            iter(fitting), None
        )
        assert queue.handles() == list(plain)


def _waiting_task(number: int) -> Task:
    row = task(revision=100 + number)
    row.task_guid = row.definition.task_guid = f"job-{number}"
    return row


def _calls_of_an_event(waiting: int) -> int:
    """Count the diegod function calls for one event that affects no waiting container."""
    play = Play(containers=1)
    play.task_running()
    play.feed(e.HostShutsDown())  # one container stops, so the others wait for it
    play.machine.state.host_shuts_down = False
    for number in range(waiting):
        play.instructions(e.TaskChanged(_waiting_task(number), 100 + number))
    assert len(play.machine.state.queue) == waiting

    def handle_event() -> None:
        play.machine.handle(e.Recorded(T, Phase.ENDING), play.now)
        play.machine.next_deadline()

    return calls(handle_event)


def test_the_cost_of_an_event_is_independent_of_the_queue_length() -> None:
    assert _calls_of_an_event(waiting=1000) == _calls_of_an_event(waiting=10)


def test_the_first_task_gets_the_freed_capacity_and_the_rest_are_rejected() -> None:
    play = Play(containers=1)
    play.task_running()
    play.see(task("RUNNING", revision=20, attempt=8))  # no longer assigned to this cell
    for number in range(3):
        play.see(_waiting_task(number))
    assert [play.state(f"t-job-{n}-7") for n in range(3)] == ["waiting"] * 3
    play.feed(e.Ended(T, Exit(0)))
    play.feed(e.Destroyed(T))
    play.feed(e.Forgotten(T))
    assert [play.state(f"t-job-{n}-7") for n in range(3)] == ["preparing", "reporting", "reporting"]

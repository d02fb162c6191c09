"""The cell's central guarantee: no container starts twice, in any order of events.

Also, no outcome is reported for a container that is still running.

The simulation is realistic: the BBS applies its real rules, and the backend and the disk execute
their instructions. Hypothesis chooses when each reply arrives, whether a command's reply is lost,
when the agent dies, and when a user or a brain intervenes. Operations that were in flight when the
agent died may still complete later.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from diegod.cellruntime.core import CellMachine
from diegod.cellruntime.core import events as e
from diegod.cellruntime.core import instructions as i
from diegod.cellruntime.core.container_record import ContainerRecord
from diegod.cellruntime.core.invariants import violations
from diegod.cellruntime.core.states import CellFacts
from diegod.contracts.backend import ContainerState, ContainerStatus, Exit
from diegod.v1.definition_pb2 import Action, LrpDefinition, RunAction, TaskDefinition
from diegod.v1.record_pb2 import Change, Resources, Task
from tests.unit.cellruntime.in_memory_bbs import InMemoryBbs

ME = "cell-1"
RUN = Action(run=RunAction(path="/bin/job"))
JOB = TaskDefinition(task_guid="job", rootfs="dir:/", action=RUN, result_file="/result")
Effect = Callable[[], e.Event | None]


@dataclass(frozen=True)
class UnderWay:
    kind: str
    handle: str
    effect: Effect


class World:
    """A simulation of one cell with one task and one instance."""

    def __init__(self) -> None:
        self.board = InMemoryBbs()
        self.board.register(ME)
        self.board.desire_task(JOB)
        self.board.desire_lrp(LrpDefinition(process_guid="web", rootfs="dir:/", action=RUN))
        self.disk: dict[str, ContainerRecord] = {}
        self.host: dict[str, ContainerStatus] = {}
        self.starts: Counter[str] = Counter()
        self.task_starts = 0
        self.destroyed: set[str] = set()
        self.now = 0.0
        self.late: list[Effect] = []
        self.under_way: list[UnderWay] = []
        self.live()

    # Agent restarts.

    def live(self) -> None:
        """Start a new agent.

        The old agent's in-flight operations may still complete at any time, without an event.
        """
        self.late += [step.effect for step in self.under_way if step.kind != "AwaitEnd"]
        self.under_way = []
        facts = CellFacts(ME, "10.0.0.1", network_namespace=False)
        capacity = Resources(memory_mb=9999, disk_mb=9999, containers=9)
        self.machine = CellMachine(facts, capacity, range(61000, 61010))
        self.feed(e.Recovered(tuple(self.disk.values()), tuple(self.host), self.now))
        self.incarnation = self.board.register(ME).cell.incarnation
        self.feed(e.Registered(self.incarnation))
        self.list_rows()

    def list_rows(self) -> None:
        rows = self.board.rows_of(ME)
        tasks = tuple(row.task for row in rows if row.HasField("task"))
        instances = tuple(row.actual_lrp for row in rows if row.HasField("actual_lrp"))
        self.watched = self.board.revision
        self.feed(e.RowsListed(tasks, instances, self.watched))

    def watch(self) -> None:
        """Deliver the next change from the feed, however late it is."""
        for change in self.board.changes_after(self.watched)[:1]:
            self.watched = change.revision
            removed = change.verb == Change.REMOVED
            if change.HasField("task"):
                self.feed(e.TaskChanged(change.task, change.revision, removed))
            else:
                self.feed(e.InstanceChanged(change.actual_lrp, change.revision, removed))
            self.feed(e.WatchedTo(change.revision))

    def feed(self, event: e.Event) -> None:
        for instruction in self.machine.handle(event, self.now):
            kind = "ContainerRecord" if isinstance(instruction, i.Forget | i.WriteRecord) else ""
            kind = kind or type(instruction).__name__
            effect = self._effect(instruction)
            self.under_way.append(UnderWay(kind, instruction.handle, effect))
        assert violations(self.machine) == []

    def carry_out(self, choice: int, *, lose_answer: bool) -> None:
        """Complete one in-flight operation, and deliver or drop its reply."""
        if not self.under_way:
            return
        chosen = self.under_way[choice % len(self.under_way)]
        if chosen.kind == "ContainerRecord":  # the executor writes a container's records in order
            same = (chosen.kind, chosen.handle)
            chosen = next(x for x in self.under_way if (x.kind, x.handle) == same)
        self.under_way.remove(chosen)
        event = chosen.effect()
        if lose_answer and isinstance(event, e.Answered):
            event = e.Unanswered(event.handle, event.request_id, "cut")
        if event is not None:
            self.feed(event)

    # The effects of instructions.

    def _effect(self, instruction: i.Instruction) -> Effect:
        handle = instruction.handle
        match instruction:
            case i.Submit():
                command = instruction.command
                command.cell_incarnation = self.incarnation
                return lambda: e.Answered(
                    handle, command.request_id, self.board.apply(f"cell/{ME}", command)
                )
            case i.WriteRecord():
                record, life = instruction.record, self.machine
                return lambda: self._write(record, life)
            case i.Forget():
                life = self.machine
                return lambda: self._forget(handle, life)
            case i.Prepare() | i.Create():
                answer = e.Prepared if isinstance(instruction, i.Prepare) else e.Created
                return lambda: self._prepare(handle, answer(handle))
            case i.Start():
                return lambda: self._start(handle)
            case i.Destroy():
                return lambda: self._destroy(handle)
            case i.Inspect():
                return lambda: e.Inspected(handle, self.host.get(handle))
            case i.AwaitEnd():
                return lambda: self._ended(handle)
            case i.Signal():
                return lambda: self._end(handle, Exit(143))
            case i.ReadResult():
                return lambda: self._read_result(handle)
            case i.Probe():
                return lambda: e.Probed(handle, instruction.index, "")

    def _write(self, record: ContainerRecord, life: CellMachine) -> e.Event | None:
        """Write a record. A dead agent's write never happens, because its thread died too."""
        if life is self.machine:
            self.disk[record.handle] = record
        return e.Recorded(record.handle, record.phase)

    def _forget(self, handle: str, life: CellMachine) -> e.Event:
        if life is self.machine:
            self.disk.pop(handle, None)
        return e.Forgotten(handle)

    def _prepare(self, handle: str, answer: e.Event) -> e.Event:
        """Prepare a container.

        A dead agent's call has no effect after the container was destroyed.
        """
        if handle not in self.destroyed and handle not in self.host:
            self.host[handle] = ContainerStatus(handle, ContainerState.PREPARED)
        return answer

    def _start(self, handle: str) -> e.Event:
        status = self.host.get(handle)
        if status is not None and status.state is ContainerState.PREPARED:
            self.starts[handle] += 1
            self.task_starts += handle.startswith("t-")
            self.host[handle] = replace(status, state=ContainerState.RUNNING, pid=42)
        elif status is not None:
            self.starts[handle] += 1  # a repeated start, which a real backend might execute
        return e.Started(handle, "127.0.0.1", self.now)

    def _destroy(self, handle: str) -> e.Event:
        self.host.pop(handle, None)
        self.destroyed.add(handle)
        return e.Destroyed(handle)

    def _end(self, handle: str, how: Exit) -> None:
        status = self.host.get(handle)
        if status is not None and status.state is ContainerState.RUNNING:
            self.host[handle] = replace(status, state=ContainerState.EXITED, pid=0, exit=how)

    def _ended(self, handle: str) -> e.Event | None:
        status = self.host.get(handle)
        if status is None or status.state is ContainerState.RUNNING:
            self.under_way.append(UnderWay("AwaitEnd", handle, lambda: self._ended(handle)))
            return None
        return e.Ended(handle, status.exit)

    def _read_result(self, handle: str) -> e.Event:
        status = self.host.get(handle)
        assert status is None or status.state is ContainerState.EXITED, "read while it runs"
        if status is None:
            return e.StepFailed(handle, e.ContainerStep.READ, "it is not there")
        return e.ResultRead(handle, b"42")

    # External events.

    def interfere(self, choice: int) -> None:
        task = self.board.rows.get(("task", "job"))
        actions: list[Callable[[], object]] = [lambda: self._end_all(choice)]
        if task is not None and task.state == Task.PENDING and not task.placed_cell_id:
            actions.append(lambda: self.board.place_task("job", ME))
        if task is not None and task.state == Task.PENDING and task.placed_cell_id:
            actions.append(lambda: self.board.withdraw_task("job"))
        if not self.board.instances("web"):
            actions.append(lambda: self.board.create_instance("web", 0))
        for row in self.board.instances("web"):
            guid = row.instance_guid
            if not row.placed_cell_id and row.state == row.UNCLAIMED:
                actions.append(lambda guid=guid: self.board.place_instance(guid, ME))  # type: ignore[misc]
            if row.cell_id:
                actions.append(lambda guid=guid: self.board.retire_instance(guid))  # type: ignore[misc]
        actions[choice % len(actions)]()

    def _end_all(self, status: int) -> None:
        for handle in list(self.host):
            self._end(handle, Exit(status % 3))

    def pass_time(self) -> None:
        self.now += 5.0
        self.feed(e.TimerDue())

    def come_to_rest(self) -> None:
        """Run without further faults, so that processes exit and replies arrive."""
        for effect in self.late:
            effect()
        for _ in range(60):
            self.watch()
            self.feed(e.HandlesFound(tuple(self.host)))
            self._end_all(0)
            for _ in range(len(self.under_way)):
                self.carry_out(0, lose_answer=False)
            self.pass_time()

    def check(self) -> None:
        assert all(count <= 1 for count in self.starts.values()), self.starts
        row = self.board.rows["task", "job"]
        running = [h for h, s in self.host.items() if s.state is ContainerState.RUNNING]
        tasks = [handle for handle in running if handle.startswith("t-")]
        if row.state == Task.COMPLETED and row.exit_status_known:
            assert not tasks, "reported with its exit status, and runs"
        if row.state == Task.PENDING:
            assert not tasks, "may be placed anew, and runs"


ACTIONS = st.one_of(
    st.tuples(st.just("carry out"), st.integers(0, 30)),
    st.tuples(st.just("carry out"), st.integers(0, 3)),
    st.tuples(st.just("lose"), st.integers(0, 30)),
    st.tuples(st.just("watch"), st.just(0)),
    st.tuples(st.just("interfere"), st.integers(0, 30)),
    st.tuples(st.just("time"), st.just(0)),
    st.tuples(st.just("die"), st.just(0)),
    st.tuples(st.just("late"), st.integers(0, 30)),
    st.tuples(st.just("list"), st.just(0)),
)


def act(world: World, action: str, choice: int) -> None:
    match action:
        case "carry out" | "lose":
            world.carry_out(choice, lose_answer=action == "lose")
        case "watch":
            world.watch()
        case "interfere":
            world.interfere(choice)
        case "time":
            world.pass_time()
        case "die":
            world.live()
        case "late" if world.late:
            world.late.pop(choice % len(world.late))()
        case "list":
            world.list_rows()


@pytest.mark.integration
@settings(max_examples=150, deadline=None)
@given(st.lists(ACTIONS, min_size=10, max_size=120))
def test_no_container_starts_twice_and_all_eventually_finish(
    story: list[tuple[str, int]],
) -> None:
    world = World()
    world.board.place_task("job", ME)
    world.board.place_instance(world.board.create_instance("web", 0), ME)
    for action, choice in story:
        act(world, action, choice)
        world.check()
    world.come_to_rest()
    world.check()
    assert not [h for h, s in world.host.items() if s.state is ContainerState.RUNNING]
    task = world.board.rows["task", "job"]
    assert task.state == Task.COMPLETED or not task.placed_cell_id
    assert not [handle for handle in world.machine.containers if handle.startswith("t-")]
    assert not [handle for handle in (*world.host, *world.disk) if handle.startswith("t-")]


def test_the_simulation_runs_a_task_to_completion() -> None:
    """Otherwise the property could hold only because nothing happens in the simulation."""
    world = World()
    world.board.place_task("job", ME)
    world.come_to_rest()
    task = world.board.rows["task", "job"]
    assert (task.state, task.failed, task.exit_status_known) == (Task.COMPLETED, False, True)
    assert world.task_starts == 1

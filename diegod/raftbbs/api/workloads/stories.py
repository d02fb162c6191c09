"""EventService/Story: returns the retained history of one row."""

from collections.abc import Iterator, Sequence

from diegod.models.databases.failovers import cause_text
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import nanoseconds
from diegod.raftbbs.api.member_handle import MemberHandle, invalid
from diegod.raftbbs.core.databases.lookup import database_key
from diegod.raftbbs.core.decision import Row
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.stories import began_at
from diegod.raftbbs.store.transitions import transition_of
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1.database_pb2 import Database
from diegod.v1.event_pb2 import StoryReply, StoryRequest
from diegod.v1.record_pb2 import ActualLrp, Cell, Change, DesiredLrp, Task, TaskSchedule, Transition


class StoryService:
    def __init__(self, handle: MemberHandle) -> None:
        self._handle = handle

    def handlers(self) -> Handlers:
        return {"diegod.v1.EventService/Story": self.story}

    async def story(self, request: StoryRequest, caller: Principal) -> StoryReply:
        row = _named(request)
        await self._handle.read(request.stale)
        with self._handle.state() as state:
            lines = state.story(row)
            if not lines:  # the row has not changed since its creation
                rows = _present(state, row)
                lines = [transition_of(each, Change.CREATED, began_at(each)) for each in rows]
            if not lines:
                raise DomainError(Reason.RESOURCE_NOT_FOUND, f"{_display_name(row)} not found")
            if isinstance(row, DesiredLrp):
                lines = sorted([*lines, *_failovers(state, row)], key=lambda x: nanoseconds(x.at))
            return StoryReply(transitions=lines, revision=state.counters().revision)


def _failovers(state: StateView, row: DesiredLrp) -> Iterator[Transition]:
    """Yield the changes of a database's primary, which are stored in its own record."""
    lrp = state.desired_lrp(row.process_guid)
    record = state.get(Database, database_key(lrp.domain, name_of(lrp))) if lrp else None
    for each in record.failovers if record else ():
        yield Transition(
            at=each.at,
            verb=Change.CHANGED,
            state="FAILOVER",
            cell_id=each.to_cell_id,
            by=f"cell/{each.to_cell_id}",
            cause=f"the primary moved from {each.from_cell_id} to {each.to_cell_id}",
            detail=cause_text(each.cause),
        )


def _named(request: StoryRequest) -> Row:
    """Return a row in which only the requested key is set."""
    match request.WhichOneof("of"):
        case "task_guid":
            return Task(task_guid=request.task_guid)
        case "cell_id":
            return Cell(cell_id=request.cell_id)
        case "schedule_name":
            return TaskSchedule(name=request.schedule_name)
        case "process_guid" if request.HasField("index"):
            return ActualLrp(process_guid=request.process_guid, index=request.index)
        case "process_guid":
            return DesiredLrp(process_guid=request.process_guid)
    found = "is required: one of task_guid, process_guid, cell_id, schedule_name"
    raise invalid([Problem("of", found)])


def _present(state: StateView, row: Row) -> Sequence[Row]:
    """Return the current rows with this key. Only an instance index can have several."""
    found: Row | None = None
    match row:
        case Task():
            found = state.task(row.task_guid)
        case Cell():
            found = state.cell(row.cell_id)
        case TaskSchedule():
            found = state.task_schedule(row.name)
        case DesiredLrp():
            found = state.desired_lrp(row.process_guid)
        case ActualLrp():
            return state.instances_at(row.process_guid, row.index)
    return [] if found is None else [found]


def _display_name(row: Row) -> str:
    match row:
        case Task():
            return f'task "{row.task_guid}"'
        case Cell():
            return f'cell "{row.cell_id}"'
        case TaskSchedule():
            return f'schedule "{row.name}"'
        case DesiredLrp():
            return f'LRP "{row.process_guid}"'
        case ActualLrp():
            return f'instance {row.index} of LRP "{row.process_guid}"'
    return "record"

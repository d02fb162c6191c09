"""The containers that have a timer or are unassigned, so that no event has to visit all of them.

An event changes only the containers that it names, and those that change their state.
"""

from collections.abc import Iterable

from diegod.cellruntime.core import events as e
from diegod.cellruntime.core.keys import instance_handle
from diegod.cellruntime.core.states import CellState


class ContainerIndex:
    def __init__(self) -> None:
        self.deadlines: dict[str, float] = {}
        self.unassigned: dict[str, None] = {}

    def update(self, s: CellState, event: e.Event) -> None:
        s.changed.update(dict.fromkeys(self._named(s, event)))
        for handle in s.changed:
            container = s.at_work.get(handle)
            if container is None or (deadline := container.next_deadline()) is None:
                self.deadlines.pop(handle, None)
            else:
                self.deadlines[handle] = deadline
            if container is not None and container.is_away:
                self.unassigned[handle] = None
            else:
                self.unassigned.pop(handle, None)
        s.changed.clear()

    def _named(self, s: CellState, event: e.Event) -> Iterable[str]:
        if handle := getattr(event, "handle", ""):
            return (handle,)
        match event:
            case e.InstanceChanged():
                return (instance_handle(event.instance.instance_guid),)
            case e.TaskChanged():
                return s.task_handles.get(event.task.task_guid, ())
            case e.WatchedTo():
                return ()
            case _:
                return s.at_work

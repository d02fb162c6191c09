"""Reserves the guids of the form ARRAY_INDEX for the elements of a task array."""

from diegod.models.arrays.elements import split_element_name
from diegod.models.errors import Reason
from diegod.raftbbs.core.decision import Refused
from diegod.raftbbs.core.resources.scoped_names import task_in
from diegod.raftbbs.core.view import View
from diegod.v1.record_pb2 import Task


def reserving_array(view: View, name: str, domain: str = "") -> Task | None:
    """Return the array that reserves this guid or, with a domain, this name."""
    if (parts := split_element_name(name)) is None:
        return None
    task = task_in(view, domain, parts[0]) if domain else view.task(parts[0])
    return task if task is not None and task.HasField("array") else None


def is_taken(view: View, guid: str, at_ns: int) -> bool:
    return view.task(guid) is not None or (view.tombstone(guid) or 0) > at_ns


def check_array_names(view: View, new: Task, at_ns: int) -> Refused | None:
    """Reject a task that has the name of an element, and an array whose names are taken."""
    for name, domain in ((new.task_guid, ""), (new.name or new.task_guid, new.domain)):
        if array := reserving_array(view, name, domain):
            return Refused(
                Reason.RESOURCE_EXISTS,
                f"the name {name} is reserved for the elements of array {array.task_guid}. "
                "Choose another name",
            )
    for guid in view.guids_like_elements(new.task_guid) if new.HasField("array") else ():
        if is_taken(view, guid, at_ns):
            return Refused(
                Reason.RESOURCE_EXISTS,
                f"array {new.task_guid} names its elements {new.task_guid}_INDEX, but task {guid} "
                "exists or was deleted in the last day. Choose another name",
            )
    return None

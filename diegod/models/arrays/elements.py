"""The names and definitions of the elements of a task array."""

import re

from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task

#: The feature of a brain that creates the elements of arrays.
TASK_ARRAYS = "task-arrays"
INDEX_VARIABLE = "DIEGOD_ARRAY_INDEX"
GUID_VARIABLE = "DIEGOD_ARRAY_GUID"

_ELEMENT_NAME = re.compile(r"(.+)_(0|[1-9][0-9]{0,8})")


def element_name(array: str, index: int) -> str:
    """Return an element's guid from its array's guid, or its name from its array's name."""
    return f"{array}_{index}"


def split_element_name(name: str) -> tuple[str, int] | None:
    """Split an element's name into the array's name and the index. Return None for other names."""
    found = _ELEMENT_NAME.fullmatch(name)
    return (found[1], int(found[2])) if found else None


def element_definition(array_definition: bytes, element: Task) -> TaskDefinition:
    """Return the definition of one element, derived from the encoded definition of its array.

    The result describes an ordinary task, so a cell of any release can run it.
    """
    definition = TaskDefinition.FromString(array_definition)
    definition.task_guid, definition.name = element.task_guid, element.name
    definition.ClearField("array")
    definition.ClearField("depends_on")
    definition.ClearField("completion_callback_url")
    definition.ClearField("callback_policy")
    definition.environment_variables[INDEX_VARIABLE] = str(element.element.index)
    definition.environment_variables[GUID_VARIABLE] = element.element.array_guid
    return definition


def submittable_definition(task: Task) -> TaskDefinition:
    """Return a copy of a task's definition that can be submitted again.

    If the task is an element of an array, the copy defines an array with only that element's index.
    """
    definition = TaskDefinition()
    definition.CopyFrom(task.definition)
    if task.HasField("element"):
        definition.array.indexes = str(task.element.index)
        for reserved in (INDEX_VARIABLE, GUID_VARIABLE):
            definition.environment_variables.pop(reserved, None)
    return definition

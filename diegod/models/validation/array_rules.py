"""Validates the definition of a task array."""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.arrays.indexes import IndexesError, parse_indexes
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import TaskDefinition


def array_problems(task: TaskDefinition) -> Iterator[Problem]:
    try:
        if task.ByteSize() <= limits.DEFINITION_BYTES_MAX:  # otherwise, its size is reported
            parse_indexes(task.array.indexes)
    except IndexesError as error:
        yield Problem("array.indexes", str(error))
    yield from rules.between("array.max_running", task.array.max_running, 0, limits.ARRAY_SIZE_MAX)
    yield from rules.at_most_bytes("task_guid", task.task_guid, limits.ARRAY_NAME_BYTES_MAX)
    yield from rules.at_most_bytes("name", task.name, limits.ARRAY_NAME_BYTES_MAX)
    if task.standard_input:
        yield Problem("standard_input", "must be omitted: no client provides input to an array")
    if task.app:
        yield Problem("app", "must be omitted: an array cannot belong to an app")
    if task.HasField("output_image"):
        yield Problem("output_image", "cannot be used in an array: submit one task per image")

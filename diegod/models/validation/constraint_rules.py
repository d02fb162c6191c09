"""Validates the constraints and preferences in `placement`."""

from collections.abc import Iterator

from google.protobuf.message import Message

from diegod.models import limits
from diegod.models.definitions.constraints import parse_constraint
from diegod.models.errors import Problem
from diegod.models.validation.field_rules import at_most_bytes, between
from diegod.v1.definition_pb2 import (
    LrpDefinition,
    Placement,
    TaskDefinition,
    TaskScheduleDefinition,
)


def placement_constraints(path: str, placement: Placement) -> Iterator[Problem]:
    count = len(placement.constraints) + len(placement.preferences)
    if count > limits.CONSTRAINTS_MAX:
        found = f"{count} constraints and preferences, at most {limits.CONSTRAINTS_MAX} are allowed"
        yield Problem(f"{path}.constraints", found)
        return
    for number, text in enumerate(placement.constraints):
        yield from _constraint(f"{path}.constraints[{number}]", text)
    for number, preference in enumerate(placement.preferences):
        here = f"{path}.preferences[{number}]"
        yield from _constraint(f"{here}.constraint", preference.constraint)
        if preference.HasField("weight"):
            yield from between(f"{here}.weight", preference.weight, 1, limits.PREFERENCE_WEIGHT_MAX)


def has_placement_rules(definition: Message) -> bool:
    """Return whether a definition, or a task in a schedule, uses placement rules of cluster format
    3.

    Those rules are constraints, preferences, limits per cell or zone, and fixed host ports. A brain
    of an earlier release would ignore them.
    """
    if isinstance(definition, TaskScheduleDefinition):
        tasks = [definition.task, *(step.task for step in definition.steps)]
        return any(has_placement_rules(task) for task in tasks)
    if not isinstance(definition, TaskDefinition | LrpDefinition):
        return False
    if isinstance(definition, LrpDefinition) and any(each.host_port for each in definition.ports):
        return True
    if not definition.HasField("placement"):
        return False
    placement = definition.placement
    has_any = (
        placement.constraints
        or placement.preferences
        or placement.max_per_cell
        or placement.max_per_zone
    )
    return bool(has_any)


def _constraint(path: str, text: str) -> Iterator[Problem]:
    yield from at_most_bytes(path, text, limits.ARGUMENT_BYTES_MAX)
    try:
        parse_constraint(text)
    except ValueError as error:
        yield Problem(path, str(error))

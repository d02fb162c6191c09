"""Validates the constraints, preferences and parameters in `placement`."""

import re
from collections.abc import Iterator, Mapping

from diegod.models import limits
from diegod.models.definitions.constraints import parse_constraint
from diegod.models.errors import Problem
from diegod.models.validation.field_rules import at_most_bytes, between, shortened
from diegod.v1.definition_pb2 import Placement

_PARAMETER = re.compile(r"[A-Za-z0-9_.-]{1,64}")


def placement_constraints(path: str, placement: Placement) -> Iterator[Problem]:
    yield from _parameters(f"{path}.parameters", placement.parameters)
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


def _parameters(path: str, parameters: Mapping[str, str]) -> Iterator[Problem]:
    if len(parameters) > (most := limits.PLACEMENT_PARAMETERS_MAX):
        yield Problem(path, f"{len(parameters)} parameters, at most {most} are allowed")
        return
    for name, value in sorted(parameters.items()):
        here = f"{path}.{shortened(name)}"
        if not _PARAMETER.fullmatch(name):
            yield Problem(here, "must be named with 1 to 64 of A-Z a-z 0-9 _ . -")
        yield from at_most_bytes(here, value, limits.PLACEMENT_PARAMETER_BYTES_MAX)


def _constraint(path: str, text: str) -> Iterator[Problem]:
    yield from at_most_bytes(path, text, limits.ARGUMENT_BYTES_MAX)
    try:
        parse_constraint(text)
    except ValueError as error:
        yield Problem(path, str(error))

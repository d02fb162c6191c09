"""Parsing and evaluation of placement constraints, and the errors for invalid ones."""

import pytest

from diegod.models.definitions.constraints import attributes_of, parse_constraint
from diegod.models.validation.constraint_rules import placement_constraints
from diegod.v1.definition_pb2 import Placement, Preference
from diegod.v1.record_pb2 import Cell

CELL = attributes_of(
    Cell(
        cell_id="c7",
        zone="z1",
        os="linux",
        os_version="6.1.0-18-amd64",
        arch="amd64",
        placement_tags=["gpu"],
        optional_placement_tags=["disk=ssd", "cuda=12.2"],
    )
)


@pytest.mark.parametrize(
    ("text", "holds"),
    [
        ("zone = z1", True),
        ("zone=z2", False),
        ("zone != z2", True),
        ("cell != c7", False),
        ("arch in arm64, amd64", True),
        ("arch not in arm64,amd64", False),
        ("tag.gpu exists", True),
        ("tag.fpga exists", False),
        ("tag.fpga not exists", True),
        ("tag.disk = ssd", True),
        ("tag.disk != ssd", False),
        ("tag.fpga != x", True),
        ("os_version >= 6.1", True),
        ("os_version >= 6.1.0.18", True),
        ("os_version > 6.10", False),
        ("os_version < 6.2", True),
        ("tag.cuda >= 12.10", False),
        ("tag.cuda <= 12.2.0", True),
        ("tag.fpga < 1", False),
        ("tag.gpu >= 1", False),
    ],
)
def test_constraint_is_evaluated_against_cell_attributes(text: str, holds: bool) -> None:
    assert parse_constraint(text).holds(CELL) is holds


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "is not a valid constraint"),
        ("zone", "is not a valid constraint"),
        ("zone ~ z1", "is not a valid constraint"),
        ("zon = z1", "did you mean zone?"),
        ("colour = red", "tag.NAME"),
        ("tag. = red", "is not a cell attribute"),
        ("zone in a,,b", "has an empty value"),
        ("os_version >= new", '"new" is not a version number'),
    ],
)
def test_invalid_constraint_is_rejected_with_a_reason(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message.replace("?", r"\?")):
        parse_constraint(text)


def test_each_problem_has_its_field_path() -> None:
    preference = Preference(constraint="x", weight=0)
    found = placement_constraints(
        "placement", Placement(constraints=["zone = a", "?"], preferences=[preference])
    )
    assert [problem.path for problem in found] == [
        "placement.constraints[1]",
        "placement.preferences[0].constraint",
        "placement.preferences[0].weight",
    ]


@pytest.mark.parametrize("text", ["zone == z1", 'zone = "z1"', "zone=='z1'"])
def test_double_equals_and_quoted_values_are_accepted(text):
    assert parse_constraint(text) == parse_constraint("zone = z1")


@pytest.mark.parametrize("values", ["z1 z2", "(z1,z2)", '["z1", "z2"]', "[ z1, z2 ]"])
def test_lists_with_spaces_brackets_or_quotes_are_accepted(values):
    assert parse_constraint(f"zone in {values}") == parse_constraint("zone in z1, z2")


def test_a_tag_may_have_several_values():
    attributes = attributes_of(Cell(optional_placement_tags=["disk=ssd", "disk=hdd"]))
    conditions = ["= ssd", "= hdd", "in ssd, x", "!= tape", "= tape", "!= ssd", "not in hdd"]
    results = [parse_constraint(f"tag.disk {each}").holds(attributes) for each in conditions]
    assert results == [True] * 4 + [False] * 3

"""The fields that are rejected while the cluster has members of the previous release."""

import pytest

from diegod.models.definitions.field_formats import newer_fields
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition
from tests.unit.models.samples import a_full_task, an_lrp

QUIET = {"container": {"discard_output": True}}


@pytest.mark.parametrize(
    "definition",
    [
        TaskDefinition(**QUIET),
        TaskScheduleDefinition(task=QUIET),
        TaskScheduleDefinition(steps=[{"task": QUIET}]),
        LrpDefinition(volume_mounts=[{"no_locks": True}]),
        LrpDefinition(ports=[{"inferred": True}]),
    ],
)
def test_a_new_field_needs_format_8(definition) -> None:
    assert newer_fields(definition).cluster_format == 8


def test_the_fields_of_the_previous_release_need_no_check() -> None:
    assert (newer_fields(a_full_task()), newer_fields(an_lrp())) == (None, None)

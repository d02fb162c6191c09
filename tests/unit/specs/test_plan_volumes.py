"""Volumes in spec files: validation, order and plans."""

import pytest

from diegod.specs.apply_order import in_apply_order
from diegod.specs.files import parse_spec
from diegod.specs.plan import Action
from diegod.specs.plan_volumes import plan_volume
from diegod.v1.definition_pb2 import DomainDefinition, LrpDefinition, VolumeDefinition
from diegod.v1.record_pb2 import Volume
from tests.unit.replicated_volumes import plain, replicated


@pytest.mark.parametrize(
    "fields",
    [
        "replicas: 6",
        "max_loss_ms: 30000",
        "max_loss_ms: 5\nreplicas: 2",
        "driver: nfs\nreplicas: 2",
        "driver_options: {a: b}",
    ],
)
def test_an_invalid_field_is_reported_at_its_line(fields: str) -> None:
    [problem] = parse_spec("v.yaml", f"kind: volume\nname: data\n{fields}\n".encode()).found
    assert (problem.line, problem.path) == (3, fields.partition(":")[0])


def test_volumes_are_stored_before_workloads() -> None:
    documents = [
        LrpDefinition(process_guid="a"),
        VolumeDefinition(name="a"),
        DomainDefinition(domain="a"),
    ]
    assert in_apply_order(documents) == documents[::-1]


@pytest.mark.parametrize(
    ("current", "fields", "action"),
    [
        (None, {}, Action.CREATE),
        (plain(), {"replicas": 1, "driver": "local"}, Action.NONE),
        (plain(), {"replicas": 2}, Action.UPDATE),
        (plain(2, "disk full"), {"replicas": 2}, Action.UPDATE),
        (replicated(), {}, Action.NONE),
        (replicated(), {"replicas": 2, "cell_id": "c9"}, Action.NONE),
        (replicated(), {"size_mb": 65}, Action.UPDATE),
    ],
)
def test_only_specified_options_change(
    current: Volume | None, fields: dict, action: Action
) -> None:
    plan = plan_volume(current, VolumeDefinition(name="data", **fields))
    assert (plan.action, plan.refusal) == (action, "")


@pytest.mark.parametrize("fields", [{"domain": "other"}, {"driver": "nfs"}, {"replicas": 2}])
def test_an_impossible_change_is_rejected(fields: dict) -> None:
    current = plain()
    current.folders[0].used_mb = current.size_mb + 1
    assert plan_volume(current, VolumeDefinition(name="data", **fields)).refusal


def test_a_plan_hides_driver_options() -> None:
    new = VolumeDefinition(name="data", driver="nfs", driver_options={"password": "hush"})
    assert "hush" not in repr(plan_volume(None, new))

"""Validation and normalization of `container` options."""

import pytest

from diegod.models.validation import admission
from diegod.models.validation.former_defaults import is_same_document
from diegod.v1.definition_pb2 import ContainerOptions
from tests.unit.models.samples import a_task, an_lrp

FAULTS = [
    ({"cpu_percent": 200_000}, "cpu_percent", "200000 is not within 0–"),
    ({"shm_mb": 0}, "shm_mb", "0 is not within 1–"),
    ({"ulimits": {"nofiles": 9}}, "ulimits.nofiles", "did you mean nofile?"),
    ({"ulimits": {"nofile": -2}}, "ulimits.nofile", "or -1 for unlimited"),
    (
        {"ulimits": {"NOFILE": 1, "nofile": 1}},
        "ulimits.nofile",
        "a duplicate of container.ulimits.N",
    ),
    ({"groups": ["a b"]}, "groups[0]", "not a valid group name or GID"),
    ({"groups": ["video", "video"]}, "groups[1]", "already in container.groups[0]"),
    ({"add_capabilities": ["NETADMIN"]}, "add_capabilities[0]", "did you mean NET_ADMIN?"),
    ({"add_capabilities": ["?"]}, "add_capabilities[0]", "capabilities(7), or ALL"),
    (
        {"drop_capabilities": ["KILL", "cap_kill"]},
        "drop_capabilities[1]",
        "KILL is already in container.drop_capabilities[0]",
    ),
    (
        {"drop_capabilities": ["KILL"], "add_capabilities": ["cap_kill"]},
        "add_capabilities[0]",
        "KILL is also in drop_capabilities",
    ),
]


@pytest.mark.parametrize(("given", "place", "message"), FAULTS)
def test_each_fault_gives_one_problem_at_its_field_path(given, place, message):
    found = admission.problems(an_lrp(container=given))
    assert [problem.path for problem in found] == [f"container.{place}"]
    assert message in found[0].message


def test_all_problems_are_reported_together():
    given = {"shm_mb": 0, "ulimits": {"cores": 0}, "drop_capabilities": ["all", "ROOT"]}
    assert len(admission.problems(a_task(container=given))) == 3


def test_capability_and_ulimit_names_are_normalized():
    task = a_task(
        container={
            "ulimits": {"RLIMIT_NOFILE": 65536, "core": 0},
            "drop_capabilities": ["all"],
            "add_capabilities": ["cap_net_bind_service", "CHOWN"],
        }
    )
    assert not admission.problems(task)
    admission.fill_defaults(task)
    assert task.container == ContainerOptions(
        ulimits={"nofile": 65536, "core": 0},
        drop_capabilities=["ALL"],
        add_capabilities=["NET_BIND_SERVICE", "CHOWN"],
    )


@pytest.mark.parametrize("given", [{}, {"container": {}}])
def test_empty_container_options_are_not_stored(given):
    """Documents that predate these options must stay byte-identical."""
    lrp = an_lrp(**given)
    admission.fill_defaults(lrp)
    assert not lrp.HasField("container")
    assert is_same_document(lrp, an_lrp(**given))

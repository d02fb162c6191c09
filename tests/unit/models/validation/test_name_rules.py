"""The names of a workload: what validation accepts, and what the row stores."""

import pytest

from diegod.models.definitions.in_place import changed_in_place
from diegod.models.validation import admission
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition, TaskScheduleDefinition

IMAGE = "docker://redis"


def lrp(**fields) -> LrpDefinition:
    return LrpDefinition(process_guid="db", rootfs=IMAGE, **fields)


def test_names_that_docker_accepts_are_valid():
    definition = lrp(
        name="db_1",
        aliases=["shop_cache", "my_api.v1", "API.example.com"],
        hostname="cache.local",
        extra_hosts=["a:10.0.0.1", "a:::1", "host.docker.internal:host-gateway"],
        networks=["back-tier", "default"],
    )
    assert admission.problems(definition) == []


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("name", "a.b"),
        *(("hostname", each) for each in ("a b", "a\n", "a" * 40 + "." + "b" * 23, "10.0.0.1")),
        *(("aliases", [each]) for each in ("", "a#b", "a\n1.2.3.4 b", "a..b", "-a", "*.a", "a/b")),
        *(("aliases", [each]) for each in ("a" * 64, "a." * 127 + "a", "LocalHost", "7", "é")),
        ("aliases", ["a", "a"]),
        ("aliases", [f"a{number}" for number in range(33)]),
        *(("extra_hosts", [each]) for each in ("a", ":1.2.3.4", "a:b", "a:self", "a b:1.2.3.4")),
        *(("extra_hosts", [each]) for each in ("a:1.2.3.4\n", "a:fe80::1%x y", "a:1.2.3")),
        ("extra_hosts", [f"a{number}:10.0.0.1" for number in range(65)]),
        *(("networks", [each]) for each in ("", "a b", "a,b")),
        ("networks", [f"a{number}" for number in range(17)]),
    ],
)
def test_a_bad_value_is_rejected_at_its_field(field, value):
    [problem] = admission.problems(lrp(**{field: value}))
    assert problem.path.partition("[")[0] == field


def test_task_of_a_schedule_must_not_set_a_name():
    schedule = TaskScheduleDefinition(name="nightly", task=TaskDefinition(rootfs=IMAGE, name="a"))
    assert [each.path for each in admission.problems(schedule)] == ["task.name"]


def test_lrp_record_lists_the_host_name_as_an_alias_and_omits_a_name_equal_to_the_guid():
    definition = lrp(name="db", aliases=["KV", "cache"], hostname="Cache", networks=["back"])
    admission.fill_defaults(definition)
    row = admission.lrp_row(definition)
    assert (row.name, row.aliases, row.networks) == ("", ["kv", "cache"], ["back"])


def test_aliases_change_in_place_unless_they_are_in_the_hosts_file():
    changed = changed_in_place(lrp(), lrp(aliases=["kv"]))
    assert changed is not None
    assert changed.aliases == ["kv"]
    own = lrp(resolve_to_self=True)
    assert changed_in_place(own, lrp(resolve_to_self=True, aliases=["kv"])) is None
    assert changed_in_place(lrp(), lrp(networks=["back"])) is None

"""The names of bindings, and the variables of LRPs, tasks and schedules."""

import re
from copy import deepcopy

from hypothesis import given
from hypothesis import strategies as st

from diegod.specs.databases.credentials import Binding, binding_keys, binding_of
from diegod.specs.databases.named_bindings import bound_variables, remove_references, set_variable
from diegod.v1.definition_pb2 import LrpDefinition, TaskScheduleDefinition
from diegod.v1.secret_pb2 import Secret

ONE, TWO = Binding("one", "web", "write_"), Binding("two", "web", "read_")


@given(st.text("ab_-", min_size=1, max_size=70), st.sampled_from(["read_", "write_"]))
def test_release_0_5_recognizes_no_other_binding(name, prefix):
    binding = Binding("shop", name, prefix)
    assert binding_of(binding.secret) == binding
    assert not re.fullmatch("db_([^_]+)_binding_([^_]+)", binding.secret)
    assert binding.key.startswith("role.") != binding.is_read_only
    assert len(binding.role) <= 63
    assert binding_keys([binding.key, "role.diegod", "repository.cipher"]) == {binding.key}


def test_the_newer_of_two_bindings_has_the_variable():
    secrets = [
        Secret(name=TWO.secret, keys=["as.URL", "url"], since={"seconds": 2}),
        Secret(name=ONE.secret, keys=["as.URL", "as.OTHER"], since={"seconds": 1}),
        Secret(name=Binding("one", "worker", "write_").secret, keys=["as.THIRD"]),
    ]
    assert bound_variables(secrets, "web") == {"URL": TWO, "OTHER": ONE}


def test_the_order_of_the_bindings_changes_no_definition():
    own = LrpDefinition(secrets=[{"name": "key", "path": "/key"}], environment_variables={"A": "x"})
    first, second = deepcopy(own), deepcopy(own)
    for definition, order in ((first, "ABA"), (second, "BA")):
        for variable in order:
            set_variable(definition, variable, ONE if variable == "A" else TWO, ())
    assert (first, len(first.secrets), first.environment_variables) == (second, 3, {})
    remove_references(first, [ONE, TWO])
    assert first.secrets == own.secrets


def test_each_step_of_a_schedule_gets_the_variable_unless_it_is_an_apps():
    schedule = TaskScheduleDefinition(steps=[{"task": {}}, {"task": {"app": "shop"}}])
    set_variable(schedule, "URL", ONE, ())
    assert [len(each.task.secrets) for each in schedule.steps] == [1, 0]
    assert not schedule.HasField("task")

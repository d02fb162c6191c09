"""Validation of schedules, and of the parameters and payload of a dispatch."""

from collections.abc import Callable

import pytest

from diegod.models.validation import admission
from diegod.models.validation.schedule_rules import dispatch_environment
from diegod.specs.json_form import spec_form
from diegod.v1.definition_pb2 import Dependency, ScheduleStep, TaskParameter, TaskScheduleDefinition
from diegod.v1.record_pb2 import TaskSchedule
from tests.unit.models.samples import a_full_schedule, a_schedule

FAULTS: list[tuple[Callable[[TaskScheduleDefinition], object], str, str]] = [
    (lambda s: s.ClearField("name"), "name", "is required"),
    (lambda s: setattr(s, "name", "a.b"), "name", "may contain only"),
    (lambda s: setattr(s, "name", "a" * 101), "name", "at most 100"),
    (lambda s: setattr(s, "domain", "a/b"), "domain", "may contain only"),
    (lambda s: setattr(s, "cron", "* * *"), "cron", "must have five fields"),
    (lambda s: setattr(s, "time_zone", "Berlin"), "time_zone", "is not a valid time zone"),
    (lambda s: setattr(s, "late_ms", 10), "late_ms", "10 is not within 1000–"),
    (lambda s: s.parameters.add(), "parameters[0].name", "is required"),
    (
        lambda s: s.parameters.add(name="A B"),
        "parameters[0].name",
        "not a valid environment variable name",
    ),
    (lambda s: s.parameters.add(name="DIEGOD_X"), "parameters[0].name", "is reserved"),
    (
        lambda s: s.parameters.add(name="A", required=True),
        "parameters[0].required",
        "cannot be used with cron",
    ),
    (
        lambda s: s.parameters.extend([TaskParameter(name="A"), TaskParameter(name="A")]),
        "parameters[1].name",
        "A is already in",
    ),
    (lambda s: s.ClearField("task"), "task", "is required"),
    (lambda s: setattr(s.task, "task_guid", "t1"), "task.task_guid", "must be omitted"),
    (lambda s: setattr(s.task, "domain", "shop"), "task.domain", "differs from"),
    (
        lambda s: setattr(s.task, "rootfs", "x"),
        "task.rootfs",
        "must have one of the forms docker://IMAGE",
    ),
    (lambda s: s.task.ClearField("action"), "task.action", "is required"),
]


@pytest.mark.parametrize(("spoil", "path", "message"), FAULTS)
def test_each_fault_gives_one_problem_at_its_field_path(
    spoil: Callable[[TaskScheduleDefinition], object], path: str, message: str
) -> None:
    schedule = a_schedule()
    spoil(schedule)
    [problem] = admission.problems(schedule)
    assert problem.path == path
    assert message in problem.message


def test_valid_schedules_pass_with_and_without_defaults() -> None:
    for schedule in (a_schedule(), a_full_schedule(), a_schedule(cron="")):
        assert admission.problems(schedule) == []
        admission.fill_defaults(schedule)
        assert admission.problems(schedule) == []


def test_defaults_are_filled_in_for_the_schedule_and_its_task() -> None:
    schedule = a_schedule(domain="shop")
    admission.fill_defaults(schedule)
    assert (schedule.time_zone, schedule.late_ms, schedule.task.domain) == ("UTC", 60_000, "shop")
    assert (schedule.task.memory_mb, schedule.task.stop_signal) == (128, "TERM")
    before = spec_form(schedule)
    admission.fill_defaults(schedule)
    assert spec_form(schedule) == before


def test_schedule_row_has_the_fields_that_its_tasks_share() -> None:
    schedule = a_full_schedule()
    admission.fill_defaults(schedule)
    row = admission.schedule_row(schedule)
    assert (row.name, row.cron, row.time_zone) == (schedule.name, schedule.cron, schedule.time_zone)
    assert (row.late_ms, row.allow_overlap, len(row.parameters)) == (1000, True, 2)
    assert row.task.callback.url == schedule.task.completion_callback_url
    assert (row.task.callback.backoff_ms, row.task.callback.max_backoff_ms) == (200, 300)
    assert row.task.callback.annotation == schedule.task.annotation
    assert row.task.needs.cell_id == "c7"
    assert [each.lrp or each.task for each in row.task.depends_on] == ["db", "schema-17"]


def dispatched() -> TaskSchedule:
    parameters = [
        TaskParameter(name="A", required=True),
        TaskParameter(name="B", default_value="b"),
    ]
    return TaskSchedule(name="report", parameters=parameters)


def test_omitted_dispatch_parameter_gets_its_default() -> None:
    assert dispatch_environment(dispatched(), {"A": "1"}, b"") == ({"A": "1", "B": "b"}, [])
    assert dispatch_environment(dispatched(), {"A": "", "B": ""}, b"") == ({"A": "", "B": ""}, [])


def test_all_dispatch_problems_are_reported_together() -> None:
    _, found = dispatch_environment(dispatched(), {"C": "1", "B": "\0"}, b"\xff" * 70_000)
    assert [str(problem) for problem in found] == [
        "parameters.B: contains a NUL character",
        "parameters.C: is not a parameter of this schedule (its parameters: A, B)",
        "parameters.A: is required",
        "payload: is 70000 bytes long, at most 65536 are allowed",
        "payload: is not valid UTF-8",
    ]


def test_payload_with_a_nul_character_is_rejected() -> None:
    _, found = dispatch_environment(dispatched(), {"A": "1"}, b"a\0b")
    assert [problem.path for problem in found] == ["payload"]


def step(name: str, *waits_for: str) -> ScheduleStep:
    result = ScheduleStep(name=name, task=a_schedule().task)
    result.task.depends_on.extend(Dependency(task=other) for other in waits_for)
    return result


@pytest.mark.parametrize(
    ("steps", "path", "message"),
    [
        ([step("a"), step("a")], "steps[1].name", "a is already in"),
        ([step("a", "b"), step("b", "a")], "steps", "dependency cycle: a → b → a"),
        ([ScheduleStep(name="a")], "steps[0].task", "is required"),
        ([step("a" * 110)], "steps[0].name", "at most 103 bytes"),
        ([step(f"s{number}") for number in range(33)], "steps", "33 steps, at most 32"),
    ],
)
def test_invalid_steps_are_rejected(steps: list[ScheduleStep], path: str, message: str) -> None:
    schedule = a_schedule()
    schedule.ClearField("task")
    schedule.steps.extend(steps)
    found = admission.problems(schedule)
    assert (path, True) in [(each.path, message in each.message) for each in found]


def test_schedule_cannot_have_both_steps_and_a_task() -> None:
    schedule = a_schedule()
    schedule.steps.append(step("a"))
    assert [each.path for each in admission.problems(schedule)] == ["steps"]
    schedule.ClearField("task")
    assert admission.problems(schedule) == []
    schedule.max_running = 3
    assert [each.path for each in admission.problems(schedule)] == ["max_running"]

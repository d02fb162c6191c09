"""The steps of a schedule: tasks that are created together and can depend on each other."""

from collections.abc import Iterator, Mapping, Sequence

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import (
    Dependency,
    ScheduleStep,
    TaskDefinition,
    TaskScheduleDefinition,
)

#: The length of the suffix that a slot adds to the schedule's name: "-20270115T080100Z".
_SLOT_BYTES = 17
#: The length of the longest suffix that a retry adds: "-retry10".
_RETRY_BYTES = 8


def problems(definition: TaskScheduleDefinition) -> Iterator[Problem]:
    """Yield the problems of the steps. Their tasks are validated separately, like any task."""
    steps = definition.steps
    if definition.HasField("task"):
        yield Problem("steps", "cannot be used together with task: set only one of them")
    if len(steps) > limits.STEPS_MAX:
        yield Problem("steps", f"{len(steps)} steps, at most {limits.STEPS_MAX} are allowed")
        return
    for number, step in enumerate(steps):
        yield from _step(f"steps[{number}]", step, definition)
    yield from rules.unique("steps", [step.name for step in steps], ".name")
    if cycle := _find_cycle({step.name: waits_for(step, steps) for step in steps}):
        yield Problem("steps", f"have a dependency cycle: {' → '.join(cycle)}")


def _step(path: str, step: ScheduleStep, definition: TaskScheduleDefinition) -> Iterator[Problem]:
    yield from rules.guid(f"{path}.name", step.name)
    allowed = limits.NAME_BYTES_MAX - _SLOT_BYTES - len(definition.name.encode()) - 1
    allowed -= _RETRY_BYTES if definition.retries else 0
    if len(step.name.encode()) > allowed:
        yield Problem(
            f"{path}.name",
            f"must be at most {allowed} bytes long, because it is appended to the schedule's name",
        )
    if not step.HasField("task"):
        yield Problem(f"{path}.task", "is required")
    if step.task.task_guid:
        yield Problem(
            f"{path}.task.task_guid",
            "must be omitted: it is generated from the schedule's name, the scheduled time and "
            "the step's name",
        )
    if step.task.domain not in ("", definition.domain or "default"):
        yield Problem(f"{path}.task.domain", "differs from the schedule's domain: omit it")


def waits_for(step: ScheduleStep, steps: Sequence[ScheduleStep]) -> list[str]:
    """Return the names of the other steps that this step depends on."""
    names = {each.name for each in steps}
    return [each.task for each in step.task.depends_on if each.task in names]


def _find_cycle(waiting: Mapping[str, Sequence[str]]) -> list[str]:
    """Return a dependency cycle, with its first name repeated at the end, or [] if none exists."""
    done: set[str] = set()

    def walk(name: str, path: list[str]) -> list[str]:
        if name in path:
            return [*path[path.index(name) :], name]
        if name in done:
            return []
        for other in waiting[name]:
            if found := walk(other, [*path, name]):
                return found
        done.add(name)
        return []

    return next((found for name in waiting if (found := walk(name, []))), [])


def without_steps(task: TaskDefinition, steps: Sequence[ScheduleStep]) -> TaskDefinition:
    """Return a copy of a step's task without its dependencies on other steps.

    Those dependencies refer to different tasks in each run of the schedule.
    """
    names = {each.name for each in steps}
    common = TaskDefinition()
    common.CopyFrom(task)
    del common.depends_on[:]
    common.depends_on.extend(each for each in task.depends_on if each.task not in names)
    return common


def slot_dependencies(
    depends_on: Sequence[Dependency], guids: Mapping[str, str]
) -> tuple[list[Dependency], list[Dependency]]:
    """Resolve a step's dependencies on other steps to the task guids of one run of the schedule.

    `guids` maps each step's name to the guid of its task in that run. Return two lists: all
    dependencies, and only the dependencies on other steps.
    """
    every, own = [], []
    for each in depends_on:
        if each.task in guids:
            each = Dependency(task=guids[each.task], condition=each.condition)
            own.append(each)
        every.append(each)
    return every, own

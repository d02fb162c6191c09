"""Derives the task of `compose run` from a service's definition. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeMap, ComposeText
from diegod.specs.compose.service import ComposeService
from diegod.specs.compose.storage.anonymous_volumes import make_ephemeral
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.definition_pb2 import LrpDefinition, RunAction, SecretReference, TaskDefinition

#: Marks a task of `compose run`.
ONE_OFF_TAG = "compose.oneoff"
#: Fields that both kinds of definition have, but that a one-off container does not inherit.
_NOT_INHERITED = ("task_guid", "name", "depends_on")


@dataclass(frozen=True)
class RunOverrides:
    guid: str
    command: Sequence[str] = ()
    entrypoint: Sequence[str] | None = None  # empty: the container has no entrypoint
    user: str = ""
    working_dir: str = ""
    environment: Mapping[str, str] = field(default_factory=dict)


def one_off_task(service: ComposeService, overrides: RunOverrides) -> TaskDefinition:
    task = _inherited(service.definition)
    make_ephemeral(task)
    task.task_guid = valid_name(overrides.guid)
    task.metric_tags[ONE_OFF_TAG] = "true"
    task.environment_variables.update(overrides.environment)
    for secret in task.secrets:
        secret.on_change = SecretReference.NOTHING
    run = task.action.run
    run.user, run.dir = overrides.user or run.user, overrides.working_dir or run.dir
    _set_command(run, service, overrides)
    return task


def _inherited(definition: LrpDefinition | TaskDefinition) -> TaskDefinition:
    shared = set(TaskDefinition.DESCRIPTOR.fields_by_name).difference(_NOT_INHERITED)
    task = TaskDefinition(
        **{f.name: value for f, value in definition.ListFields() if f.name in shared}
    )
    if task.HasField("container"):  # the client decides about the input of a one-off container
        task.container.tty = task.container.keep_stdin_open = False
        task.container.discard_output = False  # the client reads the output from the log
    if task.HasField("placement"):
        task.placement.max_per_cell = task.placement.max_per_zone = 0
    return task


def _set_command(run: RunAction, service: ComposeService, overrides: RunOverrides) -> None:
    """Set the command. As in Docker Compose, a new entrypoint clears the service's command."""
    if overrides.entrypoint is None and not overrides.command:
        return
    entrypoint = overrides.entrypoint
    if entrypoint is None and (given := service.fields.get("entrypoint")) is not None:
        entrypoint = values.words(given)
    if entrypoint is None:
        run.path, run.args[:] = "", overrides.command
    else:
        words = [*entrypoint, *overrides.command] or [""]
        run.path, run.args[:] = words[0], words[1:]


def healthy_dependencies(service: ComposeService) -> list[str]:
    """Return the services that must be healthy before this one starts."""
    given = service.fields.get("depends_on")
    found = []
    for name, settings in given.members.items() if isinstance(given, ComposeMap) else ():
        condition = settings.get("condition") if isinstance(settings, ComposeMap) else None
        if isinstance(condition, ComposeText) and condition.text == "service_healthy":
            found.append(name)
    return found

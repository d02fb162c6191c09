"""Converts the fields of a service's process: its command, user, environment, input and labels."""

from diegod.models import limits
from diegod.specs.compose.files import values
from diegod.specs.compose.files.command_lines import split_command
from diegod.specs.compose.files.environment import ServiceVariables, surprises
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposePart,
    ComposeText,
    mapping,
)
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.specs.expansion import size_of
from diegod.v1.definition_pb2 import TaskDefinition

_CPU_PERIOD_US = 100_000  # the kernel's default
#: The other tags are for diegod's own `compose.` tags.
_LABELS_MAX = limits.TAGS_MAX - 8


def command(service: ComposeService, part: ComposePart, path: str) -> None:
    """Read `command`: the arguments of the file's entrypoint, or else of the image's."""
    run, given = service.definition.action.run, _words(service, part, path)
    entrypoint_part = service.fields.get("entrypoint")
    if entrypoint_part is None:
        run.args[:] = given
    elif any(entry := values.words(entrypoint_part)):
        run.args[:] = [*entry[1:], *given]
    elif given:
        run.path, run.args[:] = given[0], given[1:]


def entrypoint(service: ComposeService, part: ComposePart, path: str) -> None:
    run, given = service.definition.action.run, _words(service, part, path)
    arguments = service.fields.get("command")
    if any(given):
        run.path = given[0]
        if arguments is None:
            run.args[:] = given[1:]
    elif arguments is None or not values.words(arguments):
        raise ComposeError("with an empty entrypoint, `command` is required")


def _words(service: ComposeService, part: ComposePart, path: str) -> list[str]:
    words = values.words(part)
    if isinstance(part, ComposeText) and (ignored := split_command(values.text(part)).ignored):
        why = f"the command ends before the unquoted {ignored[0]}, as in Compose: use `sh -c '…'`"
        service.changed(part, path, why)
    return words


def environment(service: ComposeService, part: ComposePart, path: str) -> None:
    """Reads both `environment` and `env_file`, at the first of them that the service has."""
    if path == "env_file" and service.fields.get("environment"):
        return
    for name, value in variables_of(service).environment().items():
        if value is not None:
            service.definition.environment_variables[name] = value
    for name, given, why in surprises(part) if path == "environment" else ():
        service.changed(given, f"{path}.{name}", why)


def variables_of(service: ComposeService) -> ServiceVariables:
    around = service.around
    return ServiceVariables(
        service.path, service.fields, around.files, around.variables, service.log
    )


def user(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.action.run.user = values.text(part)


def working_dir(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.action.run.dir = values.text(part)


def terminal(service: ComposeService, part: ComposePart, path: str) -> None:
    """Reads `tty` and `stdin_open`, which keep a shell or a development server from exiting."""
    if not values.truth(part):
        return
    if isinstance(service.definition, TaskDefinition):
        why = "a job has no input or terminal: use `diegod compose run` to interact with it"
        service.left_out(part, path, why)
    elif path == "tty":
        service.definition.container.tty = True
    else:
        service.definition.container.keep_stdin_open = True


def cpu_quota(service: ComposeService, part: ComposePart, path: str) -> None:
    """Reads `cpu_quota` and `cpu_period`, whose ratio is a number of CPUs."""
    quota, period = (
        values.number(given) if (given := service.fields.get(key)) else 0
        for key in ("cpu_quota", "cpu_period")
    )
    if quota > 0 and not service.fields.get("cpus"):
        percent = round(100 * quota / (period if period > 0 else _CPU_PERIOD_US))
        service.definition.container.cpu_percent = min(max(1, percent), 2**32 - 1)


def logging(service: ComposeService, part: ComposePart, path: str) -> None:
    settings = mapping(part)
    if (driver := settings.get("driver")) and values.text(driver) == "none":
        service.definition.container.discard_output = True
    elif settings.members:
        why = "cells store and rotate the logs: read them with `diegod compose logs`"
        service.left_out(part, path, why)


def stop_signal(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.stop_signal = values.text(part).upper().removeprefix("SIG")


def stop_grace_period(service: ComposeService, part: ComposePart, path: str) -> None:
    service.definition.stop_timeout_ms = values.time_ms(part)


def labels(service: ComposeService, part: ComposePart, path: str) -> None:
    """Reads both `labels` and `label_file`. The labels that fit are stored as `metric_tags`."""
    if path == "label_file" and service.fields.get("labels"):
        return
    service.labels = variables_of(service).labels()
    tags = service.definition.metric_tags
    for name, value in service.labels.items():
        fits = name and name.isascii() and name.isprintable() and " " not in name
        if not fits or len(name) > limits.NAME_BYTES_MAX or len(tags) >= _LABELS_MAX:
            why = "the name is not valid in `metric_tags`, or there are too many labels"
            service.left_out(part, f"{path}.{name}", why)
        elif size_of(value) > limits.METRIC_TAG_VALUE_BYTES_MAX:
            service.left_out(part, f"{path}.{name}", "the value is too long for `metric_tags`")
        else:
            tags[name] = value


PROGRAM_FIELDS: dict[str, ServiceFieldReader] = {
    "entrypoint": entrypoint,
    "command": command,
    "environment": environment,
    "env_file": environment,
    "user": user,
    "working_dir": working_dir,
    "tty": terminal,
    "stdin_open": terminal,
    "logging": logging,
    "stop_signal": stop_signal,
    "stop_grace_period": stop_grace_period,
    "labels": labels,
    "label_file": labels,
    "cpu_quota": cpu_quota,
    "cpu_period": cpu_quota,
}

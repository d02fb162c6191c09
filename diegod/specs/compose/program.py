"""Converts a service's image, build, command, user, environment, labels and restart policy."""

from diegod.models import limits
from diegod.models.definitions.image_reference import full_name
from diegod.specs.compose import values
from diegod.specs.compose.environment import ServiceVariables, surprises
from diegod.specs.compose.machine_files import SourceKind
from diegod.specs.compose.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    ComposeText,
    is_nothing,
    named,
)
from diegod.specs.compose.service import ComposeService, ImageBuild, ServiceFieldReader
from diegod.specs.expansion import size_of

#: Nobody writes it.
_DOCKERS = "docker.io/library/"
_ONLY_HERE = "a build supports only context, dockerfile, args and target"
#: The other tags are for diegod's own `compose.` tags.
_LABELS_MAX = limits.TAGS_MAX - 8


def image(service: ComposeService, part: ComposePart, path: str) -> None:
    """With `build` it is the name of what is built."""
    if "build" not in service.fields.members:
        service.definition.rootfs = f"docker://{values.text(part)}"


def build(service: ComposeService, part: ComposePart, path: str) -> None:
    given = part if isinstance(part, ComposeMap) else None
    context = given.get("context") if given else part
    folder = values.text(context) if context else "."
    if "://" in folder or folder.startswith("git@"):
        found = "remote build contexts are not supported: clone it, and use the local directory"
        raise ComposeError(found, part.place)
    where = service.around.files.path(part.place.folder, folder)
    if service.around.files.kind(where) is not SourceKind.FOLDER:
        raise ComposeError(f"{where}: no such directory", part.place)
    said = service.fields.get("image")
    name = values.text(said) if said else f"{service.around.project}-{service.name}".lower()
    complete = full_name(name)
    if not complete:
        raise ComposeError(f'"{name}" is not a valid image name: set a different one with `image`')
    settings = given.members if given else {}
    arguments = [
        (
            key,
            values.text(value) if not is_nothing(value) else service.around.variables.get(key, ""),
        )
        for key, value in named(settings.get("args", ComposeText(None, part.place)))
    ]
    texts = {key: given.get(key) if given else None for key in ("dockerfile", "target")}
    dockerfile, target = (values.text(each) if each else "" for each in texts.values())
    service.build = ImageBuild(
        complete.rpartition(":")[0].removeprefix(_DOCKERS),
        where,
        dockerfile,
        tuple(arguments),
        target,
    )
    service.definition.rootfs = f"docker://{complete}"
    for key, value in settings.items():
        if key == "dockerfile_inline":
            why = "`dockerfile_inline` is not supported: save it to a file, and set `dockerfile`"
            raise ComposeError(why, value.place)
        if key not in ("context", "args", *texts):
            service.left_out(value, f"{path}.{key}", _ONLY_HERE)


def command(service: ComposeService, part: ComposePart, path: str) -> None:
    """Behind the entry point of the file, if there is one; else behind the image's own."""
    run, given = service.definition.action.run, values.words(part)
    if service.fields.get("entrypoint") is None:
        run.args[:] = given
        return
    entry = values.words(service.fields.members["entrypoint"])
    if entry:
        run.args[:] = [*entry[1:], *given]
    elif given:
        run.path, run.args[:] = given[0], given[1:]


def entrypoint(service: ComposeService, part: ComposePart, path: str) -> None:
    run, given = service.definition.action.run, values.words(part)
    if given:
        run.path = given[0]
        if service.fields.get("command") is None:
            run.args[:] = given[1:]
    elif not is_nothing(part) and service.fields.get("command") is None:
        raise ComposeError(
            "an empty entrypoint clears the image's command, so `command` is required"
        )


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
    if values.truth(part):
        cure = (
            "to open a terminal in the running container, use `diegod exec -it "
            f"{service.name} -- sh`"
        )
        service.left_out(part, path, cure)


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
    "image": image,
    "build": build,
    "entrypoint": entrypoint,
    "command": command,
    "environment": environment,
    "env_file": environment,
    "user": user,
    "working_dir": working_dir,
    "tty": terminal,
    "stdin_open": terminal,
    "stop_signal": stop_signal,
    "stop_grace_period": stop_grace_period,
    "labels": labels,
    "label_file": labels,
}

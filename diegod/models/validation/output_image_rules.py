"""Validates the `output_image` of a task."""

from collections.abc import Iterator

from diegod.models.definitions.image_reference import registry_image
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.models.validation.mount_rules import clean_path, mount_point
from diegod.v1.definition_pb2 import TaskDefinition


def output_image(path: str, task: TaskDefinition) -> Iterator[Problem]:
    output = task.output_image
    yield from [*mount_point(f"{path}.directory", output.directory)] or _overlaps(path, task)
    if output.oci_layout:
        for field, _ in output.ListFields():
            if field.name not in ("directory", "oci_layout"):
                yield Problem(f"{path}.{field.name}", "cannot be used with oci_layout")
        return
    if output.base and registry_image(output.base) is None:
        yield Problem(f"{path}.base", "must be of the form docker://[HOST/]NAME[:TAG]")
    elif registry_image(output.base or task.rootfs) is None:
        yield Problem(f"{path}.base", "is required, because rootfs is not a docker:// image")
    yield from rules.environment(f"{path}.environment_variables", output.environment_variables)
    if output.working_dir:
        yield from rules.absolute_path(f"{path}.working_dir", output.working_dir)
    yield from rules.user(f"{path}.user", output.user)
    yield from rules.arguments(f"{path}.command", output.command)


def _overlaps(path: str, task: TaskDefinition) -> Iterator[Problem]:
    directory = clean_path(task.output_image.directory)
    for field in ("volume_mounts", "volume_mounted_files", "secrets"):
        for number, mount in enumerate(getattr(task, field)):
            if f"{clean_path(mount.path)}/".startswith(f"{directory}/"):
                why = f"must be outside {path}.directory: mounts do not become part of the image"
                yield Problem(f"{field}[{number}].path", why)

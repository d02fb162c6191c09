"""Validates `volume_mounted_files`: small files whose content is part of the definition."""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.models.validation.secret_rules import file_mode, file_path, path_components
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

DEFAULT_FILE_MODE = "0444"


def mounted_files(path: str, definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    files = definition.volume_mounted_files
    if len(files) > limits.MOUNTED_FILES_MAX:
        allowed = limits.MOUNTED_FILES_MAX
        yield Problem(path, f"{len(files)} files, at most {allowed} are allowed")
        return
    taken = {
        path_components(each.path): f"secrets[{number}]"
        for number, each in enumerate(definition.secrets)
        if each.path
    }
    for number, file in enumerate(files):
        here = f"{path}[{number}]"
        yield from rules.required(f"{here}.path", file.path)
        if file.path:
            yield from file_path(f"{here}.path", file.path)
            place = path_components(file.path)
            if place in taken:
                yield Problem(f"{here}.path", f"is already used by {taken[place]}")
            taken.setdefault(place, here)
        yield from file_mode(f"{here}.mode", file.mode)
        yield from rules.user(f"{here}.owner", file.owner)

"""The source as a push presents it to builders, and the ways in which they read its files."""

import json
import posixpath
import tomllib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from diegod.builders.workspace import Workspace
from diegod.contracts.builder import APP_DIRECTORY, BuildError, Source
from diegod.v1.app_pb2 import BuildSteps

_PROCFILE = "Procfile"


@dataclass(frozen=True)
class FoundData:
    """Data that an app's settings or Dockerfile put outside its volumes. It is not a guess."""

    directory: str  # in the container
    note: str  # the plan's note about it
    needs_change: bool  # a volume at `directory` is not enough


@dataclass
class AppSource:
    """Implements `Source`. Its Procfile also has the commands of the manifest and of the flags."""

    files: Source
    commands: Mapping[str, str] = field(default_factory=dict)  # by process type
    variables: Mapping[str, str] = field(default_factory=dict)  # a secret has the value ""
    buildpacks: Sequence[str] = ()  # the languages of the manifest's buildpacks
    name: str = "APP"
    directory: str = APP_DIRECTORY  # where the source is in the image
    volume_paths: Sequence[str] = ()  # where the app's volumes are mounted
    steps: BuildSteps = field(default_factory=BuildSteps)  # from the manifest's `build`
    base_image: str = ""  # the app's own
    workspace: Workspace | None = None
    hidden: Collection[str] = ()  # the files that .dockerignore lists, which no site serves
    copied_paths: Sequence[str] = ()  # the destinations of a Dockerfile's COPY and ADD
    #: The builders add to it. A copy of this object shares the list.
    found_data: list[FoundData] = field(default_factory=list)
    #: The files and version manager tools that a builder has looked up.
    consulted: set[str] = field(default_factory=set, init=False)

    def paths(self) -> Collection[str]:
        return self._paths

    def read_text(self, path: str) -> str | None:
        self.consulted.add(path)
        if path == _PROCFILE and self.commands:
            lines = ((name, text.replace("\n", "; ")) for name, text in self.commands.items())
            return "".join(f"{name}: {command}\n" for name, command in lines)
        return self.files.read_text(path)

    @cached_property
    def _paths(self) -> Collection[str]:
        paths = self.files.paths()
        return dict.fromkeys([*paths, _PROCFILE]).keys() if self.commands else paths


@dataclass
class DirectorySource:
    """Implements `Source` for a directory of another source."""

    files: Source
    prefix: str  # empty, or ending in a slash

    def paths(self) -> Collection[str]:
        return self._paths

    def read_text(self, path: str) -> str | None:
        return self.files.read_text(posixpath.normpath(self.prefix + path))

    @cached_property
    def _paths(self) -> Collection[str]:
        inside = (path for path in self.files.paths() if path.startswith(self.prefix))
        return dict.fromkeys(path.removeprefix(self.prefix) for path in inside).keys()


def app_source(source: Source) -> AppSource:
    """Wrap a plain source, which has no manifest and no variables, in an `AppSource`."""
    return source if isinstance(source, AppSource) else AppSource(source)


def build_command(source: Source) -> str:
    return app_source(source).steps.command


def procfile_commands(source: Source) -> dict[str, str]:
    lines = (line.partition(":") for line in readable_text(source, _PROCFILE).split("\n"))
    return {
        name.strip(): command.strip()
        for name, _, command in lines
        if command.strip() and not name.lstrip().startswith(("#", "//"))
    }


def has_processes(source: Source) -> bool:
    """Whether the app's own commands replace the detected ones."""
    return bool(procfile_commands(source).keys() - {"release"})


def first_path(source: Source, *candidates: str) -> str:
    return next((path for path in candidates if path in source.paths()), "")


def readable_text(source: Source, path: str) -> str:
    """Return "" for a file that is missing or unreadable. Detection never raises."""
    try:
        return source.read_text(path) or ""
    except BuildError:
        return ""


def read_json(source: Source, path: str) -> dict[str, Any]:
    """Return the object in a file, which is empty if the file is missing. Raises BuildError."""
    text = source.read_text(path)
    try:
        fields = {} if text is None else json.loads(text, parse_int=float)
    except json.JSONDecodeError as error:
        raise BuildError(
            f"{path}:{error.lineno}:{error.colno}: invalid JSON ({error.msg}). "
            "JSON allows no comments and no trailing commas."
        ) from None
    except RecursionError:
        raise BuildError(f"{path} is nested too deeply. Remove the nested values.") from None
    if not isinstance(fields, dict):
        raise BuildError(f"{path} must contain a JSON object.")
    return fields


def read_toml(source: Source, path: str) -> dict[str, Any]:
    """Return the tables of a file, which are empty if the file is missing. Raises BuildError."""
    try:
        return tomllib.loads(source.read_text(path) or "")
    except (ValueError, RecursionError) as error:
        raise BuildError(f"{path} is not valid TOML: {error}") from None


def value_at(document: Any, key: str) -> Any:
    """Return the value of a dotted key, or None."""
    for name in key.split("."):
        document = document.get(name) if isinstance(document, dict) else None
    return document


def text_at(document: Any, key: str) -> str:
    value = value_at(document, key)
    return value if isinstance(value, str) else ""


def table_at(document: Any, key: str) -> dict[str, Any]:
    value = value_at(document, key)
    return value if isinstance(value, dict) else {}


def list_at(document: Any, key: str) -> list[Any]:
    value = value_at(document, key)
    return value if isinstance(value, list) else []

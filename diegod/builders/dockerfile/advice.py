"""Reports what would break or lose data in an app with a Dockerfile. Pure."""

import posixpath
import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from diegod.builders.app_source import AppSource
from diegod.builders.dockerfile.instructions import Instruction, expand
from diegod.builders.dockerfile.recipe import Recipe
from diegod.builders.dockerfile.stages import Stage, image_stages, needed_stages, parse_stages
from diegod.builders.guesses import guess
from diegod.builders.node.sqlite import sqlite_advice
from diegod.builders.php.laravel import laravel_advice
from diegod.builders.php.symfony import symfony_advice
from diegod.builders.python.django_settings import django_storage_advice
from diegod.builders.python.start_command import manage_file
from diegod.builders.ruby.rails import rails_advice
from diegod.builders.storage_advice import UNKNOWN_DIRECTORY, holds_code, storage_advice
from diegod.contracts.builder import BuildError
from diegod.models.definitions.container_data import unmounted_data

_FRAMEWORKS = (rails_advice, laravel_advice, symfony_advice, django_storage_advice)
#: A URL or a here-document does not match.
_LITERAL_PATH = re.compile(r"[\w./@+ -]+")


@dataclass
class _Image:
    """The image settings in the Dockerfile. Those of the base image are unknown."""

    working_directory: str = ""
    source_directory: str = ""  # the destination of `COPY .`
    variables: dict[str, str] = field(default_factory=dict)
    volumes: list[str] = field(default_factory=list)
    copied_paths: list[str] = field(default_factory=list)
    entrypoint: Instruction | None = None


def dockerfile_advice(
    app: AppSource, recipe: Recipe, arguments: Mapping[str, str], is_uploaded: Callable[[str], bool]
) -> Iterator[str]:
    stages = recipe_stages(recipe, arguments)
    image, app = _final_image(stages), source_in_image(app, recipe, arguments)
    for each, path in missing_sources(recipe, arguments, is_uploaded):
        yield (
            f"Dockerfile:{each.line}: {each.keyword} will fail, because {path} is missing "
            "or not uploaded. Create it before the push, check the ignore files, set "
            "`build.context` in manifest.yml, or specify --builder NAME "
            "to build without the Dockerfile."
        )
    if image.entrypoint:
        yield from _entrypoint_advice(app, image.entrypoint)
    for advise in _FRAMEWORKS:
        yield from advise(app)
    declared = (x for x in image.volumes if x.startswith("/") and not holds_code(app, x))
    for path in unmounted_data(declared, ()):
        yield from storage_advice(app, f"The Dockerfile's VOLUME {path} is", path, is_named=True)
    if not image.volumes:
        yield from sqlite_advice(app)


def source_in_image(app: AppSource, recipe: Recipe, arguments: Mapping[str, str]) -> AppSource:
    """Return the source with the paths and the variables that the Dockerfile gives it."""
    image = _final_image(recipe_stages(recipe, arguments))
    # The Dockerfile may copy only the subdirectory that has the Django project.
    likely = "" if posixpath.dirname(manage_file(app)) else image.working_directory
    return replace(
        app,
        directory=image.source_directory or likely or UNKNOWN_DIRECTORY,
        variables={**image.variables, **app.variables},
        copied_paths=image.copied_paths,
    )


def recipe_stages(
    recipe: Recipe, arguments: Mapping[str, str], arch: str = "amd64"
) -> Sequence[Stage]:
    try:
        return parse_stages(recipe.path, recipe.text, arguments, arch)
    except BuildError:  # the build reports it
        return ()


def _final_image(stages: Sequence[Stage]) -> _Image:
    image = _Image()
    for stage in image_stages(stages):
        for each in stage.instructions:
            variables = stage.variables | image.variables
            if each.keyword == "ENTRYPOINT":
                image.entrypoint = each
            elif words := [expand(word, variables) for word in each.arguments]:
                _apply(image, each, words)
    return image


def _apply(image: _Image, instruction: Instruction, words: list[str]) -> None:
    destination = posixpath.join(image.working_directory, words[-1])
    if instruction.keyword == "WORKDIR":
        image.working_directory = posixpath.join("/", destination)
    elif instruction.keyword == "VOLUME":
        image.volumes += words
    elif instruction.keyword == "ENV" and "=" not in words[0]:
        image.variables[words[0]] = " ".join(words[1:])
    elif instruction.keyword == "ENV":
        image.variables.update(word.partition("=")[::2] for word in words)
    elif instruction.keyword in ("COPY", "ADD"):
        image.copied_paths.append(posixpath.join(UNKNOWN_DIRECTORY, destination))
        if {".", "./"} & {*instruction.context_sources} and destination.startswith("/"):
            image.source_directory = posixpath.normpath(destination)


def missing_sources(
    recipe: Recipe, arguments: Mapping[str, str], is_uploaded: Callable[[str], bool]
) -> list[tuple[Instruction, str]]:
    """Return the sources of COPY and ADD that are not uploaded, whatever the cell's processor."""
    declared = recipe.declared()
    found = [
        [
            (each, path)
            for stage in needed_stages(recipe_stages(recipe, arguments, arch))
            for each in stage.instructions
            for path in _required_paths(each, stage.variables, declared)
            if not is_uploaded(posixpath.normpath(f"/{path}").lstrip("/"))
        ]
        for arch in ("amd64", "arm64")
    ]
    return found[0] if all(found) else []


def _required_paths(
    instruction: Instruction, variables: Mapping[str, str], declared: set[str]
) -> Iterator[str]:
    """Yield each source, or its directory if it has a wildcard or a variable that is not an ARG."""
    for word in instruction.context_sources:
        unknown = dict.fromkeys({*re.findall(r"\$\{?(\w+)", word)} - declared, "*")
        path, *rest = re.split(r"[*?[]", expand(word, {**unknown, **variables}))
        if rest:  # among several sources, a wildcard may match nothing
            path = posixpath.dirname(path) if len(instruction.context_sources) == 1 else ""
        if _LITERAL_PATH.fullmatch(path):
            yield path


def _entrypoint_advice(app: AppSource, entrypoint: Instruction) -> Iterator[str]:
    if not (words := entrypoint.arguments):
        return
    program = re.compile(rf"(?<![\w.-]){re.escape(posixpath.basename(words[0]))}(?![\w.-])")
    if names := [name for name, command in app.commands.items() if not program.search(command)]:
        prefix = shlex.join(words) if entrypoint.words[0].startswith("[") else " ".join(words)
        yield guess(
            f"Dockerfile:{entrypoint.line}: ENTRYPOINT does not run for {', '.join(names)}, "
            "because a command in the Procfile or the manifest replaces it. To run it, put it "
            f"before the command: `{names[0]}: {prefix} {app.commands[names[0]]}`"
        )

"""Reads the Dockerfile of a push, and decides whether it and the Procfile apply."""

import os
import re
import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from diegod.builders.app_source import AppSource
from diegod.builders.dockerfile.advice import dockerfile_advice, missing_sources, recipe_stages
from diegod.builders.dockerfile.image_files import BUILD_OUTPUT, absent_paths, image_command
from diegod.builders.dockerfile.recipe import Recipe, read_recipe
from diegod.builders.selection import choose_builder
from diegod.client.sources import SourceTree, scan_source
from diegod.client.sources.scanning import DOCKERFILE
from diegod.contracts.builder import BuildError
from diegod.deploy.apps.source_root import docker_context
from diegod.deploy.apps.targets import PushTarget
from diegod.models.hints.invisible_characters import in_one_line
from diegod.specs.apps.config import commands_of, merge_commands
from diegod.specs.apps.definitions import DOCKERFILE_BUILDER
from diegod.specs.apps.procfile import WEB, Procfile
from diegod.v1.app_pb2 import AppConfig, BuildSteps, Release

_NOTE_CHARACTERS_MAX = 1000


def scan_context(target: PushTarget, steps: BuildSteps) -> tuple[SourceTree, Recipe]:
    name = steps.dockerfile or DOCKERFILE
    if not (target.directory / name).is_file():
        fix = "Correct build.dockerfile" if steps.dockerfile else "Add it, or use --builder auto"
        raise BuildError(f"{target.directory / name} does not exist. {fix}")
    context = docker_context(target.directory, steps, name)
    file = Path(os.path.normpath(Path(os.path.realpath(target.directory), name)))
    if not file.is_relative_to(context):
        raise BuildError(
            f"{name} is outside the build's context. Set `build.context` in the manifest"
        )
    path = file.relative_to(context).as_posix()
    source = scan_source(
        context, for_dockerfile=True, dockerfile=path, private=target.private_files
    )
    return source, read_recipe(source, path, steps.target)


def dockerfile_notes(
    app: AppSource, recipe: Recipe, source: SourceTree, specified: AppConfig, reason: str
) -> Iterator[str]:
    arguments = specified.build.environment_variables
    for note in dockerfile_advice(app, recipe, arguments, source.may_contain):
        yield in_one_line(note, _NOTE_CHARACTERS_MAX)
    if app.buildpacks and reason == DOCKERFILE:
        yield "The Dockerfile replaces the manifest's buildpack, unless you set `build.builder`."
    if app.steps.command or app.steps.packages or app.steps.extras:
        yield "Not applied to a Dockerfile: the manifest's build.command, packages and extras."


def unbuilt_output(recipe: Recipe, context: SourceTree, specified: AppConfig) -> str:
    """Describe a build's output that the Dockerfile copies and the context lacks, or return "".

    Such a Dockerfile only packages what a CI job has compiled.
    """
    arguments = specified.build.environment_variables
    for each, path in missing_sources(recipe, arguments, context.may_contain):
        is_output = any(map(BUILD_OUTPUT.fullmatch, (path, each.arguments[-1])))
        is_for_platform = re.search(r"\$\{?TARGET(OS|ARCH|PLATFORM)", " ".join(each.words))
        if (is_output or is_for_platform) and not os.path.lexists(f"{context.directory}/{path}"):
            return (
                f"line {each.line} copies {in_one_line(path, 200)}, which does not exist. "
                "To use the Dockerfile, create that path before the push."
            )
    return ""


def has_language_builder(app: AppSource, previous: str) -> bool:
    """A static site does not count, because it would lose the Dockerfile's web server."""
    try:
        return choose_builder(app, previous=previous).name != "static"
    except BuildError:
        return False


def procfile_for_image(
    procfile: Procfile,
    recipe: Recipe,
    context: SourceTree,
    specified: AppConfig,
    current: Release | None,
) -> Procfile:
    """Return the Procfile with notes. It is empty if it was written for another directory layout.

    `current` is None for a new app.
    """
    stages = recipe_stages(recipe, specified.build.environment_variables)
    written, effective = merge_commands({}, procfile), commands_of(specified)
    declared = commands_of(specified.manifest)
    used = {k: v for k, v in written.items() if effective.get(k) == v != declared.get(k)}
    absent = [
        (name, path)
        for name, command in used.items()
        for path in absent_paths(stages, context, context.may_contain, command)
    ]
    own = image_command(stages) if WEB in written else []
    if absent:
        name, path = absent[0]
        why = f"its {name} command needs {in_one_line(path, 200)}, which the image does not have"
        if own and not _runs_procfile(current):
            note = (
                f"The Procfile ({', '.join(used)}) is not used, because {why}. To run other "
                "commands than the image's, set `command`, `processes` or `release-command` in "
                "manifest.yml."
            )
            return Procfile({}, notes=(note,))
        note = f"The Procfile is used, but {why}. Correct the command, or remove it."
    elif own and used and not (_runs_procfile(current) or Path(own[-1]).name in written[WEB]):
        note = (
            f"The Procfile ({', '.join(used)}) is used. To run only the image's own command "
            f"({in_one_line(shlex.join(own), 200)}), remove the Procfile."
        )
    else:
        return procfile
    return replace(procfile, notes=(*procfile.notes, note))


def _runs_procfile(current: Release | None) -> bool:
    if current is None or current.builder != DOCKERFILE_BUILDER:
        return False
    return any((current.source.commands or commands_of(current.config)).values())

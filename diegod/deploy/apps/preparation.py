"""Reads a source directory, and decides how it is built and run. It does not use the cluster."""

import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from diegod.builders.app_source import AppSource
from diegod.builders.database_variables import JAVA_VARIABLES, database_variables
from diegod.builders.detection import FIRST_BUILDERS
from diegod.builders.dockerfile.advice import source_in_image
from diegod.builders.dockerfile.recipe import Recipe
from diegod.builders.selection import choose_builder
from diegod.client.sources import SourceError, SourceTree, scan_source
from diegod.client.sources.scanning import DOCKERFILE
from diegod.contracts.builder import BuildError, BuildPlan
from diegod.deploy.apps.dockerfile_source import (
    dockerfile_notes,
    has_language_builder,
    procfile_for_image,
    scan_context,
    unbuilt_output,
)
from diegod.deploy.apps.manifest_file import read_app_file
from diegod.deploy.apps.private_data import hide_private_data
from diegod.deploy.apps.source_identity import git_output
from diegod.deploy.apps.source_notes import (
    app_json_notes,
    checkout_notes,
    omitted_access_rules,
    omitted_hooks,
)
from diegod.deploy.apps.source_root import (
    find_workspace,
    scan_workspace,
    unused_workspace_notes,
)
from diegod.deploy.apps.targets import PushTarget
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.bindings import BindingRequest, apply_requests
from diegod.specs.apps.config import (
    AUTO,
    IMAGE_COMMAND,
    AppConfigError,
    MergedConfig,
    commands_of,
    merge_commands,
    merge_config,
)
from diegod.specs.apps.copy_values import retain_own_values
from diegod.specs.apps.definitions import DOCKERFILE_BUILDER
from diegod.specs.apps.procfile import PROCFILE, Procfile, ProcfileError, parse_procfile
from diegod.specs.apps.profile_scripts import add_profile_scripts
from diegod.v1.app_pb2 import AppConfig, AppProcess, Release
from diegod.v1.record_pb2 import DesiredLrp


@dataclass(frozen=True)
class PreparedPush:
    config: AppConfig
    notes: Sequence[str]
    description: str  # of the release
    builder: str = ""  # empty for an image of a manifest, which also has no source
    source: SourceTree | None = None
    plan: BuildPlan | None = None  # None for a Dockerfile
    reason: str = ""  # why the builder was chosen
    recipe: Recipe | None = None  # only for a Dockerfile
    directory: Path | None = None  # of the app. The source can be a directory above it
    member: str = ""  # the app's directory in the source, if that is a workspace
    commit: str = ""  # of the checkout
    app: AppSource | None = None  # the source, with its place in the image
    gets_volumes: bool = False  # for recognised data, as in the first push of an app
    #: Those of the Procfile or the builder, without the manifest's.
    commands: Mapping[str, str] = field(default_factory=lambda: IMAGE_COMMAND)


def prepare_push(
    target: PushTarget,
    current: Release | None,
    flags: AppConfig,
    unset: Sequence[str],
    present: AppConfig | None = None,
    bindings: Sequence[BindingRequest] = (),
    lrps: Sequence[DesiredLrp] = (),
) -> PreparedPush:
    """Decide how the source is built and run. Raises DeployError.

    `current` is the app's release. `present` has the app's volumes and schedules, so that no note
    suggests them again.
    """
    previous = current.config if current else AppConfig()

    def merge(detected: Mapping[str, str], procfile: Procfile | None) -> MergedConfig:
        merged = merge_config(
            previous=previous,
            detected=detected,
            procfile=procfile,
            manifest=target.manifest,
            flags=flags,
            unset=unset,
        )
        is_copy = previous.is_copy if target.manifest is None else target.is_copy
        notes = retain_own_values(merged.config, previous, flags, unset, lrps) if is_copy else []
        return MergedConfig(merged.config, (*merged.notes, *notes))

    try:
        if not target.image:
            return _from_source(target, current, flags, merge, present or AppConfig(), bindings)
        merged = merge(IMAGE_COMMAND, None)
        merged.config.database_variables.extend(JAVA_VARIABLES)
        notes = [*merged.notes, *apply_requests(merged.config, target.name, bindings)]
        return PreparedPush(merged.config, notes, "push of an image")
    except (SourceError, BuildError, ProcfileError, AppConfigError) as error:
        *details, message = str(error).split("\n")
        raise DeployError(Reason.INVALID_REQUEST, message, details) from None


def _from_source(
    target: PushTarget,
    current: Release | None,
    flags: AppConfig,
    merge: Callable[[Mapping[str, str], Procfile], MergedConfig],
    present: AppConfig,
    bindings: Sequence[BindingRequest],
) -> PreparedPush:
    directory = target.directory
    procfile = _procfile(directory)
    specified = merge(IMAGE_COMMAND, procfile).config
    is_new_app = current is None or current.state != Release.CURRENT
    steps, plan = specified.build.steps, None
    builder, reason = _selected_builder(target, specified)
    kept = current.builder if current and not is_new_app and flags.build.builder != AUTO else ""
    is_detected = reason == DOCKERFILE and kept != DOCKERFILE_BUILDER
    source, recipe, replaced = _scan(target, specified, builder, kept, is_detected=is_detected)
    builder = "" if replaced else builder
    if recipe is not None:
        procfile = procfile_for_image(
            procfile, recipe, source, specified, None if is_new_app else current
        )
        specified = merge(IMAGE_COMMAND, procfile).config
    notes = checkout_notes(source, is_new_app=is_new_app)
    notes += (*source.notes, *omitted_access_rules(source), *_misnamed_procfiles(directory))
    uploaded, workspace = source, None
    if recipe is None and (found := find_workspace(directory, steps.context)):
        uploaded = scan_workspace(*found, source, target.private_files)
        workspace = replace(found[1], files=uploaded)
        notes += (f"The app is built in its workspace, as {workspace.app}.", *uploaded.notes)
    elif recipe is None and not steps.context:
        notes += unused_workspace_notes(directory)
    specified.MergeFrom(present)
    specified.database_variables.extend(database_variables(_app_source(source, specified, target)))
    apply_requests(specified, target.name, bindings)
    app = replace(_app_source(source, specified, target), workspace=workspace)
    if recipe is not None:
        if not source.directory.samefile(directory):
            notes.append(f"The context of {recipe.path} is {source.directory}.")
        notes += dockerfile_notes(app, recipe, source, specified, reason)
        app = source_in_image(app, recipe, specified.build.environment_variables)
    else:
        choice = choose_builder(app, builder, previous=kept)
        builder, reason, plan = choice.name, choice.reason, choice.plan
        member = workspace.app if workspace else ""
        uploaded, unserved = hide_private_data(uploaded, source.private_data, member, builder)
        notes += (*unserved, *plan.notes, *omitted_hooks(source))
        if (directory / (steps.dockerfile or DOCKERFILE)).is_file():
            why = replaced or f"the builder {builder} is selected."
            notes.append(f"The Dockerfile is not used, because {why}")
    if kept not in ("", builder):
        notes.append(f"The builder changes from {kept} to {builder}.")
    detected = plan.processes if plan else IMAGE_COMMAND
    merged = merge(detected, procfile)
    merged.config.database_variables.extend(specified.database_variables)
    notes += apply_requests(merged.config, target.name, bindings)
    if plan is not None and plan.output_directory == ".":
        add_profile_scripts(merged.config, source.paths())
    notes += (*procfile.notes, *merged.notes, *app_json_notes(app, directory, specified))
    own = Path(os.path.realpath(directory)) if recipe else source.directory
    commit, _, short = git_output(own, "rev-parse", "HEAD", "--short", "HEAD").partition("\n")
    return PreparedPush(
        merged.config,
        notes,
        f"push {short}".rstrip(),
        builder,
        uploaded,
        plan,
        reason,
        recipe,
        own,
        workspace.app if workspace else "",
        commit,
        app,
        commands=merge_commands(detected, procfile),
    )


def _scan(
    target: PushTarget, specified: AppConfig, builder: str, kept: str, *, is_detected: bool
) -> tuple[SourceTree, Recipe | None, str]:
    """Return the files, the Dockerfile if it is used, and otherwise why a builder replaces it."""
    if builder != DOCKERFILE_BUILDER:
        return scan_source(target.directory, private=target.private_files), None, ""
    context, recipe = scan_context(target, specified.build.steps)
    if is_detected and (missing := unbuilt_output(recipe, context, specified)):
        files = scan_source(target.directory, private=target.private_files)
        if has_language_builder(_app_source(files, specified, target), kept):
            return files, None, missing
    return context, recipe, ""


def _selected_builder(target: PushTarget, specified: AppConfig) -> tuple[str, str]:
    """Return the builder and the reason. The builder is "" if it must be detected."""
    builder, steps = specified.build.builder, specified.build.steps
    if builder:
        return (
            builder,
            "the manifest" if builder == specified.manifest.build.builder else "--builder",
        )
    if steps.dockerfile or steps.target:
        return DOCKERFILE_BUILDER, "the manifest"
    is_replaced = (
        steps.command
        or steps.packages
        or steps.extras
        or "".join(target.buildpacks[-1:]) in FIRST_BUILDERS
    )
    if (target.directory / DOCKERFILE).is_file() and not is_replaced:
        return DOCKERFILE_BUILDER, DOCKERFILE
    return "", ""


def _app_source(source: SourceTree, config: AppConfig, target: PushTarget) -> AppSource:
    """Return the source for the builders. `config` has only the values that the user specified."""
    secrets = dict.fromkeys((each.environment_variable for each in config.secrets), "")
    owners: list[AppConfig | AppProcess] = [config, *config.processes]
    return AppSource(
        source,
        commands={name: command for name, command in commands_of(config).items() if command},
        variables={**secrets, **config.environment_variables, **config.build.environment_variables},
        buildpacks=target.buildpacks,
        name=target.name,
        steps=config.build.steps,
        base_image=config.build.base_image,
        volume_paths=[each.path for owner in owners for each in owner.volumes],
        hidden={*source.hidden},
    )


def _procfile(directory: Path) -> Procfile:
    """Read the Procfile, even if it is not uploaded: .dockerignore files often list it."""
    path = directory / PROCFILE
    return parse_procfile(read_app_file(path), str(path)) if path.is_file() else Procfile({})


def _misnamed_procfiles(directory: Path) -> Iterator[str]:
    if directory.is_dir() and not (directory / PROCFILE).is_file():
        for path in directory.iterdir():
            if path.name.lower() in ("procfile", "procfile.txt"):
                yield f"{path.name} is not read. Rename it to {PROCFILE}."

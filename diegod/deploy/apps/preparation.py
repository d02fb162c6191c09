"""Reads a source directory, and decides how it is built and run. It does not use the cluster."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from diegod.builders.app_source import AppSource
from diegod.builders.database_variables import JAVA_VARIABLES, database_variables
from diegod.builders.detection import FIRST_BUILDERS
from diegod.builders.dockerfile.advice import dockerfile_advice
from diegod.builders.selection import choose_builder
from diegod.client.sources import SourceError, SourceTree, scan_source
from diegod.client.sources.scanning import DOCKERFILE
from diegod.contracts.builder import BuildError, BuildPlan
from diegod.deploy.apps.manifest_file import read_app_file
from diegod.deploy.apps.source_identity import git_output
from diegod.deploy.apps.source_notes import app_json_notes, checkout_notes, omitted_access_rules
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.invisible_characters import in_one_line
from diegod.specs.apps.bindings import BindingRequest, apply_requests
from diegod.specs.apps.config import (
    AUTO,
    IMAGE_COMMAND,
    AppConfigError,
    MergedConfig,
    commands_of,
    merge_config,
)
from diegod.specs.apps.copy_values import retain_own_values
from diegod.specs.apps.definitions import DOCKERFILE_BUILDER
from diegod.specs.apps.procfile import PROCFILE, Procfile, ProcfileError, parse_procfile
from diegod.specs.apps.profile_scripts import add_profile_scripts
from diegod.v1.app_pb2 import AppConfig, AppProcess, Release
from diegod.v1.record_pb2 import DesiredLrp

_NOTE_CHARACTERS_MAX = 1000


@dataclass(frozen=True)
class PreparedPush:
    config: AppConfig
    notes: Sequence[str]
    description: str  # of the release
    builder: str = ""  # empty for an image of a manifest, which also has no source
    source: SourceTree | None = None
    plan: BuildPlan | None = None  # None for a Dockerfile
    reason: str = ""  # why the builder was chosen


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
    has_dockerfile = (directory / DOCKERFILE).is_file()
    builder, reason, plan = specified.build.builder, "--builder", None
    if builder == specified.manifest.build.builder:
        reason = "the manifest"
    if not builder and has_dockerfile and "".join(target.buildpacks[-1:]) not in FIRST_BUILDERS:
        builder, reason = DOCKERFILE_BUILDER, DOCKERFILE
    if builder == DOCKERFILE_BUILDER and not has_dockerfile:
        raise BuildError(f"{directory / DOCKERFILE} does not exist. Add it, or use --builder auto")
    source = scan_source(
        directory, for_dockerfile=builder == DOCKERFILE_BUILDER, private=target.private_files
    )
    notes = checkout_notes(source, is_new_app=is_new_app)
    notes += (*source.notes, *omitted_access_rules(source), *_misnamed_procfiles(directory))
    specified.MergeFrom(present)
    specified.database_variables.extend(database_variables(_app_source(source, specified, target)))
    apply_requests(specified, target.name, bindings)
    app = _app_source(source, specified, target)
    if builder == DOCKERFILE_BUILDER:
        advice = dockerfile_advice(app, specified.build.environment_variables, source.may_contain)
        notes += (in_one_line(note, _NOTE_CHARACTERS_MAX) for note in advice)
        if target.buildpacks and reason == DOCKERFILE:
            notes.append(
                "The Dockerfile replaces the manifest's buildpack, unless you set `build.builder`."
            )
    else:
        kept = current.builder if current and not is_new_app and flags.build.builder != AUTO else ""
        choice = choose_builder(app, builder, previous=kept)
        builder, reason, plan = choice.name, choice.reason, choice.plan
        notes += plan.notes
        if has_dockerfile:
            notes.append(f"The Dockerfile is not used, because the builder {builder} is selected.")
        if kept not in ("", builder):
            notes.append(f"The builder changes from {kept} to {builder}.")
    merged = merge(plan.processes if plan else IMAGE_COMMAND, procfile)
    merged.config.database_variables.extend(specified.database_variables)
    notes += apply_requests(merged.config, target.name, bindings)
    if plan is not None and plan.output_directory == ".":
        add_profile_scripts(merged.config, source.paths())
    notes += (*procfile.notes, *merged.notes, *app_json_notes(app, directory, specified))
    description = f"push {git_output(source.directory, 'rev-parse', '--short', 'HEAD')}".rstrip()
    return PreparedPush(merged.config, notes, description, builder, source, plan, reason)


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
        volume_paths=[each.path for owner in owners for each in owner.volumes],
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

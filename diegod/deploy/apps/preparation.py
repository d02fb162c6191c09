"""Reads a source directory, and decides how it is built and run. It does not use the cluster."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from diegod.builders.selection import choose_builder
from diegod.client.sources import SourceError, SourceTree, scan_source
from diegod.client.sources.scanning import DOCKERFILE
from diegod.contracts.builder import BuildError, BuildPlan
from diegod.deploy.apps.manifest_file import read_app_file
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.config import IMAGE_COMMAND, AppConfigError, chosen_builder, merge_config
from diegod.specs.apps.definitions import DOCKERFILE_BUILDER
from diegod.specs.apps.procfile import PROCFILE, Procfile, ProcfileError, parse_procfile
from diegod.v1.app_pb2 import AppConfig
from diegod.world.programs import output_of

_GIT_TIMEOUT_S = 5.0


@dataclass(frozen=True)
class PreparedPush:
    config: AppConfig
    notes: Sequence[str]
    description: str  # of the release
    builder: str = ""  # empty for an image of a manifest, which also has no source
    source: SourceTree | None = None
    plan: BuildPlan | None = None  # None for a Dockerfile


def prepare_push(
    target: PushTarget, previous: AppConfig | None, flags: AppConfig, unset: Sequence[str]
) -> PreparedPush:
    """Raises DeployError."""
    try:
        if not target.image:
            return _from_source(target, previous, flags, unset)
        merged = merge_config(
            previous=previous,
            detected=IMAGE_COMMAND,
            manifest=target.manifest,
            flags=flags,
            unset=unset,
        )
        return PreparedPush(merged.config, merged.notes, "push of an image")
    except (SourceError, BuildError, ProcfileError, AppConfigError) as error:
        *details, message = str(error).split("\n")
        raise DeployError(Reason.INVALID_REQUEST, message, details) from None


def _from_source(
    target: PushTarget, previous: AppConfig | None, flags: AppConfig, unset: Sequence[str]
) -> PreparedPush:
    directory, plan = target.directory, None
    has_dockerfile = (directory / DOCKERFILE).is_file()
    builder = chosen_builder(previous, target.manifest, flags)
    builder = builder or (DOCKERFILE_BUILDER if has_dockerfile else "")
    if builder == DOCKERFILE_BUILDER and not has_dockerfile:
        raise BuildError(f"{directory / DOCKERFILE} does not exist. Add it, or use --builder auto")
    source = scan_source(directory, for_dockerfile=builder == DOCKERFILE_BUILDER)
    notes = [*source.notes, *_misnamed_procfiles(directory)]
    if builder != DOCKERFILE_BUILDER:
        builder, plan = choose_builder(source, builder)
        notes += plan.notes
        if has_dockerfile:
            notes.append(f"The Dockerfile is not used, because the builder {builder} is selected.")
    procfile = _procfile(directory)
    merged = merge_config(
        previous=previous,
        detected=plan.processes if plan else IMAGE_COMMAND,
        procfile=procfile,
        manifest=target.manifest,
        flags=flags,
        unset=unset,
    )
    notes += (*procfile.notes, *merged.notes)
    description = f"push {_git_commit(directory)}".rstrip()
    return PreparedPush(merged.config, notes, description, builder, source, plan)


def _procfile(directory: Path) -> Procfile:
    """It is read even if it is not uploaded: .dockerignore files often list it."""
    path = directory / PROCFILE
    return parse_procfile(read_app_file(path), str(path)) if path.is_file() else Procfile({})


def _misnamed_procfiles(directory: Path) -> Iterator[str]:
    if not (directory / PROCFILE).is_file():
        for path in directory.iterdir():
            if path.name.lower() in ("procfile", "procfile.txt"):
                yield f"{path.name} is not read. Rename it to {PROCFILE}."


def _git_commit(directory: Path) -> str:
    """Return the abbreviated commit that is checked out, or "" without git or a repository."""
    command = ["git", "-C", str(directory), "rev-parse", "--short", "HEAD"]
    try:
        return output_of(command, OSError, _GIT_TIMEOUT_S).strip()
    except OSError:
        return ""

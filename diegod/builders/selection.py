"""Chooses the builder for a source, and returns its plan."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from diegod.builders import builtin, priorities
from diegod.builders.app_source import AppSource, app_source
from diegod.builders.aptfile import listed_packages
from diegod.builders.build_command import with_command
from diegod.builders.detection import weigh_evidence
from diegod.builders.omitted_steps import omitted_steps
from diegod.builders.plan_rules import plan_problems
from diegod.builders.platform_files import unapplied_settings
from diegod.builders.server_signs import server_signs
from diegod.builders.unsupported import unsupported_project
from diegod.contracts.builder import BuildError, BuildPlan, Detection, Source
from diegod.models.hints.invisible_characters import in_one_line
from diegod.plugins import Plugins, load_plugins

_DOCKERFILE = re.compile(r"([\w-]+/){0,2}([\w-]+\.)?(Docker|Container)file(\.[\w-]+)?")
_OWN_DOCKERFILE = re.compile(r"\.?(docker|deploy|deployment|container)/Dockerfile")
_COMPOSE_FILE = re.compile(r"(docker-)?compose(?P<variant>[.-][\w.-]+)?\.ya?ml")


@dataclass(frozen=True)
class BuilderChoice:
    name: str
    reason: str
    plan: BuildPlan


def choose_builder(
    source: Source, name: str = "", *, previous: str = "", plugins: Plugins | None = None
) -> BuilderChoice:
    """Choose the builder by `name`, or else detect it. Raises BuildError.

    `previous` is the builder of the app's current release.
    """
    plugins = plugins or load_plugins([builtin])
    app, reason = app_source(source), "--builder"
    found: dict[str, Detection] = {}
    notes: list[str] = []
    if not name:
        found = _detections(app, plugins, notes)
        if (decision := weigh_evidence(app, found, previous)) is None:
            raise BuildError("\n".join([*notes, *_undetected(app, plugins)]))
        name, reason = decision
    if name not in plugins.builders:
        raise BuildError(plugins.why_not("builder", name))
    app = replace(app)  # only what the plan consults counts as applied
    with _plugin_errors(name):
        plan = plugins.builders[name].factory().plan(app)
        problems = list(plan_problems(plan))
    if problems:
        raise BuildError(f"the builder {name} returned an invalid plan: {'; '.join(problems)}")
    if plan.output_directory == ".":  # the image has the scripts, so the commands read them
        app.consulted.update(path for path in source.paths() if path.startswith(".profile"))
    notes += _other_matches(source, name, plan, found)
    plan = with_command(app, plan, name)
    packages = listed_packages(app)
    if packages and plan.run_image not in (None, plan.build_image):
        notes.append(
            "The system packages are installed only for the build, "
            "because the app runs on another image."
        )
    plan = replace(
        plan,
        system_packages=sorted({*plan.system_packages, *packages}),
        notes=(*notes, *plan.notes, *omitted_steps(app, name), *unapplied_settings(app)),
    )
    return BuilderChoice(name, reason, plan)


def _detections(source: AppSource, plugins: Plugins, notes: list[str]) -> dict[str, Detection]:
    found = {}
    for name, record in sorted(plugins.builders.items()):
        try:
            with _plugin_errors(name):
                if detection := record.factory().detect(source):
                    found[name] = detection
        except BuildError as error:  # one faulty plugin must not prevent all builds
            notes.append(f"Skipped a builder: {error}")
    return found


def _other_matches(
    source: Source, chosen: str, plan: BuildPlan, found: dict[str, Detection]
) -> Iterator[str]:
    has_node = "node" in (plan.build_image.name, *(each.name for each in plan.tool_images))
    for name, detection in found.items():
        is_included = has_node and name in ("node", "static")
        is_weak = detection.priority <= priorities.PAGE and "static" in (name, chosen)
        if name != chosen and (
            detection.priority >= priorities.SERVER or not (is_included or is_weak)
        ):
            yield (
                f"The builder {name} also matches ({detection.reason}), but does not run. "
                f"To use it instead, specify --builder {name}."
            )
    nested = (path for path in source.paths() if _OWN_DOCKERFILE.fullmatch(path))
    if found and "Dockerfile" not in source.paths() and (path := min(nested, default="")):
        yield f"{path} is not used. To build it instead, set `build.dockerfile` in manifest.yml."
    other = unsupported_project(source) if found else None
    if other and other.priority == priorities.UNSUPPORTED:
        yield f"Not built: {other.evidence}. It needs a Dockerfile."


def _undetected(source: Source, plugins: Plugins) -> Iterator[str]:
    if found := [*filter(None, map(_COMPOSE_FILE.fullmatch, sorted(source.paths())))]:
        usual = next((each[0] for each in found if not each["variant"]), "")
        path = usual or found[0][0]
        yield (
            f"this directory has a Compose project ({path}), and no app that push can build. "
            f"To deploy the project, run there: diegod compose{f' -f {path}' * (not usual)} up -d"
        )
        return
    if source.paths():
        yield "no builder detects an app in this directory. The builders look for these files:"
    else:
        yield "this directory is empty, or all of its files are ignored. The builders look for:"
    for name, record in plugins.builders.items():
        yield f"  {name}: {record.looks_for or record.description}"
    for entry in plugins.entries:
        if entry.kind in ("builder", "plugin") and entry.record is None:
            yield f"  {entry.name} cannot be used: {entry.reason}"
    if sign := next(server_signs(source), ""):
        yield f"{in_one_line(sign, 100)} belongs to a server."
    if path := min(filter(_DOCKERFILE.fullmatch, source.paths()), key=len, default=""):
        yield f"To build {in_one_line(path, 100)}, set `build.dockerfile` in manifest.yml."
    yield "Push the app's top directory, add a Dockerfile, or specify a builder with --builder NAME"


@contextmanager
def _plugin_errors(name: str) -> Iterator[None]:
    try:
        yield
    except BuildError:
        raise
    except Exception as error:  # a plugin can raise anything
        raise BuildError(
            f"the builder {name} failed with {error!r}. Report this to its authors"
        ) from error

"""Chooses the builder for a source, and returns its plan."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from diegod.builders import builtin
from diegod.builders.aptfile import parse_aptfile
from diegod.builders.plan_rules import plan_problems
from diegod.contracts.builder import BuildError, BuildPlan, Detection, Source
from diegod.plugins import Plugins, load_plugins

#: A match at or below this priority, such as an HTML file, is not worth a note.
_WEAK_PRIORITY = 10
#: Neither is the match of the second builder if the first is chosen, which runs the same build.
_SITE = ("static", "node")


def choose_builder(
    source: Source, name: str = "", *, plugins: Plugins | None = None
) -> tuple[str, BuildPlan]:
    """Return the builder's name and its plan. Without `name`, detect it. Raises BuildError."""
    plugins = plugins or load_plugins([builtin])
    notes: list[str] = []
    if not name:
        name = _detect(source, plugins, notes)
    elif name not in plugins.builders:
        raise BuildError(plugins.why_not("builder", name))
    with _plugin_errors(name):
        plan = plugins.builders[name].factory().plan(source)
        problems = list(plan_problems(plan))
    if problems:
        raise BuildError(f"the builder {name} returned an invalid plan: {'; '.join(problems)}")
    packages = parse_aptfile(source.read_text("Aptfile") or "")
    if packages and plan.run_image not in (None, plan.build_image):
        notes.append(
            "The packages in Aptfile are installed only for the build, "
            "because the app runs on another image."
        )
    return name, replace(
        plan,
        system_packages=sorted({*plan.system_packages, *packages}),
        notes=(*notes, *plan.notes),
    )


def _detect(source: Source, plugins: Plugins, notes: list[str]) -> str:
    found: dict[str, Detection] = {}
    for name, record in sorted(plugins.builders.items()):
        try:
            with _plugin_errors(name):
                if detection := record.factory().detect(source):
                    found[name] = detection
        except BuildError as error:  # one faulty plugin must not prevent all builds
            notes.append(f"Skipped a builder: {error}")
    if not found:
        raise BuildError("\n".join([*_undetected(source, plugins), *notes]))
    highest = max(detection.priority for detection in found.values())
    best = [name for name, detection in found.items() if detection.priority == highest]
    if len(best) > 1:
        matches = " and ".join(f"{name} ({found[name].reason})" for name in best)
        choices = " or ".join(f"--builder {name}" for name in best)
        raise BuildError(f"several builders match this directory: {matches}. Specify {choices}")
    notes += (
        f"The builder {name} also matches ({detection.reason}), but does not run. "
        f"To use it instead, specify --builder {name}."
        for name, detection in found.items()
        if name != best[0] and detection.priority > _WEAK_PRIORITY and (best[0], name) != _SITE
    )
    return best[0]


def _undetected(source: Source, plugins: Plugins) -> Iterator[str]:
    if source.paths():
        yield "no builder detects an app in this directory. The builders look for these files:"
    else:
        yield "this directory is empty, or all of its files are ignored. The builders look for:"
    for name, record in plugins.builders.items():
        yield f"  {name}: {record.looks_for or record.description}"
    for entry in plugins.entries:
        if entry.kind in ("builder", "plugin") and entry.record is None:
            yield f"  {entry.name} cannot be used: {entry.reason}"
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

"""Adds the manifest's `build.command` to a plan, with the toolchains of its other buildpacks."""

from dataclasses import replace

from diegod.builders import builtin
from diegod.builders.app_source import AppSource
from diegod.builders.go.builder import go_version
from diegod.builders.java.java_version import java_version
from diegod.builders.python.pyproject import Pyproject
from diegod.builders.python.versions import python_version
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.builders.version_ranges import LATEST
from diegod.contracts.builder import BuildPlan, ToolImage

#: The official images of these languages do not run in another image, so Debian's builds are used.
_PACKAGES = {"ruby": ("ruby-bundler", "ruby-dev"), "php": ("php-cli", "composer")}
#: The first patch release of each Python 3 version that has an image of Debian 12.
_FIRST_ON_DEBIAN_12 = {7: 17, 8: 17, 9: 17, 10: 12, 11: 4, 12: 0, 13: 0, 14: 0, 15: 0}


def with_command(source: AppSource, plan: BuildPlan, builder: str) -> BuildPlan:
    """A built-in builder's script calls `run_build_command`. A plugin's is followed by that."""
    if not source.steps.command:
        return plan
    languages = sorted({*source.buildpacks} - {builder})
    notes = [*plan.notes]
    tools = [tool for each in languages if (tool := _tool_image(source, each, notes))]
    script = plan.script
    if builder not in builtin.NAMES:
        script = f"(\n{script}\n)\n{read_script('scripts/command.sh')}run_build_command\n"
    parameters = {
        "DIEGOD_BUILD_COMMAND": source.steps.command,
        "DIEGOD_TOOLCHAINS": " ".join(each.name for each in tools),
    }
    return replace(
        plan,
        script=f"{shell_assignments(parameters)}export {' '.join(parameters)}\n{script}",
        tool_images=[*plan.tool_images, *tools],
        system_packages=[
            *plan.system_packages,
            *(x for y in languages for x in _PACKAGES.get(y, ())),
        ],
        notes=notes,
    )


def _tool_image(source: AppSource, language: str, notes: list[str]) -> ToolImage | None:
    """Node.js has its own step, in `node.assets`."""
    match language:
        case "go":
            return ToolImage(
                name="golang", version=go_version(source, notes), paths=["usr/local/go"]
            )
        case "python":
            version = python_version(source, Pyproject(source), notes).number
            variant = "-slim-bookworm" if _has_debian_12_image(version) else "-slim"
            return ToolImage(name="python", version=version, paths=["usr/local"], variant=variant)
        case "rust":
            return ToolImage(name="rust", version="1", paths=["usr/local"], variant="-slim")
        case "java":
            version = f"3-eclipse-temurin-{java_version(source, '', notes)}"
            return ToolImage(name="maven", version=version, paths=["opt/java", "usr/share/maven"])
    return None


def _has_debian_12_image(python: str) -> bool:
    """Python needs the C library of its image or a later one, and node:24 has that of Debian 12."""
    _, minor, patch = [*map(int, python.split(".")), LATEST][:3]
    return minor in _FIRST_ON_DEBIAN_12 and patch >= _FIRST_ON_DEBIAN_12[minor]

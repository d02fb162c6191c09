"""Reports the likely steps that a plan omits, with the manifest's key that adds each."""

import re
from collections.abc import Iterator
from contextlib import suppress

from diegod.builders.app_source import AppSource, DirectorySource
from diegod.builders.commands import command_languages
from diegod.builders.node.package_json import read_package
from diegod.builders.node.package_managers import choose_package_manager
from diegod.contracts.builder import BuildError, Source

_FRONT_END = re.compile(
    r"((?:[\w-]+/)??(?:frontend|client|ui|web|assets)[\w-]*)/package\.json", re.A
)
_BUILD_SCRIPT = re.compile(r"build[:_-][\w:.-]+|[\w.-]+:build|compile|bundle|prod(uction)?", re.A)
_LISTED_MAX = 3


def omitted_steps(source: AppSource, builder: str) -> Iterator[str]:
    if source.steps.extras and builder != "python":
        yield f"Not applied: build.extras, because the builder is {builder} and not python."
    with suppress(BuildError):  # the builder has reported it
        package, command = read_package(source), source.steps.command
        if package.build_script and command and "node" not in command_languages(source, command):
            yield f'build.command replaces the script "{package.build_script}" of package.json.'
        if package.is_built:
            return
        if scripts := [*filter(_BUILD_SCRIPT.fullmatch, package.scripts)][:_LISTED_MAX]:
            workspace = source.workspace
            manager, _ = _manager(workspace.files if workspace and workspace.node else source)
            yield (
                f'package.json has no script "build", and {", ".join(scripts)} is not run. If the '
                f"app needs it, set `build.command: {manager} run {scripts[0]}` in manifest.yml."
            )
        found = sorted(each[1] for each in map(_FRONT_END.fullmatch, source.paths()) if each)
        for directory in () if "postinstall" in package.scripts else found[:_LISTED_MAX]:
            manager, install = _manager(DirectorySource(source, f"{directory}/"))
            yield (
                f"{directory}/package.json is not built. If the app needs it, set "
                f"`build.command: cd {directory} && {manager} {install} && {manager} run build` "
                "in manifest.yml."
            )


def _manager(source: Source) -> tuple[str, str]:
    """Return the package manager, and its command that installs the dependencies."""
    manager, _ = choose_package_manager(source, read_package(source))
    return manager.name, "ci" if manager.name == "npm" and manager.lock_file else "install"

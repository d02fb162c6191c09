"""Reports the likely steps that a plan omits, with the manifest's key that adds each."""

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

from diegod.builders.app_source import AppSource, DirectorySource, read_json
from diegod.builders.commands import command_languages
from diegod.builders.node.package_json import Package, read_package
from diegod.builders.node.package_managers import choose_package_manager
from diegod.contracts.builder import BuildError, Source

_FRONT_END = re.compile(
    r"((?:[\w-]+/)??(?:frontend|client|ui|web|assets)[\w-]*)/package\.json", re.A
)
_NESTED = re.compile(
    r"(?!(?:.*/)?(?:docs?|tests?|e2e|examples?|vendor|website|node_modules)/)"
    r"(\w[\w-]*(?:/[\w-]+){0,3})/package\.json",
    re.A,
)
_NODE_BUILDERS = ("node", "static")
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
        if "postinstall" not in package.scripts:
            yield from islice(_front_ends(source, builder), _LISTED_MAX)


def _front_ends(source: Source, builder: str) -> Iterator[str]:
    """In a Node.js project, other packages are usual, so only a front end's name counts there."""
    reported: list[str] = []
    for found in filter(None, map(_NESTED.fullmatch, sorted(source.paths(), key=_depth))):
        directory, is_named = found[1], _FRONT_END.fullmatch(found[0])
        if found[0].startswith(tuple(reported)) or not (is_named or builder not in _NODE_BUILDERS):
            continue
        files = DirectorySource(source, f"{directory}/")
        with suppress(BuildError):  # the app may not need this file
            manager, install = _manager(files)
            is_library = read_json(files, "package.json").keys() & {"types", "typings", "exports"}
            script = _build_script(read_package(files))
            if is_named or (script and not is_library):
                reported.append(f"{directory}/")
                yield (
                    f"{directory}/package.json is not built. If the app needs it, set "
                    f"`build.command: cd {directory} && {manager} {install} && {manager} run "
                    f"{script or 'build'}` in manifest.yml."
                )


def _build_script(package: Package) -> str:
    others = filter(_BUILD_SCRIPT.fullmatch, package.scripts)
    return package.build_script or next(others, "ng build" if "ng" in package.scripts else "")


def _depth(path: str) -> tuple[int, str]:
    return path.count("/"), path


def _manager(source: Source) -> tuple[str, str]:
    """Return the package manager, and its command that installs the dependencies."""
    manager, _ = choose_package_manager(source, read_package(source))
    return manager.name, "ci" if manager.name == "npm" and manager.lock_file else "install"

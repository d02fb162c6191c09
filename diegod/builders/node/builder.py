"""Plans the build of a Node.js server."""

import shlex
from collections.abc import Mapping
from typing import ClassVar

from diegod.builders import priorities
from diegod.builders.app_source import DirectorySource, app_source, has_processes
from diegod.builders.commands import command_languages
from diegod.builders.guesses import guess
from diegod.builders.node.frameworks import needed_adapter
from diegod.builders.node.package_json import Package, read_package
from diegod.builders.node.project import TOOLS, bin_directories, read_project
from diegod.builders.node.sqlite import sqlite_advice
from diegod.builders.node.start_command import (
    detect_start,
    dev_tool_at_run_time,
    has_procfile_web,
    has_server,
    is_static_site,
    start_problem,
    starts_development_server,
)
from diegod.builders.workspace_files import node_members
from diegod.contracts.builder import BuildError, BuildPlan, Detection, Source
from diegod.models.hints.invisible_characters import in_one_line

_DEVELOPMENT_SERVER = (
    "The web process runs a development server, which compiles at each start and may not listen "
    'on $PORT. Build the app in the "build" script, and start its output in a Procfile, as in '
    "`web: node dist/apps/NAME/main.js`. For a static site, add a Staticfile with "
    "`root: DIRECTORY`."
)


class NodeBuilder:
    example: ClassVar[Mapping[str, str]] = {
        "package.json": '{"scripts": {"start": "node server.js"}, "engines": {"node": ">=22"}}',
        "package-lock.json": "{}",
        ".nvmrc": "24\n",
        "Procfile": "web: npm start\n",
    }

    def detect(self, source: Source) -> Detection | None:
        if "package.json" not in source.paths():
            return None
        try:
            return Detection("package.json", _priority(source, read_package(source)))
        except BuildError:  # `plan` reports it
            return Detection("package.json", priorities.PACKAGE)

    def plan(self, source: Source) -> BuildPlan:
        if "package.json" not in source.paths():
            raise BuildError("package.json is missing. Create it with `npm init`.")
        project = read_project(source)
        start = detect_start(source, project.package, project.manager.name)
        notes = [*project.notes, *sqlite_advice(app_source(source))]
        if not has_processes(source) and (problem := start_problem(source, project.package)):
            raise BuildError(_workspace_apps(source) or problem)
        if starts_development_server(source, project.package):
            notes.append(guess(_DEVELOPMENT_SERVER))
        if dev_tool := dev_tool_at_run_time(source, project.package):
            notes.append(
                f"Dev dependencies remain in the image, because a process runs {dev_tool}. "
                'Move it to "dependencies" for a smaller image.'
            )
        return BuildPlan(
            summary=project.summary,
            build_image=project.image,
            script=project.server_script(retain_dev=bool(dev_tool)),
            environment={
                "NODE_ENV": "production",
                "HOST": "0.0.0.0",  # noqa: S104 - Astro and others listen on localhost otherwise
                "PATH": f"{TOOLS}/bin:{bin_directories(source)}:${{PATH}}",
            },
            processes={"web": start} if start else {},
            notes=notes,
        )


def _workspace_apps(source: Source) -> str:
    """Return the error for the root of a workspace, or "" if no member is an app."""
    members = node_members(source)
    libraries = {x for directory, each in members.items() if directory for x in each.needs}
    others = sorted(members.keys() - libraries - {""})
    apps = [each for each in others if _is_app(DirectorySource(source, f"{each}/"))]
    if not apps:
        return ""
    return (
        "this directory is the root of a workspace, and has no start command. Its apps are: "
        f"{in_one_line(', '.join(apps), 500)}. Push one by its directory, as in "
        f"`diegod push {in_one_line(shlex.quote(apps[0]), 100)}`"
    )


def _is_app(member: Source) -> bool:
    try:
        package = read_package(member)
    except BuildError:  # its own push reports it
        return False
    is_site = package.is_built and is_static_site(member, package)
    is_server = has_server(member, package) or bool(needed_adapter(member, package))
    return is_site or is_server or "start" in package.scripts


def _priority(source: Source, package: Package) -> int:
    """Return the detection priority.

    Apps in other languages also have a package.json, for their assets and their tools.
    """
    if is_static_site(source, package):
        return priorities.LANGUAGE_FILE
    start = detect_start(source, package, "npm")
    if not (start or has_procfile_web(source) or needed_adapter(source, package)):
        return priorities.LANGUAGE_FILE
    if command_languages(source, start) - {"node"}:
        return priorities.PAGE
    return priorities.SERVER if start and has_server(source, package) else priorities.PACKAGE

"""Adds a Node.js step to the build of an app in another language."""

import re
from dataclasses import replace

from diegod.builders.app_source import DirectorySource, app_source, build_command
from diegod.builders.commands import command_languages, process_languages
from diegod.builders.node.package_json import read_package
from diegod.builders.node.package_managers import LOCK_FILES
from diegod.builders.node.project import TOOLS, Project, bin_directories, read_project
from diegod.builders.node.start_command import dev_tool_at_run_time
from diegod.builders.shell_scripts import shell_assignments
from diegod.contracts.builder import BuildError, BuildPlan, Source, ToolImage

#: From this version on, Node.js needs libatomic, which only its own images and the full ones have.
_LIBATOMIC_MAJOR = 25


def with_assets(
    source: Source, plan: BuildPlan, *, for_build: bool = False, for_run: bool = False
) -> BuildPlan:
    """Add the Node.js step to a plan, whose script must call `build_assets` of common.sh.

    `for_build`: the app's own asset step needs node_modules. `for_run`: the app needs Node.js.
    """
    command, has_package = build_command(source), "package.json" in source.paths()
    has_buildpack = "node" in app_source(source).buildpacks
    for_run = (
        for_run
        or "node" in process_languages(source)
        or (has_buildpack and (has_package or not command))
    )
    if not (
        has_package or for_run or has_buildpack or "node" in command_languages(source, command)
    ):
        return plan
    try:
        package = read_package(source)
    except BuildError as error:
        if not (for_run or command):
            return replace(plan, notes=[*plan.notes, f"No Node.js step runs, because {error}"])
        raise
    if not (package.is_built or for_build or for_run):
        return plan
    # A package.json at the top often has only tools, such as a formatter.
    is_for_tools = not (package.build_script or for_build or for_run) and _has_own_lock(
        source, command
    )
    installs = not command or (has_package and not is_for_tools)
    project = read_project(source) if installs else _front_end(source, command)
    script = project.server_script(
        retain_dev=for_run and bool(dev_tool_at_run_time(source, project.package)),
        use="processes" if for_run else "assets",
        installs=installs,
    )
    environment = dict(plan.environment)
    if for_run:
        path = f"{TOOLS}/bin:{TOOLS}/runtime/bin:{bin_directories(source)}"
        environment["PATH"] = f"{path}:{environment.get('PATH', '${PATH}')}"
    version = project.image.version
    node = ToolImage(name="node", version=version, paths=["usr/local"], variant="-slim")
    is_new = int(version.partition(".")[0]) >= _LIBATOMIC_MAJOR
    runs_script = "yes" if package.build_script and not command else ""
    parameters = {"assets_script": script, "runs_build_script": runs_script}
    return replace(
        plan,
        summary=f"{plan.summary}, and {project.summary}",
        script=shell_assignments(parameters) + plan.script,
        environment=environment,
        tool_images=[*plan.tool_images, node],
        system_packages=[*plan.system_packages, *["libatomic1"] * is_new],
        notes=[*plan.notes, *project.notes],
    )


def _front_end(source: Source, command: str) -> Project:
    """Return the project that selects Node.js and the package manager for the command.

    That is the first one that the command names, or else the workspace's or the highest one.
    """
    directory, workspace = _named_project(source, command), app_source(source).workspace
    if not directory and workspace and "package.json" in workspace.files.paths():
        return replace(read_project(workspace.files, command), root=workspace.way_up)
    found = (x.removesuffix("/package.json") for x in source.paths() if x.endswith("/package.json"))
    directory = directory or min(sorted(found), key=lambda each: each.count("/"), default="")
    if not directory:
        return read_project(source)
    files = DirectorySource(source, f"{directory}/")
    return replace(read_project(files, command, source), root=f"./{directory}")


def _named_project(source: Source, command: str) -> str:
    words = (each.removeprefix("./").rstrip("/") for each in re.findall(r"[\w./@-]+", command))
    return next((each for each in words if f"{each}/package.json" in source.paths()), "")


def _has_own_lock(source: Source, command: str) -> bool:
    directory = _named_project(source, command)
    return any(f"{directory}/{each}" in source.paths() for each in LOCK_FILES)

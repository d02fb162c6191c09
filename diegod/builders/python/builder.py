"""Detects Python apps and plans their builds. `install.sh` does the work."""

import hashlib
import posixpath
import re
import shlex
from collections.abc import Iterator, Mapping
from typing import ClassVar

from diegod.builders import priorities
from diegod.builders.app_source import (
    DirectorySource,
    app_source,
    first_path,
    procfile_commands,
    read_toml,
    readable_text,
    table_at,
)
from diegod.builders.commands import process_languages, with_shell_scripts
from diegod.builders.node.assets import with_assets
from diegod.builders.python import django_settings
from diegod.builders.python.dependencies import (
    Dependencies,
    editable_layout,
    find_dependencies,
    local_archives,
    uses_pipenv,
    workspace_dependencies,
)
from diegod.builders.python.extras import apply_extras, omitted_extras
from diegod.builders.python.locked_wheels import missing_wheels
from diegod.builders.python.pyproject import Pyproject
from diegod.builders.python.start_command import manage_file, start_command
from diegod.builders.python.versions import VERSION_FILES, python_version
from diegod.builders.python.workers import omitted_worker
from diegod.builders.shell_scripts import plan_script, read_script
from diegod.builders.version_files import tool_version
from diegod.builders.workspace import Workspace
from diegod.contracts.builder import BaseImage, BuildPlan, Detection, Source

_DEPENDENCY_FILES = ("uv.lock", "poetry.lock", "requirements.txt", "Pipfile", "setup.py")
_HOOKS = ("bin/pre_compile", "bin/post_compile")
_ENVIRONMENT = {
    "PATH": "/opt/venv/bin:${PATH}",
    "VIRTUAL_ENV": "/opt/venv",
    "PYTHONUNBUFFERED": "1",
    # gunicorn and uvicorn then accept the router's X-Forwarded-Proto header.
    "FORWARDED_ALLOW_IPS": "*",
}


class PythonBuilder:
    example: ClassVar[Mapping[str, str]] = {
        "requirements.txt": "flask\n",
        "pyproject.toml": '[project]\nname = "hello"\nrequires-python = ">=3.11"\n',
        ".python-version": "3.13\n",
        "app.py": "from flask import Flask\n\napp = Flask(__name__)\n",
    }

    def detect(self, source: Source) -> Detection | None:
        listed = _dependency_file(source)
        if start := start_command(source):
            priority = priorities.SERVER if start.server else priorities.PROGRAM
            return Detection(listed or start.origin, priority)
        if not listed and "python" in process_languages(source):
            listed = "Procfile"
        return Detection(listed, priorities.LANGUAGE_FILE) if listed else None

    def plan(self, source: Source) -> BuildPlan:
        notes: list[str] = []
        workspace = app_source(source).workspace
        workspace = workspace if workspace and workspace.python else None
        manage = manage_file(source)
        directory = "" if workspace else _project_directory(source, manage)
        files = DirectorySource(source, directory) if directory else source
        project = Pyproject(source, directory)
        has_pin = first_path(files, *VERSION_FILES)
        version = python_version(files if has_pin else source, project, notes)
        dependencies = (
            workspace_dependencies(workspace.files)
            if workspace
            else find_dependencies(files, project)
        )
        if not (extras := app_source(source).steps.extras):
            notes += omitted_extras(project, dependencies)
        options = apply_extras(project, dependencies, extras)
        procfile, start = readable_text(source, "Procfile"), start_command(source)
        server = _server(procfile, start.server if start else "")
        settings = django_settings.settings_text(source) if manage else ""
        collects = django_settings.collects_static_files(settings)
        notes += _dependency_notes(files, dependencies, server)
        notes += missing_wheels(dependencies, version)
        if manage:
            has_release = _has_release_command(source, procfile)
            notes += django_settings.django_advice(settings, manage, has_release)
            notes += django_settings.django_storage_advice(app_source(source))
        notes += omitted_worker(source, dependencies, manage)
        for hook in _HOOKS:
            source.read_text(hook)  # the script runs it
        script = read_script("python/install.sh")
        parameters = {
            **_install_parameters(files, workspace, dependencies, [script, directory, *options]),
            "project_directory": f"./{directory}",
            "extras": " ".join(options),
            "version": version.number,
            "version_origin": version.origin,
            "server": server,
            "collects_static": manage if collects else "",
            "static_directory": _web_directory(source, start.command if start else "", manage),
            "compresses": "yes" if django_settings.compresses_offline(settings) else "",
            "copied_packages_py": read_script("python/copied_packages.py"),
            "run_sh": _pipenv_scripts(files) + read_script("python/run.sh"),
        }
        tool = {"poetry": "Poetry", "pipenv": "Pipenv"}.get(dependencies.tool, dependencies.tool)
        plan = BuildPlan(
            summary=f"Python {version.number} with {tool}" + f" in {directory}" * bool(directory),
            build_image=BaseImage("python", version.number),
            script=plan_script("python/install.sh", **parameters),
            environment=_ENVIRONMENT,
            processes={"web": start.command} if start else {},
            notes=notes,
        )
        needs_packages = collects and django_settings.collects_node_modules(settings)
        return with_assets(source, plan, for_build=needs_packages)


def _dependency_file(source: Source) -> str:
    is_project = re.search(
        r"(?m)^\[(project|tool\.poetry)\b", readable_text(source, "pyproject.toml")
    )
    return first_path(source, *_DEPENDENCY_FILES) or ("pyproject.toml" if is_project else "")


def _project_directory(source: Source, manage: str) -> str:
    """Return the directory of manage.py, with a slash, if only it lists dependencies, or ""."""
    directory = manage.removesuffix("manage.py")
    is_nested = not _dependency_file(source) and _dependency_file(
        DirectorySource(source, directory)
    )
    return directory if is_nested else ""


def _web_directory(source: Source, detected: str, manage: str) -> str:
    """Return the directory from which the web process resolves the settings' relative paths."""
    web, directory = procfile_commands(source).get("web", detected), posixpath.dirname(manage)
    changes = re.search(rf"(\bcd|--chdir)[ =]+(\./|/app/)?{re.escape(directory)}/?(?![\w./-])", web)
    return directory if directory and changes else "."


def _pipenv_scripts(source: Source) -> str:
    """Return the start of run.sh: a function that runs a script of the Pipfile, if $1 names one."""
    scripts = table_at(read_toml(source, "Pipfile"), "scripts") if uses_pipenv(source) else {}
    cases = (
        f'{shlex.quote(name)}) shift; exec "${{BASH:-sh}}" -c {shlex.quote(line)} sh "$@" ;;\n'
        for name, command in scripts.items()
        if isinstance(command, str) and "\0" not in name + (line := f'exec {command} "$@"')
    )
    return f"#!/bin/sh\npipenv_script() {{ case $1 in\n{''.join(cases)}esac; }}\n"


def _server(procfile: str, detected: str) -> str:
    """Return the web server to install if the dependencies lack it."""
    web = re.search(r"(?m)^\s*web\s*:(.*)", procfile)
    if web is None:
        return detected
    named = re.search(r"(?<![\w./-])(gunicorn|uvicorn) ", web[1])
    return named[1] if named else ""


def _has_release_command(source: Source, procfile: str) -> bool:
    commands = with_shell_scripts(source, procfile) + readable_text(source, "manifest.yml")
    return "migrate" in commands or "release:" in procfile


def _install_parameters(
    source: Source, workspace: Workspace | None, dependencies: Dependencies, recipe: list[str]
) -> dict[str, str]:
    """`recipe`: the other texts that decide what is installed."""
    way_up = ""
    if workspace:
        source, way_up, recipe = workspace.files, f"{workspace.way_up}/", [*recipe, workspace.app]
    project, layout = Pyproject(source), editable_layout(source, dependencies)
    installed = (dependencies.requirements, dependencies.installs_project)
    key = hashlib.sha256(repr((recipe, layout, installed)).encode())
    tool_versions = {
        "pip": "",
        "uv": project.get("tool.uv.required-version", ">=0.6,<1"),
        "poetry": project.get("tool.poetry.requires-poetry", ">=2,<3"),
        "pipenv": ">=2024",
    }
    tool = dependencies.tool
    pinned = tool_version(source, tool) if tool != "pip" else ""
    versions = f"=={pinned}.*" if pinned else _range(tool_versions[tool])
    return {
        "tool": dependencies.tool,
        "tool_requirement": tool + versions,
        "origin": dependencies.origin,
        "requirements": "\n".join(dependencies.requirements),
        "installs_project": "yes" if dependencies.installs_project else "",
        "inputs": "\n".join(posixpath.join(way_up, x) for x in sorted(dependencies.inputs)),
        "archives": "\n".join(way_up + each for each in local_archives(source)),
        "plan_key": "" if layout is None else key.hexdigest(),
    }


def _range(text: str) -> str:
    return f"=={text}" if text[:1].isdigit() else text


def _dependency_notes(source: Source, dependencies: Dependencies, server: str) -> Iterator[str]:
    origin = dependencies.origin
    if not origin:
        yield "There is no requirements.txt or pyproject.toml. List the app's dependencies in one."
    for path in ("poetry.lock", "requirements.txt", "Pipfile.lock", "pdm.lock"):
        if origin and path != origin and path in source.paths():
            yield f"{path} is ignored, because the dependencies are installed from {origin}."
    if origin in ("pyproject.toml", "Pipfile"):
        yield "There is no lock file, so a later build can install other versions."
    if server and not dependencies.names(server):
        yield (
            f"The start command needs {server}, so the build installs it. "
            "To select its version, add it to the app's dependencies."
        )

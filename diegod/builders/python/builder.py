"""Detects Python apps and plans their builds. `install.sh` does the work."""

import hashlib
import re
from collections.abc import Iterator, Mapping
from typing import ClassVar

from diegod.builders.python import django_settings
from diegod.builders.python.dependencies import Dependencies, editable_layout, find_dependencies
from diegod.builders.python.pyproject import Pyproject
from diegod.builders.python.start_command import django_package, readable_text, start_command
from diegod.builders.python.versions import python_version
from diegod.builders.shell_scripts import read_script, shell_assignments
from diegod.contracts.builder import BaseImage, BuildPlan, Detection, Source

_DEPENDENCY_FILES = ("uv.lock", "poetry.lock", "requirements.txt", "Pipfile", "setup.py")
_PYTHON_WEB = re.compile(
    r"^\s*web\s*:.*\b(python3?|gunicorn|uvicorn|daphne|hypercorn|flask|fastapi|streamlit)\b", re.M
)
_NODE_WEB = re.compile(r"^\s*web\s*:\s*(node|npm|npx|pnpm|yarn)\b", re.MULTILINE)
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
        """A Python web app outranks a package.json, and a mere list of dependencies does not."""
        listed = next((path for path in _DEPENDENCY_FILES if path in source.paths()), "")
        if not listed and re.search(
            r"(?m)^\[(project|tool\.poetry)\b", readable_text(source, "pyproject.toml")
        ):
            listed = "pyproject.toml"
        start, procfile = start_command(source), readable_text(source, "Procfile")
        reason = listed or (start.origin if start else "")
        if not reason:
            return None
        if _PYTHON_WEB.search(procfile) or (
            start and start.server and not _NODE_WEB.search(procfile)
        ):
            return Detection(reason, 40)
        return Detection(reason, 15)

    def plan(self, source: Source) -> BuildPlan:
        project = Pyproject(source)
        version, dependencies = python_version(source, project), find_dependencies(source, project)
        procfile, start = readable_text(source, "Procfile"), start_command(source)
        server = _server(procfile, start.server if start else "")
        is_django = django_package(source) is not None
        settings = django_settings.settings_text(source) if is_django else ""
        notes = list(_dependency_notes(source, dependencies, server))
        if is_django:
            notes += django_settings.django_advice(settings, _has_release_command(source, procfile))
        script = read_script("python/install.sh")
        parameters = {
            **_install_parameters(source, project, dependencies, script),
            "version": version.number,
            "version_origin": version.origin,
            "server": server,
            "collects_static": "yes" if django_settings.collects_static_files(settings) else "",
        }
        tool = "Poetry" if dependencies.tool == "poetry" else dependencies.tool
        return BuildPlan(
            summary=f"Python {version.number} with {tool}",
            build_image=BaseImage("python", version.number),
            script=shell_assignments(parameters) + script,
            environment=_ENVIRONMENT,
            processes={"web": start.command} if start else {},
            notes=notes,
        )


def _server(procfile: str, detected: str) -> str:
    """Return the web server to install if the dependencies lack it."""
    web = re.search(r"(?m)^\s*web\s*:(.*)", procfile)
    if web is None:
        return detected
    named = re.search(r"(?<![\w./-])(gunicorn|uvicorn) ", web[1])
    return named[1] if named else ""


def _has_release_command(source: Source, procfile: str) -> bool:
    return "migrate" in procfile + readable_text(source, "manifest.yml") or "release:" in procfile


def _install_parameters(
    source: Source, project: Pyproject, dependencies: Dependencies, script: str
) -> dict[str, str]:
    layout = editable_layout(source, dependencies)
    key = hashlib.sha256(repr((script, layout, dependencies.installs_project)).encode())
    tool_requirements = {
        "pip": "",
        "uv": "uv" + _range(project.get("tool.uv.required-version", ">=0.6,<1")),
        "poetry": "poetry" + _range(project.get("tool.poetry.requires-poetry", ">=2,<3")),
    }
    return {
        "tool": dependencies.tool,
        "tool_requirement": tool_requirements[dependencies.tool],
        "origin": dependencies.origin,
        "requirements": "\n".join(dependencies.requirements),
        "installs_project": "yes" if dependencies.installs_project else "",
        "inputs": "\n".join(sorted(dependencies.inputs)),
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
    if origin == "pyproject.toml":
        yield "There is no uv.lock or poetry.lock, so a later build can install other versions."
    if server and not dependencies.names(server):
        yield (
            f"The start command needs {server}, so the build installs it. "
            "To select its version, add it to the app's dependencies."
        )

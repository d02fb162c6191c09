"""Applies the manifest's `build.extras`, and reports the extras that an app probably needs."""

import re
from collections.abc import Iterator, Sequence

from diegod.builders.guesses import guess
from diegod.builders.python.dependencies import Dependencies
from diegod.builders.python.pyproject import Pyproject, package_name
from diegod.contracts.builder import BuildError
from diegod.models.hints.invisible_characters import in_one_line

#: Database drivers and web servers.
_FOR_PRODUCTION = re.compile(
    r"(psycopg2?|asyncpg|pg8000|mysqlclient|pymysql|aiomysql|gunicorn|uvicorn|uwsgi)(-\w+)?"
)


def apply_extras(project: Pyproject, found: Dependencies, names: Sequence[str]) -> list[str]:
    """Return the options for uv or Poetry. For pip, extend the requirements. Raises BuildError."""
    if names and (found.tool == "pipenv" or found.origin in ("", "requirements.txt")):
        raise BuildError(
            "build.extras applies to pyproject.toml, but the dependencies are installed from "
            f"{found.origin or 'no file'}. Install the packages in build.command, with pip"
        )
    extras, groups = _extras(project), _groups(project)
    is_dynamic = found.origin == "setup.py" or "optional-dependencies" in project.strings(
        "project.dynamic"
    )
    options = []
    for name in map(package_name, names):
        if name not in extras | groups and not (name and is_dynamic):
            known = in_one_line(", ".join(sorted(extras | groups)), 200) or "none"
            raise BuildError(f"build.extras: pyproject.toml has no extra {name}. It has: {known}")
        is_group = name in groups and name not in extras
        if found.tool == "pip" and found.installs_project and not is_group:
            found.requirements.append(f"-e .[{name}]")
        elif found.tool == "pip":
            found.requirements += _requirements(project, groups | extras, name)
        elif found.tool == "uv":
            options.append(f"--{'group' if is_group else 'extra'}={name}")
        else:
            options.append(f"--{'only' if is_group else 'extras'}={name}")
    return options


def omitted_extras(project: Pyproject, found: Dependencies) -> Iterator[str]:
    if found.tool == "pipenv" or found.origin == "requirements.txt":
        return
    installed = {*map(package_name, project.strings("project.dependencies"))}
    for name, lines in sorted((_groups(project) | _extras(project)).items()):
        packages = {package_name(each) for each in lines if isinstance(each, str)} - installed
        likely = sorted(filter(_FOR_PRODUCTION.fullmatch, packages))
        if likely and not re.match("dev|test|lint|doc|all", name):
            fix = f"set `build.extras: [{name}]` in manifest.yml"
            yield guess(f"{likely[0]} is not installed. If the app needs it, {fix}.")


def _extras(project: Pyproject) -> dict[str, list[object]]:
    return _lists(project, "project.optional-dependencies") | _lists(project, "tool.poetry.extras")


def _groups(project: Pyproject) -> dict[str, list[object]]:
    return _lists(project, "dependency-groups") | _lists(project, "tool.poetry.group")


def _lists(project: Pyproject, key: str) -> dict[str, list[object]]:
    table = project.get(key, dict[str, object]())
    return {package_name(k): v if isinstance(v, list) else [] for k, v in table.items()}


def _requirements(project: Pyproject, lists: dict[str, list[object]], name: str) -> Iterator[str]:
    """Expand the references to other extras, for which pip would request the project itself."""
    own, pending, seen = package_name(project.get("project.name", "")), [name], {name}
    while pending:
        for line in lists.get(pending.pop(), ()):
            if isinstance(line, str) and package_name(line) != own:
                yield line
                continue
            text = str(line.get("include-group")) if isinstance(line, dict) else str(line)
            included = {*map(package_name, text.rpartition("[")[2].split(","))} - seen
            seen |= included
            pending += sorted(included)

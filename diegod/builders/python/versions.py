"""Chooses the Python version from the files of version managers, Pipfile or pyproject.toml."""

import re
from dataclasses import dataclass

from packaging.specifiers import SpecifierSet

from diegod.builders.app_source import app_source, read_toml, table_at, text_at
from diegod.builders.python.dependencies import uses_pipenv
from diegod.builders.python.pyproject import Pyproject
from diegod.builders.version_files import VersionPin, first_pin, version_pins
from diegod.contracts.builder import BuildError, Source
from diegod.models.hints.invisible_characters import in_one_line

VERSION_FILES = (".python-version", "runtime.txt")
#: The versions that a range can select, in order of preference. The first is the default.
_PREFERRED = ("3.13", "3.14", "3.12", "3.11", "3.10", "3.9", "3.8", "3.15")
_PIN = re.compile(r"(?:c?python[-@]?)?(3\.[0-9]{1,2}(?:\.[0-9]{1,3})?)(?:\.x)?")
_IMAGE = re.compile(r"python:(3\.[0-9]{1,2})\b")
_CLAUSE = re.compile(r"(?:[<>=!~^]+\s*)?[^\s,]+")


@dataclass(frozen=True)
class PythonVersion:
    number: str  # the image's tag, such as "3.13" or "3.12.4"
    origin: str = ""  # the file that selects it; empty for the default


def python_version(source: Source, project: Pyproject, notes: list[str]) -> PythonVersion:
    required = project.get("project.requires-python", "") or project.get(
        "tool.poetry.dependencies.python", ""
    )
    if (workspace := app_source(source).workspace) and workspace.python:
        # uv needs a version that every member allows.
        paths = (f"{each}/" if each else "" for each in workspace.python)
        shared = {Pyproject(workspace.files, x).get("project.requires-python", "") for x in paths}
        required = ",".join(sorted(shared - {""}))
    ranges = _ranges(required)
    shown = in_one_line(required, 60)
    patches = re.findall(r"3\.[0-9]{1,2}\.[0-9]{1,3}", required)
    if pin := _pin(source, notes):
        match = _PIN.fullmatch("".join(pin.text.split()[:1]))
        for number in (match[1], *patches) if match else ():
            if match and f"{number}.".startswith(f"{match[1]}.") and _allows(ranges, number):
                return PythonVersion(number, pin.origin)
        problem = (
            f"{pin} contradicts pyproject.toml, which requires {shown}. Change one of them"
            if match
            else f"{pin} is not a version of CPython 3. Write a version such as {_PREFERRED[0]}"
        )
        if not pin.is_shared:
            raise BuildError(problem)
        notes.append(f"Not applied: {problem}.")
    if tagged := _IMAGE.match(app_source(source).base_image.rpartition("/")[2]):
        return PythonVersion(tagged[1], "the base image's tag")
    for number in (*_PREFERRED, *patches):
        if _allows(ranges, number):
            return PythonVersion(number, "pyproject.toml" if required else "")
    raise BuildError(
        f"pyproject.toml requires Python {shown}, which matches no known version. "
        "Write the version into .python-version"
    )


def _pin(source: Source, notes: list[str]) -> VersionPin | None:
    pins = version_pins(source, "python", *VERSION_FILES)
    if uses_pipenv(source):
        requires = table_at(read_toml(source, "Pipfile"), "requires")
        keys = ("python_full_version", "python_version")
        pins += (VersionPin(text_at(requires, key), "Pipfile") for key in keys)
    return first_pin([pin for pin in pins if pin.text != "3"], notes)


def _allows(ranges: list[SpecifierSet], number: str) -> bool:
    """Whether a range allows this version. Without a patch number, it is the latest patch."""
    full = number if number.count(".") == 2 else f"{number}.99"
    return any(full in each for each in ranges)


def _ranges(required: str) -> list[SpecifierSet]:
    """Parse a PEP 440 range, or Poetry's syntax with ^, ~, * and alternatives."""
    try:
        return [
            SpecifierSet(",".join(map(_standard, _CLAUSE.findall(alternative))))
            for alternative in re.split(r"\|\|?", required)
        ]
    except ValueError:
        raise BuildError(
            f'pyproject.toml: "{in_one_line(required, 60)}" is not a range of Python versions. '
            'Write a range such as ">=3.12"'
        ) from None


def _standard(clause: str) -> str:
    clause = "".join(clause.split())
    if clause == "*":
        return ">=3"
    if clause.startswith("^"):
        return f">={clause[1:]},<4"
    if re.match(r"~[0-9]", clause):
        return f">={clause[1:]},=={'.'.join(clause[1:].split('.')[:2])}.*"
    if re.fullmatch(r"(==)?3(\.[0-9]+)?", clause):
        return f"=={clause.lstrip('=')}.*"
    return f"=={clause}" if clause[0].isdigit() else clause

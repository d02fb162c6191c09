"""Reads pyproject.toml, and reports values of the wrong type as build errors."""

import re
from typing import TypeVar

from diegod.builders.app_source import read_toml, value_at
from diegod.contracts.builder import BuildError, Source

T = TypeVar("T")
_TYPE_NAMES = {str: "a string", list: "an array", dict: "a table", bool: "true or false"}


def package_name(requirement: str) -> str:
    """Return the normalized name at the start of a requirement, or the name of an extra."""
    return re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", requirement.strip())[0]).lower()


class Pyproject:
    """The pyproject.toml in a directory of the source. A missing file has no values."""

    def __init__(self, source: Source, directory: str = "") -> None:
        self.path = f"{directory}pyproject.toml"
        self._tables = read_toml(source, self.path)

    def has(self, key: str) -> bool:
        return value_at(self._tables, key) is not None

    def get(self, key: str, default: T) -> T:
        """Return the value of a dotted key. It must have the type of `default`."""
        value = value_at(self._tables, key)
        if value is None:
            return default
        if not isinstance(value, type(default)):
            raise BuildError(f"{self.path}: {key} must be {_TYPE_NAMES[type(default)]}")
        return value

    def strings(self, key: str) -> list[str]:
        values = self.get(key, list[str]())
        if not all(isinstance(value, str) for value in values):
            raise BuildError(f"{self.path}: {key} must be an array of strings")
        return values

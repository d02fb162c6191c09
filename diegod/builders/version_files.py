"""Reads the versions that an app selects for asdf, mise and the managers of single languages."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from diegod.builders.app_source import app_source, read_toml, table_at, text_at
from diegod.contracts.builder import BuildError, Source
from diegod.models.hints.invisible_characters import in_one_line

MISE_FILES = ("mise.toml", ".mise.toml", "mise/config.toml", ".config/mise.toml")
_TOOL_NAMES = {"nodejs": "node", "golang": "go"}
_UNPINNED = ("latest", "system", "*")


@dataclass(frozen=True)
class VersionPin:
    text: str
    origin: str  # the file or the variable

    def __str__(self) -> str:
        return f'{self.origin}: "{in_one_line(self.text, 60)}"'

    @property
    def is_shared(self) -> bool:
        """Whether its file has several tools. Such a file may be meant only for development."""
        return self.origin in (*MISE_FILES, ".tool-versions")

    def number(self, pattern: str, example: str) -> str:
        """Return the first group of the pattern. Raises BuildError if the text does not match."""
        if match := re.fullmatch(pattern, self.text, re.ASCII):
            return match[1]
        raise BuildError(
            f"{self} is not a version of the official image. Write a version such as {example}, "
            "or add a Dockerfile"
        )


def managed_tools(source: Source) -> Iterator[tuple[str, VersionPin]]:
    """Yield the tools of mise and asdf. mise's files take precedence, as they do in mise."""
    for path in MISE_FILES:
        for name, value in table_at(read_toml(source, path), "tools").items():
            first = value[0] if isinstance(value, list) and value else value
            text = str(first) if isinstance(first, str | int | float) else text_at(first, "version")
            name = name.removeprefix("core:")
            yield _TOOL_NAMES.get(name, name), VersionPin(text.removeprefix("prefix:"), path)
    for line in (source.read_text(".tool-versions") or "").split("\n"):
        if len(words := line.partition("#")[0].split()) > 1:
            yield _TOOL_NAMES.get(words[0], words[0]), VersionPin(words[1], ".tool-versions")


def version_pins(source: Source, tool: str, *own_files: str) -> list[VersionPin]:
    """Return the versions in the tool's own files, and then those of mise and asdf."""
    app_source(source).consulted.add(tool)
    pins = []
    for path in own_files:
        lines = (
            each.partition("#")[0].strip() for each in (source.read_text(path) or "").split("\n")
        )
        has_settings = path == ".nvmrc"  # as KEY=VALUE
        versions = (x for x in lines if x and not (has_settings and "=" in x.lstrip("<>=")))
        if text := next(versions, ""):
            pins.append(VersionPin(text, path))
    pins += (pin for name, pin in managed_tools(source) if name == tool)
    workspace = app_source(source).workspace
    return version_pins(workspace.files, tool, *own_files) if workspace and not pins else pins


def first_pin(pins: Sequence[VersionPin], notes: list[str]) -> VersionPin | None:
    """Return the pin that applies, and add a note for each other one that differs from it."""
    first = None
    for pin in (each for each in pins if each.text):
        if pin.text in _UNPINNED:
            notes.append(f"{pin} does not select a version. Write a number to select one.")
        elif first is None:
            first = pin
        elif any(a != b for a, b in zip(_numbers(first), _numbers(pin), strict=False)):
            notes.append(f"{pin} is not applied, because {first.origin} takes precedence.")
    return first


def tool_version(source: Source, tool: str, *own_files: str) -> str:
    """Return the version that is selected for a package manager, or ""."""
    numbers = (pin.text.removeprefix("v") for pin in version_pins(source, tool, *own_files))
    return next((text for text in numbers if re.fullmatch(r"\d{1,5}(\.\d{1,5}){0,2}", text)), "")


def _numbers(pin: VersionPin) -> list[str]:
    return re.findall("[0-9]+", pin.text)

"""Finds the directories outside a Go app that go.work and `replace` add to its build. Pure."""

import posixpath
import re

from diegod.builders.app_source import readable_text
from diegod.contracts.builder import Source

#: The path of a `use` or of a `replace`, also in a block.
_PATH = re.compile(r'(?m)(?:^(?:use)?[ \t(]*|=>[ \t]*)"?(\.[^\s")]*)')


def is_in_go_work(root: Source, app: str) -> bool:
    """Whether the root's go.work uses the app, and nothing outside the root."""
    listed = _directories(root, "", "go.work")
    return app in listed and not any(map(_is_outside, listed))


def linked_modules(root: Source, app: str) -> list[str]:
    """Return the directories that the app's own files name, unless one is outside the root."""
    named = {*_directories(root, app, "go.mod"), *_directories(root, app, "go.work")}
    others = sorted(each for each in named if not f"{each}/".startswith(f"{app}/"))
    return [] if any(map(_is_outside, others)) else others


def _directories(root: Source, directory: str, name: str) -> list[str]:
    text = re.sub("//.*", "", readable_text(root, posixpath.join(directory, name)))
    return [posixpath.normpath(posixpath.join(directory, each)) for each in _PATH.findall(text)]


def _is_outside(path: str) -> bool:
    return path.split("/")[0] == ".."

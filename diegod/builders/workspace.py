"""The workspace that an app is a member of, in a monorepo. `workspace_files` reads it."""

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from diegod.contracts.builder import Source

#: Where the workspace is in the build and in the image. APP_DIRECTORY then links to the app.
WORKSPACE_DIRECTORY = "/workspace"


@dataclass(frozen=True)
class Member:
    name: str
    requires: Mapping[str, str]  # the version of each dependency, by name
    version: str = ""
    is_private: bool = False
    has_build: bool = False
    needs: tuple[str, ...] = ()  # the directories of the members among its dependencies


Members = Mapping[str, Member]  # by directory


@dataclass(frozen=True)
class Workspace:
    files: Source  # of the root
    app: str  # the app's directory
    #: Each is empty unless the app's dependencies in that language come from the workspace.
    node: Members
    python: Members
    cargo: bool = False  # the root's Cargo.toml lists the app
    go: bool = False  # the root's go.work does
    linked: Sequence[str] = ()  # the directories that the app's go.mod or go.work names
    is_sparse: bool = False  # no file declares the root, so only `linked` is uploaded with the app

    @property
    def has_members(self) -> bool:
        return bool(self.node or self.python or self.cargo or self.go)

    @property
    def way_up(self) -> str:
        """The path from the app's directory to the root."""
        return posixpath.join(*[".."] * len(self.app.split("/")))

    def unrelated(self) -> list[str]:
        """Return the directories of the members that neither the app nor the root depends on."""
        if self.cargo or self.go or self.linked:  # their dependencies are not read
            return []
        needed = {
            x for each in (self.node, self.python) for x in needed_members(each, self.app, "")
        }
        others = {*self.node, *self.python} - {""}
        return sorted(x for x in others if not any(_are_nested(x, each) for each in needed))


def needed_members(members: Members, *directories: str) -> list[str]:
    """Return these members and those that they depend on, each after its dependencies."""
    ordered: list[str] = []
    seen: set[str] = set()
    pending = [(each, False) for each in directories if each in members]
    while pending:
        directory, is_ready = pending.pop()
        if is_ready:
            ordered.append(directory)
        elif directory not in seen:
            seen.add(directory)
            pending.append((directory, True))
            pending += ((each, False) for each in members[directory].needs)
    return ordered


def _are_nested(one: str, other: str) -> bool:
    return f"{one}/".startswith(f"{other}/") or other.startswith(f"{one}/")

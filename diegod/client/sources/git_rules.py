"""Decides which files git ignores, without running git.

The user's global ignore file is not read, so that every machine uploads the same files.
"""

import os
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from diegod.client.sources.git_index import tracked_modes
from diegod.client.sources.ignore_files import read_ignore_file
from diegod.client.sources.patterns import PatternList, git_patterns

GITIGNORE = ".gitignore"
_IGNORES_CASE = re.compile(rb"(?im)^[ \t]*ignorecase[ \t]*=[ \t]*true")
_USES_SHA256 = re.compile(rb"(?im)^[ \t]*objectformat[ \t]*=[ \t]*sha256")


@dataclass(frozen=True)
class _Repository:
    modes: Mapping[str, int] = field(default_factory=dict)  # of the tracked files
    directories: Collection[str] = ()  # those that contain tracked files
    ignores_case: bool = False
    exists: bool = False


@dataclass(frozen=True, slots=True)
class GitRules:
    """The rules for the entries of one directory. Methods take the name of an entry."""

    repository: _Repository = field(default_factory=_Repository)
    prefix: str = ""  # the directory's path in the repository, with a final /
    #: For each ignore file, outermost first: the length of its prefix, and its patterns.
    files: Sequence[tuple[int, PatternList]] = ()
    is_ignored: bool = False  # the directory is ignored, except for its tracked files

    def ignores(self, name: str, is_directory: bool) -> bool:
        return not self.tracks(name) and self._matches(name, is_directory)

    def tracks(self, name: str) -> bool:
        """Whether the entry is a tracked file, or contains one."""
        path = self.prefix + name
        return path in self.repository.modes or path in self.repository.directories

    def tracked_mode(self, name: str) -> int:
        """Return the entry's mode in git's index, or 0."""
        return self.repository.modes.get(self.prefix + name, 0)

    def enter(self, name: str, directory: Path) -> "GitRules":
        """Return the rules inside a subdirectory. Raises SourceError."""
        if os.path.lexists(directory / ".git") and not self.ignores(name, True):
            return _of_repository(directory)  # a submodule, to which outer rules do not apply
        inner = replace(self, prefix=f"{self.prefix}{name}/", is_ignored=self._matches(name, True))
        return inner if inner.is_ignored else inner.with_file(directory / GITIGNORE)

    def with_file(self, path: Path) -> "GitRules":
        text = read_ignore_file(path)
        if not text:
            return self
        patterns = git_patterns(text, ignores_case=self.repository.ignores_case)
        return replace(self, files=(*self.files, (len(self.prefix), patterns)))

    def _matches(self, name: str, is_directory: bool) -> bool:
        if self.is_ignored:
            return True
        for start, listed in reversed(self.files):
            if (number := listed.last_match(self.prefix[start:] + name, is_directory)) >= 0:
                return not listed.patterns[number].is_negated
        return False


def git_rules(directory: Path) -> GitRules:
    """Return the rules inside a directory, which is an absolute path. Raises SourceError.

    If the repository ignores the directory itself, such as `dist`, the user still wants to upload
    it, so the repository's rules do not apply.
    """
    top = next((d for d in (directory, *directory.parents) if os.path.lexists(d / ".git")), None)
    if top is not None:
        rules = _of_repository(top)
        for name in directory.relative_to(top).parts:
            top /= name
            rules = rules.enter(portable_name(name), top)
        if not rules.is_ignored:
            return rules
    return GitRules().with_file(directory / GITIGNORE)


def portable_name(name: str) -> str:
    """Return a file name as git and archives have it, whatever the locale is."""
    return name if name.isascii() else os.fsencode(name).decode("utf-8", "surrogateescape")


def _of_repository(top: Path) -> GitRules:
    own = top / ".git"
    if pointer := _content(own):  # a worktree or a submodule
        own = top / os.fsdecode(pointer.removeprefix(b"gitdir:").strip())
    shared = own / os.fsdecode(_content(own / "commondir").strip())
    config = _content(shared / "config")
    modes = tracked_modes(_content(own / "index"), 32 if _USES_SHA256.search(config) else 20)
    repository = _Repository(modes, _directories(modes), bool(_IGNORES_CASE.search(config)), True)
    return GitRules(repository).with_file(shared / "info" / "exclude").with_file(top / GITIGNORE)


def _directories(paths: Collection[str]) -> set[str]:
    found: set[str] = set()
    for path in paths:
        parent = path
        while (parent := parent.rpartition("/")[0]) and parent not in found:
            found.add(parent)
    return found


def _content(path: Path) -> bytes:
    """Return the content of one of git's own files, or b"": each of them is optional."""
    with suppress(OSError, ValueError):
        return path.read_bytes() if path.is_file() else b""
    return b""

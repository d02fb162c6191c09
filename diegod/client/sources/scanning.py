"""Walks a source directory, and lists the entries to upload.

Entries belong to root and have git's modes (644 or 755), so a checkout gives the same layer for
every user and umask.
"""

import os
import posixpath
import re
import stat
from collections.abc import Collection, Iterator
from dataclasses import replace
from pathlib import Path

from diegod.client.file_layers import LayerEntry
from diegod.client.sources import checkout, size_report
from diegod.client.sources.git_rules import portable_name
from diegod.client.sources.ignore_files import CFIGNORE, DOCKERIGNORE
from diegod.client.sources.notes import Notes, Topic, printable
from diegod.client.sources.secret_files import START_BYTES, is_own_secret, is_private_data
from diegod.client.sources.selection import IgnoreScope, SourceSelection
from diegod.client.sources.tree import SourceError, SourceTree, is_java_archive
from diegod.models import limits
from diegod.models.definitions.file_layers import ROOT

DOCKERFILE = "Dockerfile"
_HAS_MODES = os.name != "nt"
_DIRECTORY_MODE = stat.S_IFDIR | 0o755
_LINK_TARGET = re.compile(rb"[^\0\n]{1,1023}")
_JUNCTION_TAG = 0xA0000003  # a Windows link to a directory


def scan_source(
    directory: Path,
    *,
    for_dockerfile: bool = False,
    dockerfile: str = DOCKERFILE,
    private: Collection[Path] = (),
    skipped: Collection[Path] = (),
) -> SourceTree:
    """List the files to upload. Raises SourceError.

    With `for_dockerfile`, they are the build context of `dockerfile`, which is a relative path.
    The files in `private` are never uploaded. Neither are the real paths in `skipped`, for which
    there is no note.
    """
    top = Path(os.path.realpath(directory))
    if is_java_archive(top):
        entry = LayerEntry(top.name, stat.S_IFREG | 0o644, size=top.stat().st_size, source=str(top))
        if entry.size > limits.SOURCE_MIB_MAX << 20:
            raise SourceError(f"{directory} is larger than {limits.SOURCE_MIB_MAX} MiB")
        return SourceTree(top.parent, [LayerEntry(ROOT, _DIRECTORY_MODE), entry])
    if not os.path.isdir(top):
        hint = ". Build it first" if top.suffix in (".jar", ".war") else ""
        raise SourceError(f"{directory} {'does not exist' if hint else 'is not a directory'}{hint}")
    return _Scan(top, dockerfile if for_dockerfile else "", private, skipped).run()


class _Scan:
    def __init__(
        self, top: Path, dockerfile: str, private: Collection[Path], skipped: Collection[Path]
    ) -> None:
        self._top, self._skipped = top, {*map(str, skipped)}
        self._private = {os.path.realpath(each) for each in private}
        self._notes = Notes()
        self._checkout_problems = Notes()
        self._submodules = checkout.declared_submodules(top)
        self._omitted: list[str] = []
        self._hidden: list[str] = []
        self._build_only: list[str] = []
        self._private_data: list[str] = []
        self._selection = SourceSelection(top, dockerfile, self._notes)
        has_dockerignore = dockerfile and os.path.exists(top / DOCKERIGNORE)
        self._ignore_file = DOCKERIGNORE if has_dockerignore else CFIGNORE
        self._entries = [LayerEntry(ROOT, _DIRECTORY_MODE)]
        self._directories = {""}

    def run(self) -> SourceTree:
        waiting = list(self._children("", str(self._top), self._selection.top))
        while waiting:
            path, local_path, outer = waiting.pop()
            try:
                waiting += self._visit(path, local_path, outer)
            except FileNotFoundError:  # such as an editor's temporary file
                continue
            except OSError as error:
                raise self._unreadable(local_path, error) from None
            if len(self._entries) > limits.SOURCE_FILES_MAX + 1:
                raise self._too_large(size_report.too_many_files(self._entries))
        notes, problems = self._notes.sentences(), self._checkout_problems.sentences()
        lists = self._omitted, self._hidden, self._build_only, self._private_data
        tree = SourceTree(self._top, self._entries, notes, problems, *lists)
        if tree.size > limits.SOURCE_MIB_MAX << 20:
            raise self._too_large(size_report.too_many_bytes(self._entries))
        return tree

    def _children(
        self, prefix: str, local_path: str, scope: IgnoreScope
    ) -> Iterator[tuple[str, str, IgnoreScope]]:
        """Yield the directory's entries in reverse order, to be pushed on a stack."""
        try:
            names = os.listdir(local_path)
        except OSError as error:
            raise self._unreadable(local_path, error) from None
        for name in sorted(names, key=os.fsencode, reverse=True):
            yield prefix + portable_name(name), os.path.join(local_path, name), scope

    def _visit(
        self, path: str, local_path: str, outer: IgnoreScope
    ) -> list[tuple[str, str, IgnoreScope]]:
        """Add the entry if it is selected, and return its children."""
        if local_path in self._skipped:
            return []
        found = os.lstat(local_path)
        is_link = (
            stat.S_ISLNK(found.st_mode) or getattr(found, "st_reparse_tag", 0) == _JUNCTION_TAG
        )
        is_directory = stat.S_ISDIR(found.st_mode) and not is_link
        scope = self._selection.select(outer, path, local_path, is_directory)
        if scope is None:
            self._omitted.append(path)
            return []
        if local_path in self._private:
            self._notes.add(Topic.PRIVATE, path)
            return []
        if is_directory:
            if not scope.is_excluded:
                self._add_directory(path)
                self._check_submodule(path, local_path, outer)
            elif not os.access(local_path, os.R_OK | os.X_OK):  # such as a database's files
                return []
            git = scope.git and scope.git.enter(posixpath.basename(path), Path(local_path))
            return list(self._children(f"{path}/", local_path, replace(scope, git=git)))
        if is_link:
            entry = LayerEntry(path, stat.S_IFLNK | 0o777, source=self._target(path, local_path))
        elif stat.S_ISREG(found.st_mode):
            # An unreadable file is reported here, before the upload starts.
            with open(local_path, "rb", buffering=0) as file:
                start = file.read(START_BYTES)
            if not self._admit(path, local_path, start, scope):
                return []
            entry = self._file_entry(path, local_path, found, start, outer)
        else:
            self._notes.add(Topic.SPECIAL_FILE, path)
            return []
        self._add_directory(posixpath.dirname(path))
        self._entries.append(entry)
        if scope.is_hidden:
            self._hidden.append(path)
        if scope.is_build_only:
            self._build_only.append(path)
        return []

    def _admit(self, path: str, local_path: str, start: bytes, scope: IgnoreScope) -> bool:
        """Classify a file by its content, and return whether it is uploaded."""
        name = posixpath.basename(path)
        if is_own_secret(local_path, start):
            self._notes.add(Topic.OWN_FILE, path)
            return False
        if is_private_data(name, start) and not scope.is_named(name):
            if scope.is_build_only:
                self._notes.add(Topic.DOCKER_IGNORED, path)
                return False
            self._private_data.append(path)
        return True

    def _check_submodule(self, path: str, local_path: str, outer: IgnoreScope) -> None:
        mode = outer.git.tracked_mode(posixpath.basename(path)) if outer.git else 0
        is_submodule = mode == checkout.SUBMODULE_MODE or path in self._submodules
        if is_submodule and checkout.is_empty_checkout(local_path):
            self._checkout_problems.add(Topic.EMPTY_SUBMODULE, path)

    def _file_entry(
        self, path: str, local_path: str, found: os.stat_result, start: bytes, outer: IgnoreScope
    ) -> LayerEntry:
        is_executable = bool(found.st_mode & stat.S_IXUSR)
        is_inspected = is_executable or not _HAS_MODES or path.endswith(".sh")
        if found.st_size in checkout.LFS_POINTER_SIZES and checkout.is_lfs_pointer(start):
            self._checkout_problems.add(Topic.LFS_POINTER, path)
        is_script = is_inspected and start.startswith((b"#!/", b"#! /"))
        if not _HAS_MODES:
            tracked = outer.git.tracked_mode(posixpath.basename(path)) if outer.git else 0
            if stat.S_ISLNK(tracked) and _LINK_TARGET.fullmatch(start):
                # Git for Windows checks out a link as a file that contains the target.
                target = start.decode("utf-8", "surrogateescape")
                return LayerEntry(path, stat.S_IFLNK | 0o777, source=target)
            is_executable = bool(tracked & stat.S_IXUSR) or is_script or start[:4] == b"\x7fELF"
        if is_script and start.partition(b"\n")[0].endswith(b"\r"):
            self._notes.add(Topic.CRLF_SCRIPT, path)
        mode = stat.S_IFREG | (0o755 if is_executable else 0o644)
        return LayerEntry(path, mode, size=found.st_size, source=local_path)

    def _add_directory(self, path: str) -> None:
        """Add a directory and its parents, which are missing if they are ignored."""
        missing = []
        while path not in self._directories:
            self._directories.add(path)
            missing.append(LayerEntry(path, _DIRECTORY_MODE))
            path = posixpath.dirname(path)
        self._entries += reversed(missing)

    def _target(self, path: str, local_path: str) -> str:
        """Return the target of a link. It is relative if it is inside the source directory."""
        target, parent = os.readlink(local_path), os.path.dirname(local_path)
        resolved = Path(os.path.realpath(local_path))
        if not resolved.is_relative_to(self._top):
            self._notes.add(Topic.OUTSIDE_LINK, path)
        elif os.path.isabs(target) or _leaves(os.path.relpath(parent, self._top), target):
            target = os.path.relpath(resolved, parent)
        return portable_name(target).replace(os.sep, "/")

    def _unreadable(self, local_path: str, error: OSError) -> SourceError:
        return SourceError(
            f"cannot read {printable(portable_name(local_path))}: "
            f"{(error.strerror or str(error)).lower()}. Change its permissions, or add it to "
            f"{self._ignore_file}"
        )

    def _too_large(self, problem: str) -> SourceError:
        return SourceError(
            f"{printable(portable_name(str(self._top)))} {problem}. Add what the app does not "
            f"need to {self._ignore_file}, and store large data in a volume"
        )


def _leaves(parent: str, target: str) -> bool:
    return os.path.normpath(os.path.join(parent, target)).split(os.sep)[0] == os.pardir

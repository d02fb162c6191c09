"""Finds the directory above an app that its build needs: a workspace, or a Dockerfile's context."""

import glob
import os
import stat
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from pathlib import Path, PurePosixPath

from diegod.builders.workspace import Workspace, needed_members
from diegod.builders.workspace_files import without_own_locks, workspace_of
from diegod.client.file_layers import LayerEntry
from diegod.client.sources import SourceTree, scan_source
from diegod.client.sources.dockerfile_sources import copied_paths
from diegod.contracts.builder import BuildError
from diegod.deploy.apps.source_identity import git_output
from diegod.models import limits
from diegod.models.definitions.file_layers import ROOT
from diegod.specs.apps.manifest import MANIFEST_NAMES
from diegod.v1.app_pb2 import BuildSteps
from diegod.world.text_files import optional_text

#: They are large, and have no members.
_UNSEARCHED = ("node_modules", ".git", ".venv", "venv", ".next", ".turbo", "__pycache__")


class _LocalFiles:
    """Implements `Source` for a directory, whatever its ignore files say."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def paths(self) -> Collection[str]:
        return self._paths

    def read_text(self, path: str) -> str | None:
        return optional_text(self._directory / path, limits.SOURCE_TEXT_MIB_MAX << 20)

    @cached_property
    def _paths(self) -> Collection[str]:
        found: dict[str, None] = {}
        for parent, directories, files in os.walk(self._directory):
            directories[:] = sorted({*directories} - {*_UNSEARCHED})
            prefix = Path(parent).relative_to(self._directory)
            found.update(dict.fromkeys((prefix / each).as_posix() for each in files))
        return found.keys()


def find_workspace(directory: Path, context: str = "") -> tuple[Path, Workspace] | None:
    """Return the directory in which the app is built, if it is a wider one. Raises BuildError.

    `context` is the manifest's choice, which need not have a package manager's workspace.
    """
    directory = Path(os.path.realpath(directory))
    if context:
        root = _context_directory(directory, context)
        return None if root == directory else (root, _workspace(root, directory))
    linked = None
    for root, enclosing in _enclosing_workspaces(directory):
        if (found := without_own_locks(enclosing)).has_members:
            return root, found
        if found.linked and not linked:
            linked = root, replace(found, is_sparse=True)
    return linked


def unused_workspace_notes(directory: Path) -> Iterator[str]:
    """Report a workspace whose packages the app needs, but in which it is not built."""
    with suppress(BuildError):
        for _, found in _enclosing_workspaces(Path(os.path.realpath(directory))):
            if any(needed_members(each, found.app)[:-1] for each in (found.node, found.python)):
                yield (
                    "The app has its own lock file, so it does not get the packages of its "
                    f"workspace. To get them, set `build.context: {found.way_up}` in manifest.yml."
                )


def _enclosing_workspaces(directory: Path) -> Iterator[tuple[Path, Workspace]]:
    for root in _parents(directory) if directory.is_dir() else ():
        yield root, _workspace(root, directory)


def _workspace(root: Path, directory: Path) -> Workspace:
    found = workspace_of(_LocalFiles(root), directory.relative_to(root).as_posix())
    is_personal = found.go and git_output(root, "check-ignore", "go.work")  # it is not uploaded
    return replace(found, go=False) if is_personal else found


def _context_directory(directory: Path, context: str) -> Path:
    root = Path(os.path.normpath(directory / context))
    if root not in (directory, *_parents(directory)):
        raise BuildError(f"the manifest's build.context {context} is outside the repository")
    return root


def scan_workspace(
    root: Path, workspace: Workspace, app: SourceTree, private: Collection[Path]
) -> SourceTree:
    """Add the workspace's other files to those of the app, which its own ignore files select."""
    members = {*workspace.node, *workspace.python}
    manifests = [root / each / name for each in members for name in MANIFEST_NAMES]
    unlinked = _other_paths(root, workspace.linked) if workspace.is_sparse else ()
    skipped = [root / workspace.app, *manifests, *unlinked]
    outer = scan_source(root, private=private, skipped=skipped)
    names = {each.name for each in outer.entries}
    parents = [str(each) for each in PurePosixPath(workspace.app).parents[:-1]][::-1]
    entries = [
        *outer.entries,
        *(LayerEntry(each, stat.S_IFDIR | 0o755) for each in parents if each not in names),
        *(
            replace(x, name=workspace.app if x.name == ROOT else f"{workspace.app}/{x.name}")
            for x in app.entries
        ),
    ]
    return SourceTree(
        root,
        entries,
        [*outer.notes, *outer.checkout_problems],
        hidden=[*outer.hidden, *(f"{workspace.app}/{each}" for each in app.hidden)],
        build_only=[*outer.build_only, *(f"{workspace.app}/{each}" for each in app.build_only)],
    )


def _other_paths(root: Path, directories: Collection[str]) -> Iterator[Path]:
    """Yield the highest paths that are neither in these directories nor above them."""
    needed = {root / each for each in directories}
    above = {root / parent for each in directories for parent in Path(each).parents}
    for parent in (x for x in above if not any(map(x.is_relative_to, needed))):
        yield from {*parent.glob("*")} - needed - above


def docker_context(directory: Path, steps: BuildSteps, dockerfile: str) -> Path:
    """Return the context of a Dockerfile, which is relative to `directory`. Raises BuildError.

    Without the manifest's key, it is a workspace's root if the file copies what only that has.
    """
    directory = Path(os.path.realpath(directory))
    if steps.context:
        return _context_directory(directory, steps.context)
    copied = copied_paths(_LocalFiles(directory).read_text(dockerfile) or "")
    required = (each.glob for each in copied if not glob.has_magic(each.glob))  # a* is optional
    missing = [each for each in required if not os.path.lexists(directory / each)]
    root, _ = (find_workspace(directory) if missing else None) or (directory, None)
    return root if any(os.path.lexists(root / each) for each in missing) else directory


def _parents(directory: Path) -> Iterator[Path]:
    """Yield the directories above this one, up to the top of its Git repository."""
    for each in (directory, *directory.parents[:-1]):
        if os.path.exists(each / ".git") or each.parent == each.parent.parent:
            return
        yield each.parent

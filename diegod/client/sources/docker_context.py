"""Keeps diegod's own secrets out of a build context that buildah or Docker reads itself."""

import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

from diegod.client.sources.ignore_files import TopLevelRules, read_docker_rules
from diegod.client.sources.local_files import local_kind
from diegod.client.sources.secret_files import is_own_secret_file
from diegod.client.sources.tree import SourceError


def context_without_secrets(context: Path, ignore_files: Sequence[str], copy: Path) -> list[str]:
    """Return the paths of the secrets. If there are any, copy the other files to `copy`.

    A further ignore file would need no copy, but Docker's classic builder reads only the context's.
    Raises SourceError.
    """
    rules = read_docker_rules(context, ignore_files)
    unsent = dict(_unsent(str(context), "", rules))
    secrets = [os.path.relpath(path, context) for path, is_secret in unsent.items() if is_secret]

    def ignored(directory: str, names: list[str]) -> list[str]:
        return [each for each in names if os.path.join(directory, each) in unsent]

    if secrets:
        try:
            shutil.copytree(context, copy, symlinks=True, ignore=ignored)
        except OSError as error:
            raise SourceError(
                f"cannot copy {context} without {secrets[0]}, which is a secret of diegod: "
                f"{error}. Move that file out of the directory"
            ) from None
    return sorted(secrets)


def _unsent(directory: str, prefix: str, rules: TopLevelRules | None) -> Iterator[tuple[str, bool]]:
    """Yield each path that the copy omits, and whether it is a secret."""
    if not os.access(directory, os.R_OK | os.X_OK):  # the builder reports it
        return
    for entry in list(os.scandir(directory)):
        path, is_directory = prefix + entry.name, entry.is_dir(follow_symlinks=False)
        inner = rules and rules.at(path, is_directory)
        is_ignored = inner is not None and inner.ignores
        if is_directory:
            if inner and is_ignored and not inner.may_include_below(path):
                yield entry.path, False
            elif not local_kind(entry.name, entry.path, True):  # .git and dependencies are large
                yield from _unsent(entry.path, f"{path}/", inner)
        elif entry.is_file(follow_symlinks=False):
            if is_own_secret_file(entry.path):
                yield entry.path, not is_ignored
        elif not entry.is_symlink():
            yield entry.path, False

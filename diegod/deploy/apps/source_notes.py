"""Checks the parts of a source directory that the upload omits, and that builders cannot read."""

import os
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from diegod.builders.app_json import cron_advice
from diegod.builders.app_source import AppSource
from diegod.builders.server_configs import has_access_rule
from diegod.client.sources import SourceError, SourceTree
from diegod.client.sources.notes import list_paths
from diegod.models import limits
from diegod.v1.app_pb2 import AppConfig
from diegod.world.text_files import optional_text

_HTACCESS = ".htaccess"
_HOOKS = ("bin/pre_compile", "bin/post_compile", "bin/go-pre-compile", "bin/go-post-compile")
#: An ignored directory can have millions of files, and its access rule is near its top.
_SEARCHED_DIRECTORIES_MAX = 100


def checkout_notes(source: SourceTree, *, is_new_app: bool) -> list[str]:
    """Return notes about an incomplete checkout, or raise SourceError for a new app.

    A released app may not need the missing files.
    """
    if source.checkout_problems and is_new_app:
        fix = "the checkout is incomplete. If the app does not need a path, add it to .cfignore"
        raise SourceError("\n".join([*source.checkout_problems, fix]))
    return list(source.checkout_problems)


def omitted_access_rules(source: SourceTree) -> Iterator[str]:
    """Yield notes about access rules that are not uploaded.

    A PHP app can create an ignored directory again, and Apache then serves its files.
    """
    if not any(path.endswith(".php") for path in source.paths()):
        return
    paths = [
        file.relative_to(source.directory).as_posix()
        for omitted in source.omitted
        for file in _access_files(source.directory / omitted)
        if has_access_rule(_text(file))
    ]
    if paths:
        yield (
            f"Not uploaded, although it restricts access: {list_paths(paths)}. Files in its "
            "directory can become public. To upload it, add !PATH to the end of the ignore file, "
            "or to .cfignore if git ignores it."
        )


def omitted_hooks(source: SourceTree) -> Iterator[str]:
    """Yield a note for each hook that an ignore file hides, as `/bin/` in .gitignore does."""
    for path in _HOOKS:
        if path not in source.paths() and (source.directory / path).is_file():
            yield (
                f"{path} does not run, because an ignore file excludes it. To upload it, add "
                f"!{path} to .cfignore."
            )


def app_json_notes(app: AppSource, directory: Path, config: AppConfig) -> Iterator[str]:
    """Report on app.json, even if it is not uploaded: .dockerignore files often list it."""
    schedules = {each.name: each.command for each in config.schedules}
    yield from cron_advice(app, _text(directory / "app.json"), schedules)


def _text(path: Path) -> str:
    return optional_text(path, limits.SOURCE_TEXT_MIB_MAX << 20) or ""


def _access_files(path: Path) -> Iterator[Path]:
    if path.name == _HTACCESS:
        yield path
    elif path.name not in ("vendor", "node_modules", ".git") and not os.path.islink(path):
        for directory, _, names in islice(os.walk(path), _SEARCHED_DIRECTORIES_MAX):
            if _HTACCESS in names:
                yield Path(directory, _HTACCESS)

"""Creates source directories, and lists what a push would upload from them."""

import os
import stat
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

from diegod.client.sources import scan_source


def write_files(directory: Path, files: Mapping[str, str] | Iterable[str]) -> None:
    for name in files:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(files[name].encode() if isinstance(files, Mapping) else b"")


def uploaded(directory: Path, **options) -> set[str]:
    """Return the files and links, except ignore files."""
    entries = scan_source(directory, **options).entries
    return without_ignore_files(each.name for each in entries if not stat.S_ISDIR(each.mode))


def without_ignore_files(paths: Iterable[str]) -> set[str]:
    return {path for path in paths if path and not path.endswith("ignore")}


def git(directory: Path, *arguments: str) -> str:
    """Run git without the settings of this machine."""
    environ = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    command = ["git", "-c", "user.name=a", "-c", "user.email=a@example.test", *arguments]
    done = subprocess.run(command, cwd=directory, env=environ, capture_output=True, check=True)
    return os.fsdecode(done.stdout)


def listed_by_git(directory: Path) -> set[str]:
    listed = git(directory, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    return without_ignore_files(listed.split("\0"))

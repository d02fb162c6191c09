"""Collects what the user should know about the files that are or are not uploaded. Pure."""

from collections import defaultdict
from enum import Enum

_PATHS_SHOWN = 5


class Topic(Enum):
    VARIABLES = (
        "Not uploaded, because local variables can be secrets: {}. Set the app's variables with "
        "`diegod app env`."
    )
    PRIVATE = "Not uploaded, because a manifest and its variables can contain passwords: {}."
    OWN_FILE = (
        "Not uploaded, because it is a key, a backup or another private file of diegod: {}. Move "
        "it out of this directory. If the app needs it, use a secret."
    )
    DEPENDENCIES = "Not uploaded, because the build installs the dependencies: {}."
    GIT_IGNORED = (
        "Not uploaded, because git ignores it: {}. To upload a path, add !PATH to .cfignore."
    )
    GIT_OVERRIDDEN = (
        "Uploaded although git ignores it, because .cfignore or the Dockerfile selects it: {}."
    )
    DOCKER_IGNORED = (
        "Not uploaded, because .dockerignore lists it and git does not track it: {}. To upload a "
        "path, add !PATH to .dockerignore."
    )
    HIDDEN = (
        "Uploaded although .dockerignore lists it, because no Dockerfile is used: {}. No site "
        "serves these files. To omit a path, add it to .cfignore."
    )
    BUILD_ONLY = (
        "Uploaded only for the build, because .dockerignore lists it: {}. If the app needs a path "
        "when it runs, add !PATH to .dockerignore."
    )
    CRLF_SCRIPT = (
        "Linux cannot execute a script with Windows line endings (CRLF): {}. If the app runs it "
        "directly, convert it to LF, and add `* text=auto eol=lf` to .gitattributes."
    )
    OUTSIDE_LINK = (
        "Uploaded as a symbolic link without its target, which is outside the directory: {}."
    )
    SPECIAL_FILE = "Not uploaded, because it is a socket, pipe or device: {}."
    SYMFONY_DEFAULTS = "Uploaded, because git tracks it and Symfony reads its defaults from it: {}."
    LFS_POINTER = (
        "These files are Git LFS pointers without their content: {}. "
        "Run: git lfs install && git lfs pull"
    )
    EMPTY_SUBMODULE = "These submodules are empty: {}. Run: git submodule update --init --recursive"


class Notes:
    def __init__(self) -> None:
        self._paths: defaultdict[Topic, list[str]] = defaultdict(list)

    def add(self, topic: Topic, path: str, is_directory: bool = False) -> None:
        self._paths[topic].append(path + "/" * is_directory)

    def sentences(self) -> list[str]:
        return [
            each.value.format(list_paths(self._paths[each])) for each in Topic if self._paths[each]
        ]


def printable(path: str) -> str:
    """Escape control characters, and bytes that are not UTF-8."""
    return path if path.isprintable() else repr(path.encode("utf-8", "surrogateescape"))[1:]


def list_paths(paths: list[str]) -> str:
    shown = sorted(paths, key=lambda path: path.rstrip("/").count("/"))[:_PATHS_SHOWN]
    more = f" and {len(paths) - len(shown):,} more" if len(paths) > len(shown) else ""
    return ", ".join(map(printable, shown)) + more

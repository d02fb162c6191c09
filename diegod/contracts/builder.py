"""The interface of builders, which decide how a source directory becomes an image.

A builder runs on the client. It reads the source and returns a plan, and does nothing else. A
staging task on a cell then runs the plan's script in a container of the plan's image.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

#: Where the source is during the build, and where the app is in its image. For an app in a
#: workspace, it is a symbolic link to the app's directory in that workspace.
APP_DIRECTORY = "/app"


class BuildError(Exception):
    """The source cannot be built. The message names the file, the cause and the fix."""


class Source(Protocol):
    """The files that are uploaded. Paths are relative, with / as the separator."""

    def paths(self) -> Collection[str]:
        """Return the paths of all files."""

    def read_text(self, path: str) -> str | None:
        """Return a file's text, or None if there is no such file.

        The text has no byte order mark, and its lines end in LF. Raises BuildError if the file is
        too large or is not text. `app.jar!/PATH` is a file inside a zip archive.
        """


@dataclass(frozen=True)
class Detection:
    """Why a builder can build a source."""

    reason: str  # shown to users, such as "requirements.txt"
    #: The builder with the highest priority is chosen. Those of the built-in builders are below 50.
    priority: int = 50


@dataclass(frozen=True)
class BaseImage:
    """An official image, which the cluster's settings can replace with another."""

    name: str  # such as "python"
    version: str  # its tag, such as "3.13"


@dataclass(frozen=True, kw_only=True)
class ToolImage:
    """An official image from which the build needs some files, such as a second compiler."""

    name: str
    version: str
    paths: Sequence[str]  # relative to its root. The script finds them in $DIEGOD_TOOLS/NAME
    variant: str = ""  # appended to the tag of the official image, such as "-slim"


@dataclass(frozen=True, kw_only=True)
class BuildPlan:
    summary: str  # shown to users, such as "Python 3.13 with uv"
    build_image: BaseImage
    #: A script for `sh -e`. It runs as root in APP_DIRECTORY, which has a writable copy of the
    #: source. The directory in $DIEGOD_CACHE has what the app's last build left there, or is empty.
    #: $DIEGOD_BASE_ID changes when the image or its system packages change: use it in cache keys.
    #: $DIEGOD_SECRET_PATHS lists the mounted build secrets, one per line: do not copy them.
    #: $DIEGOD_JOBS is how many compilers can run at once within the limit in $DIEGOD_MEMORY_MB.
    script: str
    run_image: BaseImage | None = None  # None: the same as `build_image`
    #: The directory, relative to APP_DIRECTORY, that becomes APP_DIRECTORY of the image. The script
    #: can add other files to the image by writing them below $DIEGOD_IMAGE_ROOT.
    output_directory: str = "."
    #: Variables of the image. `${NAME}` in a value is the base image's value, as in a Dockerfile.
    environment: Mapping[str, str] = field(default_factory=dict)
    #: Each process type's shell command, for an app without a Procfile. `web` listens on $PORT.
    processes: Mapping[str, str] = field(default_factory=dict)
    #: Debian packages to install before the script. Those of the source's Aptfile are added.
    system_packages: Sequence[str] = ()
    notes: Sequence[str] = ()  # warnings and advice, shown before the build
    tool_images: Sequence[ToolImage] = ()


class Builder(Protocol):
    def detect(self, source: Source) -> Detection | None:
        """Return None if the source is not for this builder. Never raises."""

    def plan(self, source: Source) -> BuildPlan:
        """Return the same plan for the same source. Raises BuildError."""

"""Reads the Debian packages that an app needs, from its Aptfile and its manifest. Pure."""

import re
from itertools import filterfalse

from diegod.builders.app_source import app_source
from diegod.contracts.builder import BuildError, Source
from diegod.models import limits
from diegod.models.hints.invisible_characters import in_one_line

#: NAME[:ARCHITECTURE][=VERSION or /RELEASE]. apt would remove a package whose name ends in "-".
_PACKAGE = re.compile(
    r"[a-z0-9][a-z0-9+.-]+(:[a-z0-9-]+)?([=/][A-Za-z0-9][\w.+:~*-]*)?(?<!-)", re.A
)


def is_package(text: str) -> bool:
    return _PACKAGE.fullmatch(text) is not None


def has_packages(source: Source) -> bool:
    return "Aptfile" in source.paths() or bool(app_source(source).steps.packages)


def listed_packages(source: Source) -> list[str]:
    """Return the packages in Aptfile and in the manifest. Raises BuildError."""
    declared = app_source(source).steps.packages
    for word in filterfalse(is_package, declared):
        raise BuildError(f"the manifest's build.packages: {_problem(word)}")
    if len(declared) > limits.SYSTEM_PACKAGES_MAX:
        raise BuildError(f"build.packages lists more than {limits.SYSTEM_PACKAGES_MAX} packages")
    return [*parse_aptfile(source.read_text("Aptfile") or ""), *declared]


def parse_aptfile(text: str) -> list[str]:
    """Return the packages, sorted. Raises BuildError."""
    packages: set[str] = set()
    for number, line in enumerate(text.split("\n"), start=1):
        for word in line.partition("#")[0].split():
            if not is_package(word):
                raise BuildError(f"Aptfile:{number}: {_problem(word)}")
            packages.add(word)
    if len(packages) > limits.SYSTEM_PACKAGES_MAX:
        raise BuildError(
            f"Aptfile lists more than {limits.SYSTEM_PACKAGES_MAX} packages. "
            "Remove those that apt installs as dependencies"
        )
    return sorted(packages)


def _problem(word: str) -> str:
    if word.startswith(":repo:") or "://" in word:
        return (
            "repositories and package URLs are not supported. Use a base image that has the "
            "repository (--base-image), or a Dockerfile"
        )
    return (
        f'"{in_one_line(word, 60)}" is not a Debian package name. '
        "Write NAME or NAME=VERSION, such as libpq-dev"
    )

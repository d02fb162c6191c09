"""Chooses the package manager and its version from `packageManager` and the lock file."""

import re
from dataclasses import dataclass

from diegod.builders.node.package_json import Package
from diegod.contracts.builder import BuildError, Source

LOCK_FILES = {
    "npm-shrinkwrap.json": "npm",
    "package-lock.json": "npm",
    "pnpm-lock.yaml": "pnpm",
    "yarn.lock": "yarn",
}
_DECLARATION = re.compile(
    r"(npm|pnpm|yarn)@[\^~]?(\d{1,5}(?:\.\d+){0,2}(?:-[\w.]+)?)(?:\+.*)?", re.A
)


@dataclass(frozen=True)
class PackageManager:
    name: str  # npm, pnpm or yarn
    version: str  # A version or a range. Empty: the script derives it from the lock file
    lock_file: str  # Empty: there is none


def choose_package_manager(source: Source, package: Package) -> tuple[PackageManager, list[str]]:
    """Return the package manager, and notes for the user."""
    paths = source.paths()
    locks = [name for name in LOCK_FILES if name in paths]
    name, version = _declared(package) or (_name_from_locks(locks, source), "")
    required = package.engines.get(name, "")
    if not version and re.fullmatch(r"[\dxXv.*^~<>=| -]{1,256}", required, re.A):
        # An open range must not select a version that cannot read the lock file.
        version = "" if re.search(r"[>*|]", required) else required
    own = [lock for lock in locks if LOCK_FILES[lock] == name]
    notes = [
        f"{lock} is ignored, because the app uses {name}." for lock in locks if lock not in own
    ]
    if not own and (package.dependencies or package.dev_dependencies):
        notes.append(
            f"There is no lock file, so versions can differ between builds. Run `{name} install`."
        )
    return PackageManager(name, version, own[0] if own else ""), notes


def _declared(package: Package) -> tuple[str, str] | None:
    if not package.package_manager:
        return None
    match = _DECLARATION.fullmatch(package.package_manager)
    if not match:
        raise BuildError(
            f"package.json: packageManager {package.package_manager[:60]!r} is not supported. "
            'Specify npm, pnpm or yarn with a version, such as "pnpm@10.4.1", or add a Dockerfile.'
        )
    return match[1], match[2]


def _name_from_locks(locks: list[str], source: Source) -> str:
    names = {LOCK_FILES[lock] for lock in locks}
    if len(names) > 1:
        raise BuildError(
            f"{' and '.join(locks)} belong to different package managers. "
            'Delete the unused lock file, or set "packageManager" in package.json.'
        )
    if names:
        return names.pop()
    return "pnpm" if "pnpm-workspace.yaml" in source.paths() else "npm"

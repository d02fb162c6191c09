"""Chooses the package manager and its version from `packageManager` and the lock file."""

import re
from dataclasses import dataclass

from diegod.builders.node.package_json import Package
from diegod.builders.version_files import tool_version
from diegod.contracts.builder import BuildError, Source

LOCK_FILES = {
    "npm-shrinkwrap.json": "npm",
    "package-lock.json": "npm",
    "pnpm-lock.yaml": "pnpm",
    "yarn.lock": "yarn",
    "bun.lock": "bun",
    "bun.lockb": "bun",
}
_DECLARATION = re.compile(
    r"(npm|pnpm|yarn|bun)@[\^~]?(\d{1,5}(?:\.\d+){0,2}(?:-[\w.]+)?)(?:\+.*)?", re.A
)


@dataclass(frozen=True)
class PackageManager:
    name: str  # npm, pnpm, yarn or bun
    version: str  # A version or a range. Empty: the script derives it from the lock file
    lock_file: str  # Empty: there is none


def choose_package_manager(source: Source, package: Package) -> tuple[PackageManager, list[str]]:
    """Return the package manager, and notes for the user."""
    paths = source.paths()
    locks = [name for name in LOCK_FILES if name in paths]
    name, version = _declared(package) or (_name_from_locks(locks, source, package), "")
    version = version or selected_version(source, package, name)
    own = [lock for lock in locks if LOCK_FILES[lock] == name]
    notes = [
        f"{lock} is ignored, because the app uses {name}." for lock in locks if lock not in own
    ]
    if not own and (package.dependencies or package.dev_dependencies):
        notes.append(
            f"There is no lock file, so versions can differ between builds. Run `{name} install`."
        )
    return PackageManager(name, version, own[0] if own else ""), notes


def selected_version(source: Source, package: Package, name: str) -> str:
    """Return the version or the range that the app selects for a tool, or ""."""
    own_files = [".bun-version"] if name == "bun" else []
    ranges = [pin.text for pin in package.pins.get(name, ())] + [package.engines.get(name, "")]
    # An open range must not select a version that cannot read the lock file.
    closed = (text for text in ranges if re.fullmatch(r"[\dxXv.^~<= -]{1,256}", text, re.ASCII))
    return tool_version(source, name, *own_files) or next(closed, "")


def _declared(package: Package) -> tuple[str, str] | None:
    if not package.package_manager:
        return None
    match = _DECLARATION.fullmatch(package.package_manager)
    if not match:
        raise BuildError(
            f"package.json: packageManager {package.package_manager[:60]!r} is not supported. "
            'Specify npm, pnpm, yarn or bun with a version, such as "pnpm@10.4.1".'
        )
    return match[1], match[2]


def _name_from_locks(locks: list[str], source: Source, package: Package) -> str:
    names = {LOCK_FILES[lock] for lock in locks}
    if len(names) > 1:
        names.discard("bun")  # a stray lock file of Bun does not prevent a build
    if len(names) > 1:
        raise BuildError(
            f"{' and '.join(locks)} belong to different package managers. "
            'Delete the unused lock file, or set "packageManager" in package.json.'
        )
    if names:
        return names.pop()
    if "bunfig.toml" in source.paths():
        return "bun"
    needs_pnpm = "pnpm" in package.engines and "npm" not in package.engines
    return "pnpm" if needs_pnpm or "pnpm-workspace.yaml" in source.paths() else "npm"

"""Reads the packages of a Node.js, uv, Cargo or Go workspace, and their dependencies. Pure."""

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from fnmatch import fnmatchcase

from diegod.builders.app_source import (
    list_at,
    read_json,
    read_toml,
    readable_text,
    table_at,
    text_at,
    value_at,
)
from diegod.builders.go.local_modules import is_in_go_work, linked_modules
from diegod.builders.node.package_managers import LOCK_FILES, PackageManager
from diegod.builders.python.pyproject import package_name
from diegod.builders.version_ranges import matches, parse_range
from diegod.builders.workspace import Member, Members, Workspace
from diegod.contracts.builder import BuildError, Source
from diegod.models.hints.invisible_characters import in_one_line
from diegod.specs.apps.manifest_reading import part_of
from diegod.specs.compose.files import values
from diegod.specs.compose.files.parts import ComposeError, mapping
from diegod.specs.files import documents
from diegod.specs.nodes import DocumentError

NODE_FILE, PYTHON_FILE, _PNPM_FILE = "package.json", "pyproject.toml", "pnpm-workspace.yaml"
ROOT_FILES = (NODE_FILE, PYTHON_FILE, _PNPM_FILE)
#: An app that has one of these installs its dependencies without the workspace.
_OWN_NODE_FILES = (*LOCK_FILES, _PNPM_FILE)
_OWN_PYTHON_FILES = ("uv.lock", "poetry.lock", "pdm.lock", "requirements.txt", "Pipfile")
_OWN_GO_FILES = ("go.work", "vendor/modules.txt")
_DEPENDENCY_KEYS = ("peerDependencies", "optionalDependencies", "devDependencies", "dependencies")
_LOCAL = ("workspace:", "file:", "link:", "portal:", ".")


def workspace_of(root: Source, app: str) -> Workspace:
    """Return the workspace at `root`. It has no members unless the directory `app` is one."""
    uv = _toml_patterns(root, PYTHON_FILE, "tool.uv.workspace")
    cargo = _toml_patterns(root, "Cargo.toml", "workspace")
    return Workspace(
        root,
        app,
        node=_members(root, app, NODE_FILE, _node_patterns(root)),
        python=_members(root, app, PYTHON_FILE, uv),
        cargo=_is_listed(app, cargo) and _has_any(root, app, ["Cargo.toml"]),
        go=is_in_go_work(root, app),
        linked=linked_modules(root, app),
    )


def node_members(root: Source) -> Members:
    """Return the packages of the Node.js workspace at `root`. The root is ""."""
    return _read_members(root, NODE_FILE, _node_patterns(root))


def without_own_locks(workspace: Workspace) -> Workspace:
    """Remove the languages in which the app installs its dependencies alone."""
    root, app, node = workspace.files, workspace.app, workspace.node
    if node and _has_any(root, app, _OWN_NODE_FILES) and not _needs_private_member(node, app):
        workspace = replace(workspace, node={})
    if workspace.cargo and _has_any(root, app, ["Cargo.lock"]):
        workspace = replace(workspace, cargo=False)
    if workspace.go and _has_any(root, app, _OWN_GO_FILES):
        workspace = replace(workspace, go=False)
    if workspace.linked and _has_any(root, app, ["vendor/modules.txt"]):
        workspace = replace(workspace, linked=())
    is_alone = workspace.python and _has_any(root, app, _OWN_PYTHON_FILES)
    return replace(workspace, python={}) if is_alone else workspace


def check_members(workspace: Workspace, manager: PackageManager) -> None:
    """Raise BuildError if the package manager would request a member from a registry."""
    root, members = workspace.files, workspace.node
    private = {each.name: each for each in members.values() if each.is_private}
    is_linked = _links_by_version(root, manager)
    for directory, member in members.items():
        if (place := posixpath.join(directory, NODE_FILE)) not in root.paths():
            continue
        needed = (posixpath.join(each, NODE_FILE) for each in member.needs)
        for path in (each for each in needed if each not in root.paths()):
            raise BuildError(
                f"{place} needs {path}, which is not uploaded. Remove it from the ignore files "
                "in the workspace's root"
            )
        for name in sorted(member.requires.keys() & private.keys() - {member.name}):
            spec = member.requires[name]
            # An app is often named like a public package, which the lock file then selects.
            is_public = manager.lock_file and not name.startswith("@")
            if not (
                is_public or spec.startswith(_LOCAL) or (is_linked and _fits(private[name], spec))
            ):
                fix = "*" if is_linked else "workspace:*"
                raise BuildError(
                    f"{place}: {manager.name} would request the private package "
                    f"{in_one_line(name, 100)} from a registry. Replace its version "
                    f'"{in_one_line(spec, 60)}" with "{fix}"'
                )


def _links_by_version(root: Source, manager: PackageManager) -> bool:
    """From version 9 on, pnpm links only with `workspace:`, unless it is configured otherwise."""
    if manager.name != "pnpm":
        return True
    settings = readable_text(root, ".npmrc") + readable_text(root, _PNPM_FILE)
    if found := re.search(r"(?i)link-?workspace-?packages *[=:] *(\w+)", settings):
        return found[1] != "false"
    is_old_lock = re.match(r"lockfileVersion: \W?[56]", readable_text(root, "pnpm-lock.yaml"))
    return bool(is_old_lock or re.match(r"\D?[1-8]\b", manager.version))


def _fits(member: Member, spec: str) -> bool:
    """Whether the member's version is in a range. One that is not a plain range is accepted."""
    if spec in ("", "*", member.version):
        return True
    version = re.fullmatch(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})([-+].*)?", member.version, re.ASCII)
    try:
        intervals = parse_range(spec[:256])
    except ValueError:
        return ":" in spec or "/" in spec
    return bool(version and matches(intervals, (int(version[1]), int(version[2]), int(version[3]))))


def _needs_private_member(members: Members, app: str) -> bool:
    needs_protocol = any(each.startswith("workspace:") for each in members[app].requires.values())
    return needs_protocol or any(members[each].is_private for each in members[app].needs)


def _has_any(root: Source, directory: str, names: Iterable[str]) -> bool:
    return any(f"{directory}/{name}" in root.paths() for name in names)


def _node_patterns(root: Source) -> list[str]:
    with suppress(DocumentError, ComposeError):
        for node in documents(readable_text(root, _PNPM_FILE)):
            packages = mapping(part_of(node, _PNPM_FILE)).get("packages")
            return values.texts(packages) if packages else []
    with suppress(BuildError):
        fields = read_json(root, NODE_FILE)
        return [*map(str, list_at(fields, "workspaces") or list_at(fields, "workspaces.packages"))]
    return []


def _toml_patterns(root: Source, file: str, key: str) -> list[str]:
    with suppress(BuildError):
        table = table_at(read_toml(root, file), key)
        return [*map(str, list_at(table, "members")), *(f"!{x}" for x in list_at(table, "exclude"))]
    return []


def _members(root: Source, app: str, file: str, patterns: list[str]) -> Members:
    """Return the packages by directory, or none if the app is not among them. The root is ""."""
    if not _is_listed(app, patterns) or f"{app}/{file}" not in root.paths():
        return {}
    members = _read_members(root, file, patterns)
    return members if app in members else {}


def _read_members(root: Source, file: str, patterns: list[str]) -> Members:
    found = (posixpath.dirname(x) for x in root.paths() if posixpath.basename(x) == file)
    read, members = _node_member if file == NODE_FILE else _python_member, {}
    for directory in (each for each in found if not each or _is_listed(each, patterns)):
        with suppress(BuildError):  # the package manager reports it, if it reads the file
            members[directory] = read(root, posixpath.join(directory, file))
    by_name = {each.name: directory for directory, each in members.items()}
    return {
        directory: replace(each, needs=tuple(_needs(directory, members, by_name)))
        for directory, each in members.items()
    }


def _needs(directory: str, members: Members, by_name: Mapping[str, str]) -> Iterator[str]:
    """Yield the members that this one names, directly, by an alias or by a path."""
    for name, spec in members[directory].requires.items():
        is_local = spec.startswith(_LOCAL)
        target = spec.partition(":")[2] or spec if is_local else ""
        found = by_name.get(target.rpartition("@")[0] or name)
        if (
            path := posixpath.normpath(posixpath.join(directory, target))
        ) != directory and path in members:
            yield path
        elif found is not None and (
            is_local or name.startswith("@") or _fits(members[found], spec)
        ):
            yield found


def _node_member(root: Source, path: str) -> Member:
    fields = read_json(root, path)
    return Member(
        name=text_at(fields, "name"),
        requires={k: str(v) for key in _DEPENDENCY_KEYS for k, v in table_at(fields, key).items()},
        version=text_at(fields, "version"),
        is_private=value_at(fields, "private") in (True, "true"),
        has_build=bool(text_at(fields, "scripts.build").strip()),
    )


def _python_member(root: Source, path: str) -> Member:
    tables = read_toml(root, path)
    optional: Mapping[str, object] = {
        **table_at(tables, "project.optional-dependencies"),
        **table_at(tables, "dependency-groups"),
    }
    lists = (list_at(tables, "project.dependencies"), *optional.values())
    lines = (line for each in lists if isinstance(each, list) for line in each)
    names = (package_name(line) for line in lines if isinstance(line, str))
    return Member(package_name(text_at(tables, "project.name")), dict.fromkeys(names, ""))


def _is_listed(directory: str, patterns: list[str]) -> bool:
    listed = [x for x in patterns if _glob_matches(x.removeprefix("!"), directory)]
    return bool(listed) and not any(each.startswith("!") for each in listed)


def _glob_matches(pattern: str, directory: str) -> bool:
    names, reached = directory.split("/"), {0}
    for part in posixpath.normpath(pattern).split("/"):
        if part == "**":
            reached = {*range(min(reached, default=len(names) + 1), len(names) + 1)}
        else:
            reached = {
                number + 1
                for number in reached - {len(names)}
                if any(fnmatchcase(names[number], each) for each in _alternatives(part))
            }
    return len(names) in reached


def _alternatives(part: str) -> Iterator[str]:
    """Expand the first {a,b}."""
    before, _, rest = part.partition("{")
    options, _, after = rest.partition("}")
    return (before + each + after for each in options.split(","))

"""Combines the ignore files and the defaults into one decision for each directory entry.

docs/reference/app-files.md states these rules for users.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from diegod.client.sources.dockerfile_sources import copied_paths
from diegod.client.sources.git_rules import GitRules, git_rules
from diegod.client.sources.ignore_files import (
    CFIGNORE,
    DOCKERIGNORE,
    SLUGIGNORE,
    TopLevelRules,
    docker_ignore_names,
    read_cf_rules,
    read_docker_rules,
    read_ignore_file,
)
from diegod.client.sources.local_files import (
    LocalKind,
    can_be_included,
    is_symfony_defaults,
    local_kind,
    may_be_private,
)
from diegod.client.sources.notes import Notes, Topic
from diegod.client.sources.patterns import PatternList

#: A Docker image does not need these files, so .dockerignore often lists them. Builders read them.
_BUILD_SETTINGS = frozenset(
    {"Procfile", "Aptfile", "runtime.txt", ".python-version", ".nvmrc", ".node-version"}
    | {".tool-versions", "mise.toml", ".mise.toml", ".bun-version", ".go-version", ".ruby-version"}
    | {".java-version", ".sdkmanrc", "system.properties", ".php-version", "rust-toolchain.toml"}
)
#: They can contain passwords, and a static site would serve them. `cf push` omits them too.
_MANIFESTS = frozenset({"manifest.yml", "manifest.yaml"})
_TOPICS = {
    LocalKind.VARIABLES: Topic.VARIABLES,
    LocalKind.DEPENDENCIES: Topic.DEPENDENCIES,
}


@dataclass(frozen=True, slots=True)
class IgnoreScope:
    """The state of the rules at one entry."""

    git: GitRules | None  # None: .gitignore does not apply here
    top_level: Sequence[TopLevelRules]
    is_excluded: bool = False  # a directory that is scanned only for entries that are included
    is_hidden: bool = False  # .dockerignore lists it, but a builder gets it

    @property
    def is_build_only(self) -> bool:
        """Without a repository, nothing shows that a hidden entry belongs to the app."""
        return self.is_hidden and not (self.git and self.git.repository.exists)

    def is_named(self, name: str) -> bool:
        """Whether a negated pattern selects the entry by its name."""
        return any(rules.includes_by_name(name) for rules in self.top_level)


class SourceSelection:
    def __init__(self, directory: Path, dockerfile: str, notes: Notes) -> None:
        """Read the ignore files. Raises SourceError.

        `dockerfile` is the Dockerfile's relative path, or "" if a builder is used.
        """
        names = docker_ignore_names(dockerfile) if dockerfile else [DOCKERIGNORE]
        cf, docker = read_cf_rules(directory), read_docker_rules(directory, names)
        self._notes = notes
        self._is_for_dockerfile = bool(dockerfile)
        #: Users of `cf push` and `docker build` may not expect .gitignore to apply.
        self._reports_git_ignored = bool(cf or dockerfile)
        self._required: Collection[str] = _BUILD_SETTINGS
        self._copied = PatternList()
        if dockerfile:
            self._required = {dockerfile, "Procfile", *([docker.name] if docker else [])}
            self._copied = PatternList(copied_paths(read_ignore_file(directory / dockerfile) or ""))
        #: Patterns that override .gitignore.
        self._overrides = [self._copied]
        if cf:
            exceptions = (each for each in cf.patterns if each.is_negated)
            self._overrides.append(PatternList(exceptions, is_git=True))
        slug = None if dockerfile else read_cf_rules(directory, SLUGIGNORE)
        self.top = IgnoreScope(git_rules(directory), [each for each in (cf, slug, docker) if each])

    def select(
        self, outer: IgnoreScope, path: str, local_path: str, is_directory: bool
    ) -> IgnoreScope | None:
        """Return None if neither the entry nor anything in it is uploaded."""
        top_level = [rules.at(path, is_directory) for rules in outer.top_level]
        scope = IgnoreScope(outer.git, top_level)
        if self._is_local(scope, path, local_path, is_directory):
            return None
        if self._is_required(scope, path):
            return scope
        if ignoring := [rules for rules in top_level if rules.ignores]:
            is_only_docker = [each.name for each in ignoring] == [DOCKERIGNORE]
            if (
                is_only_docker
                and not self._is_for_dockerfile
                and self._is_in_project(outer, path, is_directory)
            ):
                return replace(scope, is_excluded=is_directory, is_hidden=True)
            is_needed = all(rules.may_include_below(path) for rules in ignoring)
            is_needed = is_needed or self._has_required_below(path)
            return replace(scope, is_excluded=True) if is_directory and is_needed else None
        return self._apply_gitignore(scope, path, is_directory)

    def _is_in_project(self, outer: IgnoreScope, path: str, is_directory: bool) -> bool:
        """Whether git tracks an entry that only .dockerignore lists.

        An unpacked archive has no repository, so the entry's name decides.
        """
        git, name = outer.git, path.rpartition("/")[2]
        if git is None or git.ignores(name, is_directory):
            return False
        is_tracked = git.tracks(name) if git.repository.exists else not may_be_private(name)
        if not is_tracked or "\n" in name:
            self._notes.add(Topic.DOCKER_IGNORED, path, is_directory)
            return False
        if not outer.is_hidden:
            topic = Topic.HIDDEN if git.repository.exists else Topic.BUILD_ONLY
            self._notes.add(topic, path, is_directory)
        return True

    def _is_required(self, scope: IgnoreScope, path: str) -> bool:
        if path not in self._required:
            return False
        is_cf_ignored = any(each.name == CFIGNORE and each.ignores for each in scope.top_level)
        return self._is_for_dockerfile or not is_cf_ignored

    def _is_local(self, scope: IgnoreScope, path: str, local_path: str, is_directory: bool) -> bool:
        name = path.rpartition("/")[2]
        kind = local_kind(name, local_path, is_directory)
        is_manifest = path in _MANIFESTS and not self._is_for_dockerfile
        if kind is None and not is_manifest:
            return False
        is_named = scope.is_named(name) or (
            kind is LocalKind.DEPENDENCIES
            and any(name in c.glob.split("/") for c in self._copied.patterns)
        )
        if is_named and can_be_included(name):
            return False
        is_tracked = scope.git is not None and scope.git.tracked_mode(name)
        is_ignored = any(rules.ignores for rules in scope.top_level)
        if is_tracked and not is_ignored and is_symfony_defaults(Path(local_path)):
            self._notes.add(Topic.SYMFONY_DEFAULTS, path)
            return False
        if kind in _TOPICS:
            self._notes.add(_TOPICS[kind], path, is_directory)
        return True

    def _apply_gitignore(
        self, scope: IgnoreScope, path: str, is_directory: bool
    ) -> IgnoreScope | None:
        if scope.git is None or not scope.git.ignores(path.rpartition("/")[2], is_directory):
            return scope
        if any(each.last_match(path, is_directory) >= 0 for each in self._overrides):
            self._notes.add(Topic.GIT_OVERRIDDEN, path, is_directory)
            return replace(scope, git=None)
        if is_directory and (self._has_override_below(path) or self._has_required_below(path)):
            return replace(scope, is_excluded=True)
        if self._reports_git_ignored:
            self._notes.add(Topic.GIT_IGNORED, path, is_directory)
        return None

    def _has_override_below(self, directory: str) -> bool:
        """Whether a pattern that overrides .gitignore may match a path in this directory.

        Name-only patterns such as `!.gitkeep` are skipped, or every ignored directory would be
        searched.
        """
        patterns = (each for listed in self._overrides for each in listed.patterns)
        return any(not each.is_for_names and each.may_match_below(directory) for each in patterns)

    def _has_required_below(self, directory: str) -> bool:
        return any(each.startswith(f"{directory}/") for each in self._required)

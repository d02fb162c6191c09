"""The plugin registry: the state of each plugin, and the reason if it cannot be used.

It validates records and imports no plugin code. Does not belong here: discovering plugins and
calling their hooks (`manager`).
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from types import MappingProxyType
from typing import TYPE_CHECKING, TypeVar

from diegod.contracts import INTERFACE_MINOR, INTERFACE_VERSION
from diegod.contracts.backend import BackendError
from diegod.plugins.installation import SEPARATE_BACKENDS, backend_fix
from diegod.plugins.renamed_methods import checked_factory, renaming_problem
from diegod.plugins.types import (
    BackendPlugin,
    BuilderPlugin,
    CheckPlugin,
    DatabasePlugin,
    FilterPlugin,
    PluginRecord,
    RoutePlugin,
    StrategyPlugin,
    VolumePlugin,
)

if TYPE_CHECKING:
    from diegod.contracts.check import HealthCheck
    from diegod.v1.definition_pb2 import Check

Record = TypeVar("Record", bound=PluginRecord)

#: The name of each plugin kind, as the command line shows it.
KINDS: Mapping[type[PluginRecord], str] = MappingProxyType(
    {
        BackendPlugin: "backend",
        CheckPlugin: "check",
        StrategyPlugin: "strategy",
        FilterPlugin: "filter",
        VolumePlugin: "volume-driver",
        RoutePlugin: "route-emitter",
        BuilderPlugin: "builder",
        DatabasePlugin: "database-engine",
    }
)

_VERSION = re.compile(r"(\d{1,9})(?:\.(\d{1,9}))?")
_NAME = re.compile(r"[a-z][a-z0-9_-]{0,63}")
#: Plugins could use these names before they were built in, so an installed one takes precedence.
_REPLACEABLE = {("builder", name) for name in ("go", "java", "php", "ruby", "rust")}


class PluginState(StrEnum):
    """Whether a plugin can be used."""

    READY = "ready"
    UNAVAILABLE = "unavailable"  # registered, but cannot be used on this host
    REFUSED = "refused"  # incompatible interface, or an invalid or duplicate name
    BROKEN = "broken"  # its code could not be imported or its hook failed


_STATE_WORDS = {PluginState.REFUSED: "rejected"}


@dataclass(frozen=True)
class PluginSource:
    """The distribution and file that provide a plugin."""

    distribution: str
    version: str
    file: str
    built_in: bool = False

    def __str__(self) -> str:
        return f"{self.distribution} {self.version}".strip()


@dataclass(frozen=True)
class PluginEntry:
    """A plugin and its state: one row of `diegod plugin ls`."""

    kind: str  # a value of KINDS, or "plugin" if it failed before its kind was known
    name: str
    source: PluginSource
    state: PluginState
    reason: str = ""  # why it cannot be used; "" if READY
    record: PluginRecord | None = None  # set if and only if READY or UNAVAILABLE


@dataclass(frozen=True)
class Plugins:
    """All plugins of this process. Each mapping holds the selectable plugins of one kind, by name.

    `backends` includes unavailable backends, whose factories raise an error with the reason.
    """

    entries: Sequence[PluginEntry]
    backends: Mapping[str, BackendPlugin]
    checks: Mapping[str, CheckPlugin]
    strategies: Mapping[str, StrategyPlugin]
    filters: Mapping[str, FilterPlugin]
    volume_drivers: Mapping[str, VolumePlugin] = field(default_factory=dict)
    route_emitters: Mapping[str, RoutePlugin] = field(default_factory=dict)
    builders: Mapping[str, BuilderPlugin] = field(default_factory=dict)
    database_engines: Mapping[str, DatabasePlugin] = field(default_factory=dict)

    def is_ready(self, kind: str, name: str) -> bool:
        """Return whether the plugin exists and can be used on this host."""
        ready = [each for each in self.entries if each.state is PluginState.READY]
        return any((each.kind, each.name) == (kind, name) for each in ready)

    def lacks_backend(self, name: str) -> bool:
        """Return whether this is one of the project's own backends, and it is not installed."""
        broken = {e.name.removeprefix("diegod_") for e in self.entries if e.kind == "plugin"}
        backends = {e.name for e in self.entries if e.kind == "backend"}
        return name in SEPARATE_BACKENDS and name not in backends | broken

    def why_not(self, kind: str, name: str) -> str:
        """Return a one-line error message for a plugin that is missing or cannot be used."""
        for entry in self.entries:
            if entry.kind in (kind, "plugin") and entry.name == name and entry.reason:
                return (
                    f"{kind} {name} ({entry.source}) is"
                    f" {_STATE_WORDS.get(entry.state, entry.state)}: {entry.reason}"
                )
        known = [e.name for e in self.entries if e.kind == kind and e.state is PluginState.READY]
        if kind == "backend" and self.lacks_backend(name):
            return f"{kind} {name} is not installed. {backend_fix(name)}"
        return f"{kind} {name} not found; available: {', '.join(known) or 'none'}"

    def health_check(self, check: "Check") -> "HealthCheck":
        """Create the health check for a definition. Raise ValueError with a one-line message."""
        name = name_of_check(check)
        if not name:
            raise ValueError(
                "a check needs one of tcp_check, http_check, grpc_check, command_check,"
                " plugin_check"
            )
        if name not in self.checks:
            raise ValueError(self.why_not("check", name))
        return self.checks[name].factory(check)


def name_of_check(check: "Check") -> str:
    """Return the name of the plugin for a check: "tcp" for `tcp_check`, or `plugin_check.name`."""
    kind = check.WhichOneof("check") or ""
    return check.plugin_check.name if kind == "plugin_check" else kind.removesuffix("_check")


def judged(record: object, source: PluginSource, platform: str) -> PluginEntry:
    """Validate one record on its own, and return its registry entry."""
    kind = KINDS.get(type(record))  # type: ignore[arg-type]  # a hook may return anything
    if kind is None:
        reason = f"a hook returned a {type(record).__name__} instead of a plugin record"
        return PluginEntry("plugin", source.distribution, source, PluginState.BROKEN, reason)
    assert isinstance(record, PluginRecord)
    state, reason = _state(record, platform)
    if isinstance(record, BackendPlugin) and not source.built_in:
        record = replace(record, factory=checked_factory(record.factory, kind, BackendError))
    elif isinstance(record, RoutePlugin) and not source.built_in:
        record = replace(record, factory=checked_factory(record.factory, kind, ValueError))
    kept = record if state in (PluginState.READY, PluginState.UNAVAILABLE) else None
    return PluginEntry(kind, str(record.name), source, state, reason, kept)


def _state(record: PluginRecord, platform: str) -> tuple[PluginState, str]:
    if not _NAME.fullmatch(str(record.name)):
        return (
            PluginState.REFUSED,
            f"invalid name {record.name!r}: use [a-z][a-z0-9_-]*, at most 64 characters",
        )
    if isinstance(record, DatabasePlugin) and not record.name.isalnum():
        return PluginState.REFUSED, f"invalid name {record.name!r}: use only letters and digits"
    if not _fits(record.interface_version):
        return PluginState.REFUSED, (
            f"requires plugin interface {record.interface_version}, but "
            f"this diegod provides {INTERFACE_VERSION}.{INTERFACE_MINOR}: install a compatible"
            " version"
        )
    # If the factory is a function, only its result can be checked.
    if problem := renaming_problem(record.factory, KINDS[type(record)]):
        return PluginState.REFUSED, problem
    if isinstance(record, BackendPlugin) and record.unavailable:
        return PluginState.UNAVAILABLE, record.unavailable
    if isinstance(record, BackendPlugin) and record.platforms and platform not in record.platforms:
        return PluginState.UNAVAILABLE, f"requires {' or '.join(record.platforms)}, not {platform}"
    return PluginState.READY, ""


def _fits(wanted: object) -> bool:
    """Return whether a version such as 1 or "1.1" has our major version and no later minor one."""
    match = _VERSION.fullmatch(str(wanted))
    if match is None:
        return False
    return int(match[1]) == INTERFACE_VERSION and int(match[2] or 0) <= INTERFACE_MINOR


def without_duplicates(entries: Iterable[PluginEntry]) -> Iterator[PluginEntry]:
    """Yield the entries, and mark as refused each third-party plugin whose name is not unique.

    A built-in plugin keeps its name. Among third-party plugins none wins, because otherwise the
    choice would depend on the order in which distributions are discovered.
    """
    entries = list(entries)
    claims: dict[tuple[str, str], list[PluginSource]] = {}
    for entry in entries:
        if entry.record is not None:
            claims.setdefault((entry.kind, entry.name), []).append(entry.source)
    for entry in entries:
        rivals = claims.get((entry.kind, entry.name), [])
        if entry.record is None or entry.source.built_in or len(rivals) == 1:
            yield entry
        else:
            reason = _conflict(entry, rivals)
            yield replace(entry, state=PluginState.REFUSED, reason=reason, record=None)


def _without_replaced(entries: Sequence[PluginEntry]) -> Iterator[PluginEntry]:
    installed = {(e.kind, e.name) for e in entries if e.record and not e.source.built_in}
    replaced = installed & _REPLACEABLE
    return (e for e in entries if not (e.source.built_in and (e.kind, e.name) in replaced))


def _conflict(entry: PluginEntry, rivals: Sequence[PluginSource]) -> str:
    names = list(dict.fromkeys(str(rival) for rival in rivals))
    if len(names) == 1:
        return f"{names[0]} provides two {entry.kind} plugins named {entry.name}"
    return f"{' and '.join(names)} both provide a {entry.kind} named {entry.name}: uninstall one"


def registry(entries: Iterable[PluginEntry]) -> Plugins:
    """Build the registry from all discovered entries, resolving name conflicts."""
    settled = tuple(without_duplicates(_without_replaced(list(entries))))
    return Plugins(
        entries=settled,
        backends=_by_name(settled, BackendPlugin),
        checks=_by_name(settled, CheckPlugin),
        strategies=_by_name(settled, StrategyPlugin),
        filters=_by_name(settled, FilterPlugin),
        volume_drivers=_by_name(settled, VolumePlugin),
        route_emitters=_by_name(settled, RoutePlugin),
        builders=_by_name(settled, BuilderPlugin),
        database_engines=_by_name(settled, DatabasePlugin),
    )


def _by_name(entries: Iterable[PluginEntry], kind: type[Record]) -> Mapping[str, Record]:
    return MappingProxyType(
        {entry.name: entry.record for entry in entries if isinstance(entry.record, kind)}
    )

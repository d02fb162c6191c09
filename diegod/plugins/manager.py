"""Discovers plugins: registers them with pluggy, calls their hooks, and records the state of each.

A plugin that cannot be imported, or whose hook fails, does not affect the others; it is listed as
broken, with the reason. There is no global manager: each process calls `load_plugins` at startup.
"""

import sys
from collections.abc import Iterable, Iterator, Sequence
from importlib.metadata import EntryPoint, entry_points
from types import ModuleType

import pluggy

import diegod
from diegod.plugins import hookspecs
from diegod.plugins.registry import (
    PluginEntry,
    Plugins,
    PluginSource,
    PluginState,
    judged,
    registry,
)
from diegod.plugins.timeouts import in_time

__all__ = ["PluginEntry", "PluginState", "Plugins", "load_plugins"]


_HOOKS = (
    "backends",
    "checks",
    "strategies",
    "filters",
    "volume_drivers",
    "route_emitters",
    "builders",
    "database_engines",
)
#: The timeout for importing a plugin, and separately for calling its hooks.
LOAD_S = 10.0


def load_plugins(builtins: Sequence[object], load_entry_points: bool = True) -> Plugins:
    """Load the built-in and installed plugins, and return the registry.

    `builtins` are modules or objects with `@hookimpl` functions. If `load_entry_points` is False,
    installed distributions are ignored. A plugin that fails to load is recorded as broken and
    raises no exception.
    """
    manager = pluggy.PluginManager(hookspecs.PROJECT)
    manager.add_hookspecs(hookspecs)
    entries: list[PluginEntry] = []
    for plugin in builtins:
        entries += _offers(manager, plugin, _built_in(plugin))
    for entry_point in _installed() if load_entry_points else ():
        entries += _loaded(manager, entry_point)
    return registry(entries)


def _installed() -> list[EntryPoint]:
    """Return the entry points in an order that does not depend on their location."""
    found = entry_points(group=hookspecs.PROJECT)
    return sorted(found, key=lambda point: (_source(point).distribution, point.name))


def _loaded(manager: pluggy.PluginManager, entry_point: EntryPoint) -> Iterable[PluginEntry]:
    source = _source(entry_point)
    try:
        plugin = in_time(entry_point.load, LOAD_S)
    except TimeoutError:
        return [_broken(entry_point.name, source, f"import timed out after {LOAD_S:g} s")]
    except (Exception, SystemExit) as error:  # a plugin can raise anything on import
        return [_broken(entry_point.name, source, f"import failed: {_one_line(error)}")]
    return _offers(manager, plugin, _with_file(source, plugin))


def _offers(
    manager: pluggy.PluginManager, plugin: object, source: PluginSource
) -> Iterable[PluginEntry]:
    """Return one validated entry for each record that the plugin provides."""
    name = _name(plugin)
    try:
        manager.register(plugin)
        manager.check_pending()
    except (pluggy.PluginValidationError, ValueError) as error:
        if manager.is_registered(plugin):
            manager.unregister(plugin)
        return [_broken(name, source, _one_line(error))]
    try:
        records = in_time(lambda: list(_records(manager, plugin)), LOAD_S)
    except TimeoutError:
        return [_broken(name, source, f"hook timed out after {LOAD_S:g} s")]
    except Exception as error:  # a plugin's hook can raise anything
        return [_broken(name, source, f"hook failed: {_one_line(error)}")]
    return [judged(record, source, sys.platform) for record in records]


def _records(manager: pluggy.PluginManager, plugin: object) -> Iterator[object]:
    """Yield the records that this one plugin returns from all hooks."""
    others = [other for other in manager.get_plugins() if other is not plugin]
    for hook in _HOOKS:
        caller = manager.subset_hook_caller(f"{hookspecs.PROJECT}_{hook}", others)
        for answer in caller():
            yield from answer


def _broken(name: str, source: PluginSource, reason: str) -> PluginEntry:
    return PluginEntry("plugin", name, source, PluginState.BROKEN, reason)


def _one_line(error: BaseException) -> str:
    """Format an exception as one line."""
    return f"{type(error).__name__}: {error}".splitlines()[0]


def _source(entry_point: EntryPoint) -> PluginSource:
    """Describe an entry point's distribution without importing it."""
    distribution = entry_point.dist
    if distribution is None:
        return PluginSource(entry_point.value, "", "")
    return PluginSource(distribution.name, distribution.version, "")


def _with_file(source: PluginSource, plugin: object) -> PluginSource:
    return PluginSource(source.distribution, source.version, _file(plugin))


def _built_in(plugin: object) -> PluginSource:
    return PluginSource("diegod", diegod.__version__, _file(plugin), built_in=True)


def _file(plugin: object) -> str:
    module = plugin if isinstance(plugin, ModuleType) else sys.modules.get(type(plugin).__module__)
    return getattr(module, "__file__", None) or ""


def _name(plugin: object) -> str:
    return plugin.__name__ if isinstance(plugin, ModuleType) else type(plugin).__name__

"""Finds an engine by its name, or by a database's data format."""

from collections.abc import Iterator
from dataclasses import fields
from functools import cache

from diegod.contracts.database import DatabaseEngine
from diegod.engines import builtin
from diegod.models.databases.records import DATA_FORMAT
from diegod.models.hints.printable import one_line
from diegod.plugins import DatabasePlugin, Plugins, load_plugins
from diegod.specs.databases.engine import ManagedEngine, engine_among
from diegod.v1.database_pb2 import Database


def installed_engines() -> Iterator[ManagedEngine]:
    """Yield the built-in engines first, because importing all plugins slows a command down."""
    own = _plugins(False).database_engines
    for name in own:
        yield from _loaded(own[name])[0]
    for name, plugin in _plugins(True).database_engines.items():
        yield from () if name in own else _loaded(plugin)[0]


def engine_named(text: str) -> ManagedEngine | None:
    return engine_among(installed_engines, text)


def engine_of(database: Database) -> ManagedEngine | None:
    """Return the engine with its extensions' packages, or None if this process lacks it."""
    found = (each for each in installed_engines() if each.data_format == database.data_format)
    return next((each.with_extensions(database.extensions) for each in found), None)


def why_missing(name: str) -> str:
    """Return why this process lacks an engine, or one of its data formats, with the fix."""
    plugins = _plugins(True)
    if plugin := plugins.database_engines.get(name):
        why = _loaded(plugin)[1] or "is too old. Upgrade it, or diegod"
        return f"the engine plugin {name} {why}"
    if any(each.name == name and each.reason for each in plugins.entries):
        return plugins.why_not("database-engine", name)
    return f"the engine plugin {one_line(name)} is not installed here. See diegod plugin ls"


@cache
def _plugins(with_installed: bool) -> Plugins:
    return load_plugins([builtin], load_entry_points=with_installed)


@cache
def _loaded(plugin: DatabasePlugin) -> tuple[list[ManagedEngine], str]:
    """Return a plugin's engines, or else why it has none."""
    try:
        return [_managed(plugin.name, each) for each in plugin.factory()], ""
    except Exception as error:  # a plugin can raise anything
        return [], one_line(f"is broken: {type(error).__name__}: {error}")


def _managed(name: str, engine: DatabaseEngine) -> ManagedEngine:
    if isinstance(engine, ManagedEngine):
        return engine
    if engine.name != name or not DATA_FORMAT.fullmatch(engine.data_format):
        raise ValueError(f"its engine must have the name {name}, and numbers as major and debian")
    managed = ManagedEngine(**{x.name: getattr(engine, x.name) for x in fields(DatabaseEngine)})
    managed.binding_values("host", "role", "password")  # it fails for an invalid URL or variable
    return managed

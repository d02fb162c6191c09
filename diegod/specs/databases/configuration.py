"""Validates an operator's settings and extensions, and merges them with the present ones."""

import re
from collections.abc import Collection, Iterator, Mapping

from diegod.models.hints.did_you_mean import closest
from diegod.models.hints.printable import one_line
from diegod.models.limits import DATABASE_CONFIGURATION_BYTES_MAX
from diegod.specs.databases.engine import ManagedEngine
from diegod.v1.database_pb2 import Database, DatabaseConfiguration

_NAME = re.compile(r"[a-z][a-z0-9_.-]{0,99}")


def merged_configuration(
    record: Database, settings: Mapping[str, str], extensions: Collection[str]
) -> DatabaseConfiguration:
    """Return the record's configuration with these changes. An empty value removes a setting."""
    merged = {**record.settings, **{name.lower(): value for name, value in settings.items()}}
    return DatabaseConfiguration(
        settings={name: value for name, value in merged.items() if value},
        extensions=sorted({*record.extensions, *extensions}),
    )


def configuration_problems(
    engine: ManagedEngine,
    record: Database,
    settings: Mapping[str, str],
    extensions: Collection[str],
) -> Iterator[str]:
    for name, value in settings.items():
        if why := _setting_problem(engine, record, name.lower(), value):
            yield one_line(f"--set {name}: {why}")
    for name in (each for each in extensions if each not in engine.extensions):
        near = closest(name, engine.extensions)
        known = f"It has: {', '.join(sorted(engine.extensions)) or 'none'}"
        hint = f"Did you mean {near}?" if near else known
        yield one_line(f"--extension {name}: {engine.title} has no such extension. {hint}")
    if len(ascii((dict(record.settings), settings))) > DATABASE_CONFIGURATION_BYTES_MAX // 2:
        yield f"--set: all settings can have at most {DATABASE_CONFIGURATION_BYTES_MAX // 2} bytes"


def _setting_problem(engine: ManagedEngine, record: Database, name: str, value: str) -> str:
    if not value:
        known = ", ".join(sorted(record.settings)) or "none"
        return "" if name in record.settings else f"it is not set. The database has: {known}"
    if not (_NAME.fullmatch(name) and value.isprintable()):
        return "use a setting's name, and one line of text as its value"
    if engine.setting_objection is None:
        return f"{engine.title} has no settings"
    return engine.setting_objection(name, value)

"""Validates an operator's settings and extensions, and merges them with the present ones."""

import re
import shlex
from collections.abc import Collection, Iterator, Mapping

from diegod.database_tools.configuration_variables import parse_settings
from diegod.models.databases.names import short_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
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


def valid_configuration(
    engine: ManagedEngine,
    record: Database,
    settings: Mapping[str, str],
    extensions: Collection[str],
) -> DatabaseConfiguration:
    """Return the record's configuration with these changes. Raises DeployError."""
    if problems := [*configuration_problems(engine, record, settings, extensions)]:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was changed", problems)
    return merged_configuration(record, settings, extensions)


def require_member_settings(engine: ManagedEngine, settings: Mapping[str, str]) -> None:
    """Raise DeployError if the members of a replicated database would ignore a setting."""
    problems = [
        one_line(f"--set {name}={value}: with replicas, {why}")
        for name, value in sorted(settings.items())
        if value and (why := engine.member_objection(name.lower(), value))
    ]
    if problems:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was changed", problems)


def lost_settings_warning(source: str, copy: Database, own: str, copied: str) -> str:
    """Compare the output of `overrides unrecorded` in a database and in its copy."""
    has = parse_settings(copied)
    flags = [f"--set={k}={v}" for k, v in parse_settings(own).items() if v != has.get(k)]
    fix = short_command(copy, "db update", one_line(shlex.join(flags)))
    why = f"{copy.name} lacks settings that {source} has without db update --set"
    return f"warning: {why}. To apply them: {fix}" if flags else ""


def unknown_settings_note(source: str, copy: str) -> str:
    return f"if {source} has settings from ALTER SYSTEM, {copy} can lack them"


def configuration_problems(
    engine: ManagedEngine,
    record: Database,
    settings: Mapping[str, str],
    extensions: Collection[str],
) -> Iterator[str]:
    """Yield the problems with the flags of `db update`."""
    for field, name, why in objections(engine, record, settings, extensions):
        flag = "--set" if field == "settings" else "--extension"
        yield one_line(f"{flag} {name}: {why}" if name else f"{flag}: {why}")


def objections(
    engine: ManagedEngine,
    record: Database,
    settings: Mapping[str, str],
    extensions: Collection[str],
) -> Iterator[tuple[str, str, str]]:
    """Yield the field of `DatabaseDefinition`, the name of its item or "", and the problem."""
    for name, value in sorted(settings.items()):
        if why := _setting_problem(engine, record, name.lower(), value):
            yield "settings", name, why
    for name in (each for each in extensions if each not in engine.extensions):
        near = closest(name, engine.extensions)
        known = f"It has: {', '.join(sorted(engine.extensions)) or 'none'}"
        hint = f"Did you mean {near}?" if near else known
        yield "extensions", name, f"{engine.title} has no such extension. {hint}"
    bytes_max = DATABASE_CONFIGURATION_BYTES_MAX // 2
    if len(ascii((dict(record.settings), dict(settings)))) > bytes_max:
        yield "settings", "", f"all settings can have at most {bytes_max} bytes"


def _setting_problem(engine: ManagedEngine, record: Database, name: str, value: str) -> str:
    if not value:
        known = ", ".join(sorted(record.settings)) or "none"
        return "" if name in record.settings else f"it is not set. The database has: {known}"
    if not (_NAME.fullmatch(name) and value.isprintable()):
        return "use a setting's name, and one line of text as its value"
    if engine.setting_objection is None:
        return f"{engine.title} has no settings"
    return engine.setting_objection(name, value)

"""Compares two states of an app, in the terms of its manifest. Pure.

No text has the value of a variable or a header. Commands and paths have no ((variable))'s value.
"""

import re
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, NamedTuple

from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.network.route_option_text import OPTION_NAMES, option_texts
from diegod.models.network.route_options import option_fields
from diegod.specs.apps.bindings import bound_database, is_implied, is_url
from diegod.specs.apps.config import commands_of, process_of, secret_target, variable_values
from diegod.specs.apps.export import build_keys, process_keys
from diegod.specs.apps.export_inputs import RunningApp
from diegod.specs.apps.export_routes import is_redundant
from diegod.specs.apps.memory import set_memory
from diegod.specs.apps.procfile import RELEASE, WEB
from diegod.specs.apps.resources import generated_secret
from diegod.specs.databases.binding_values import scheme_of
from diegod.specs.databases.credentials import binding_of
from diegod.specs.definition_diff import HIDDEN, FieldChange, differences
from diegod.v1.app_pb2 import AppConfig, AppProcess, BuildConfig, Release
from diegod.v1.definition_pb2 import LrpDefinition, SecretReference

#: The fields of a definition that the settings describe.
_DESCRIBED = (
    *("process_guid", "name", "instances", "environment_variables", "secrets", "sidecars"),
    *("routes", "disk_mb", "start_timeout_ms", "stop_timeout_ms", "autoscale", "check_definition"),
)
_FREE_OPTIONS = ("request_headers", "response_headers", "error_pages")
_SET = "(set)"


class _Setting(NamedTuple):
    text: str
    hidden_value: object = None


_Settings = Iterator[tuple[str, _Setting]]


def app_changes(old: RunningApp | None, new: RunningApp) -> list[FieldChange]:
    before, after = dict(_settings(old) if old else ()), dict(_settings(new))
    paths = (each for each in {**after, **before} if before.get(each) != after.get(each))
    changes = [FieldChange(x, _text(before.get(x)), _text(after.get(x))) for x in paths]
    for name, lrp in new.definitions.items():
        if old and name in old.definitions:
            has_command = (
                before.get(f"processes.{name}.command") == after[f"processes.{name}.command"]
            )
            rests = (_rest(each, has_command=has_command) for each in (old.definitions[name], lrp))
            changes += (
                FieldChange(f"processes.{name}.{x.path}", x.old and _SET, x.new and _SET)
                for x in differences(*rests)
            )
    return changes


def manual_changes(fresh: RunningApp, pushed: RunningApp) -> list[FieldChange]:
    """`fresh` is a new app from the same source. A reference follows what is listed itself."""
    shared = [x for x in pushed.release.config.references if x in fresh.release.config.references]
    followers = {f"env.{each.variable}" for each in shared}
    return [each for each in app_changes(fresh, pushed) if each.path not in followers]


def _text(setting: _Setting | None) -> str | None:
    return setting.text if setting else None


def _rest(lrp: LrpDefinition, *, has_command: bool) -> LrpDefinition:
    """Return what only `lrp update` can set."""
    rest = deepcopy(lrp)
    for name in _DESCRIBED if has_command else (*_DESCRIBED, "action"):
        rest.ClearField(name)  # type: ignore[arg-type]
    remove_where(rest.volume_mounts, lambda each: bool(each.volume))
    set_memory(rest, 1)
    rest.update.ClearField("order")
    rest.update.ClearField("max_unavailable")
    rest.container.backend = ""
    return rest


def _settings(app: RunningApp) -> _Settings:
    release, config = app.release, app.release.config
    yield from _of_all([dict(_shared(release, each)) for each in app.definitions.values()])
    for name, _ in sorted(variable_values(config.build).items()):
        yield f"build.env.{name}", _variable(release, config.build, name)
    build = build_keys(config.build) | {"databases": config.build.uses_databases}
    yield from _leaves(release, "build", build)
    if config.release_command:
        yield "release-command", _command(release, commands_of(config)[RELEASE])
    for name, lrp in app.definitions.items():
        process, path = process_of(config, name) or AppProcess(), f"processes.{name}"
        yield f"{path}.command", _command(release, process.command)
        yield from _leaves(release, path, process_keys(process, lrp))
        commands = {each.name: each.command for each in process.sidecars}
        for sidecar in (each.name for each in lrp.sidecars):
            yield f"{path}.sidecars.{sidecar}", _command(release, commands.get(sidecar, HIDDEN))
    yield from _routes(app)
    for each in app.schedules:  # a schedule can outlast the record of its ((variables))
        path = f"schedules.{each.name}"
        yield f"{path}.cron", _Setting(f"{each.cron} {each.time_zone}".rstrip())
        yield f"{path}.command", _Setting(HIDDEN, (each.command, each.timeout_ms))


def _of_all(processes: list[dict[str, _Setting]]) -> _Settings:
    """Yield the settings that the process types usually share."""
    for path in sorted({path for each in processes for path in each}):
        values = {each.get(path) for each in processes}
        text = " or ".join(sorted({each.text for each in values if each}))
        yield path, _Setting(text + " in some processes" * (None in values), frozenset(values))


def _shared(release: Release, lrp: LrpDefinition) -> _Settings:
    config = release.config
    own = AppConfig(environment_variables=lrp.environment_variables, secrets=lrp.secrets)
    remove_where(own.secrets, lambda x: is_implied(x, config, release.app) and not is_url(x))
    for name in variable_values(own):
        if name != "PORT" or name in config.environment_variables:
            key = "secrets" if name.startswith("/") else "env"
            yield f"{key}.{name}", _variable(release, own, name)
    for mount in (each for each in lrp.volume_mounts if each.volume):
        text = f"{mount.volume}/{mount.subpath}".rstrip("/") + ", read-only" * mount.read_only
        yield f"volumes.{mount.path}", _Setting(text, mount.SerializeToString())
    if lrp.container.backend:
        yield "backend", _Setting(lrp.container.backend)


def _variable(release: Release, scope: AppConfig | BuildConfig, name: str) -> _Setting:
    secret = next((x for x in scope.secrets if secret_target(x) == name), SecretReference())
    value, database = scope.environment_variables.get(name), bound_database(secret, release.app)
    references = release.config.references if isinstance(scope, AppConfig) else ()
    if reference := next((each for each in references if each.variable == name), None):
        other = "" if database else secret.name
        path = _masked(release, reference.path)
        return _Setting(f"{reference.source}.{reference.part}{path}", (value, other))
    if database and is_url(secret):
        read_only = "read-only" * binding_of(secret.name).is_read_only
        words = (f"database {database}", scheme_of(secret.key), read_only)
        return _Setting(", ".join(filter(None, words)))
    if secret.name == generated_secret(release.app):
        return _Setting("a generated secret", secret.key)
    if secret.name:
        return _Setting(f"secret {secret.name}/{secret.key}".rstrip("/"))
    return _Setting(HIDDEN, value)


def _command(release: Release, command: str) -> _Setting:
    """Without a record of the manifest, it is unknown what its ((variables)) have put there."""
    text = _masked(release, command) if release.source.HasField("manifest") else HIDDEN
    return _Setting(text if command else "the command of the image", command)


def _masked(release: Release, text: str) -> str:
    values = sorted(filter(None, release.source.manifest.variables.values()), key=len, reverse=True)
    return re.sub("|".join(map(re.escape, values)), HIDDEN, text) if values else text


def _routes(app: RunningApp) -> _Settings:
    routes = app.definitions.get(WEB, LrpDefinition()).routes
    for tcp in routes.tcp:
        yield f"routes.tcp:{tcp.external_port}", _Setting(_SET)
    for route in (each for each in routes.http if not is_redundant(app, each)):
        path = f"routes.{route.hostname}{_masked(app.release, route.path.rstrip('/'))}"
        texts = dict(option_texts(route))
        yield path, _Setting(_SET, route.path)
        for name in option_fields(route):
            key = OPTION_NAMES[name]
            text = HIDDEN if name in _FREE_OPTIONS else texts.get(key, _SET)
            yield f"{path}.{key}", _Setting(text, getattr(route, name))


def _leaves(release: Release, path: str, keys: Mapping[str, Any]) -> _Settings:
    for key, value in keys.items():
        if isinstance(value, dict):
            yield from _leaves(release, f"{path}.{key}", value)
        elif value and key == "command":
            yield f"{path}.{key}", _command(release, value)
        elif value and key.endswith("endpoint"):  # its query can have a token
            yield f"{path}.{key}", _Setting(_masked(release, value).partition("?")[0], value)
        elif value is not None and value is not False and value != []:
            text = " ".join(value) if isinstance(value, list) else str(value)
            yield f"{path}.{key}", _Setting(text)

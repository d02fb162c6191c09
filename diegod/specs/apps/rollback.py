"""Decides what a rollback restores and what it retains, and describes that. Pure."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import deepcopy

from diegod.models.databases.names import short_command
from diegod.models.hints.printable import one_line
from diegod.models.limits import DATABASE_NAME_BYTES_MAX
from diegod.models.network.route_options import same_route
from diegod.models.network.routes import claims, http_claim
from diegod.specs.apps.bindings import app_bindings
from diegod.specs.apps.config import changed_variables, retain_instances, variable_values
from diegod.specs.apps.retained import retain_settings
from diegod.specs.apps.rollback_bindings import retain_bindings
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import Routes


def restored_config(
    target: Release, current: AppConfig, served: Routes, default_hostname: str
) -> AppConfig:
    """Return the configuration of a rollback to `target`. `served`: the routes of `web`.

    It adds the target's routes and removes none, because DNS records can point at them. Only a
    target without public routes closes the app again, unless an operator has added a route.
    """
    config = deepcopy(target.config)
    retain_instances(config, current)
    retain_settings(config, current)
    retain_bindings(config, current, target.app)
    if current.HasField("original"):
        config.original.CopyFrom(current.original)
    declared = {*claims(current.manifest.routes)} - {*current.adopted_routes}
    of_operators = {*claims(served)} - declared - {http_claim(default_hostname, "")}
    config.no_route &= current.no_route or not of_operators
    if current.no_route or not config.no_route:
        ports = {each.external_port for each in config.routes.tcp}
        http = [each for each in current.routes.http if same_route(each, config.routes) is None]
        tcp = [each for each in current.routes.tcp if each.external_port not in ports]
        if http or tcp:
            config.routes.MergeFrom(Routes(http=http, tcp=tcp))
    return config


def rollback_effects(target: AppConfig, current: AppConfig, restored: AppConfig) -> Iterator[str]:
    """Yield a sentence for each effect that a user may not expect. None has a value."""
    remaining = {*variable_values(restored), *variable_values(restored.build)}
    changed = changed_variables(current, restored)
    if removed := [each for each in changed if each not in remaining]:
        yield f"This removes {', '.join(removed)}"
    if others := [each for each in changed if each in remaining]:
        yield f"This also changes {', '.join(others)}"
    if bound := ", ".join(changed_variables(target, restored)):
        yield f"This does not restore {bound}. Change bindings with diegod db bind"
    if restored.no_route and not current.no_route:
        yield "This removes the app's routes, because that release had none"
    if added := route_names(restored.routes, without=current.routes):
        yield f"This restores the route {added}"
    if retained := route_names(restored.routes, without=target.routes):
        yield f"This retains the route {retained}. Remove a host name with diegod app route --rm"


def releases_since(target: Release, releases: Sequence[Release]) -> list[Release]:
    """Return the later releases. If `target` is a rollback, its code is that of an earlier one."""
    number, restored = target.number, {each.number: each.rollback_of for each in releases}
    while 0 < restored.get(number, 0) < number:
        number = restored[number]
    return [each for each in releases if each.number > number]


def release_commands(undone: Iterable[Release]) -> dict[str, list[Release]]:
    """Return each release command that has run, with its releases, oldest first."""
    commands: dict[str, list[Release]] = {}
    for each in sorted(undone, key=lambda each: each.number):
        if each.runs_release_command:
            commands.setdefault(each.config.release_command, []).append(each)
    return commands


def migration_notes(
    undone: Sequence[Release], config: AppConfig, shown: Callable[[str], str] = str
) -> Iterator[str]:
    """Yield sentences that name the releases' commands, and how to restore the earlier data."""
    commands = release_commands(undone)
    for command, releases in commands.items():
        numbers = ", ".join(f"{x.number}{' (failed)' * (x.state == x.FAILED)}" for x in releases)
        noun = "releases" if len(releases) > 1 else "release"
        yield f"The release command `{one_line(shown(command))}` has run in {noun} {numbers}"
    restores = restore_commands(undone, config)
    yield from map(restore_hint, restores)
    if commands and not restores:
        first = next(iter(commands.values()))[0]
        at = f"{first.created_at.ToDatetime():%Y-%m-%dT%H:%M:%S}Z"
        yield restore_hint(f"restore a backup from before {at}")
        for name in sorted({x.volume for x in config.volumes if x.volume and not x.read_only}):
            restore = f"diegod volume restore {name} --to {at}"
            yield f"If the data is in the volume {name}, stop the app, and run: {restore}"


def restore_commands(undone: Iterable[Release], config: AppConfig) -> list[str]:
    """Return a command for each database of `config` that the releases' commands could change.

    It restores the moment before the first of them. A failed release can have changed data too.
    """
    commands: dict[str, str] = {}
    for release in sorted(undone, key=lambda each: each.number):
        bound, suffix = app_bindings(config, release.app), f"-before-{release.number}"
        for moment in (each for each in release.database_moments if each.database in bound):
            at = moment.backup_at if moment.HasField("backup_at") else release.created_at
            new = moment.database[: DATABASE_NAME_BYTES_MAX - len(suffix)] + suffix
            flags = ("--to", f"{at.ToDatetime().isoformat()}Z", "--as", new, "--replacement")
            database = Database(domain=release.domain, name=moment.database)
            commands.setdefault(moment.database, short_command(database, "db restore", *flags))
    return [*commands.values()]


def restore_hint(command: str) -> str:
    return f"The changes of a release command are not undone. For the data before them: {command}"


def route_names(routes: Routes, *, without: Routes) -> str:
    names = {*claims(routes)} - {*claims(without)}
    return ", ".join(sorted(each.removesuffix("/") for each in names))

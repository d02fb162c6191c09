"""Finds and creates the databases and the secrets that an app's source declares."""

import base64
import os
from collections.abc import Callable, Collection, Mapping, Sequence
from copy import deepcopy
from typing import TYPE_CHECKING

from diegod.deploy.apps.locked_app import LockedApp
from diegod.deploy.apps.manifest_file import read_app_file
from diegod.deploy.apps.targets import PushTarget
from diegod.deploy.databases.bound_apps import bound_names
from diegod.deploy.databases.operations import DatabaseOptions, create_database, update_database
from diegod.deploy.databases.records import list_databases
from diegod.deploy.lookup.workloads import caller_domain, or_none
from diegod.engines.registry import engine_named, installed_engines, why_missing
from diegod.models.databases.names import DEFAULT_ENGINE_NAME
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apps.app_json import AppJson, read_app_json
from diegod.specs.apps.app_json_defaults import add_defaults, suggest_databases
from diegod.specs.apps.bindings import BindingRequest, remove_binding
from diegod.specs.apps.config import IMAGE_COMMAND, merge_config, unset_variables
from diegod.specs.apps.resources import AppResources, ResourcePlanner, enlargement, generated_secret
from diegod.specs.databases.engine import ManagedEngine, unknown_engine
from diegod.v1.app_pb2 import AppConfig, GeneratedSecret, Release
from diegod.v1.database_pb2 import Database
from diegod.v1.secret_pb2 import Secret

if TYPE_CHECKING:
    from diegod.client import Client

_SECRET_BYTES = 32
_ENCODERS: dict[int, Callable[[bytes], bytes]] = {
    GeneratedSecret.HEX: lambda value: value.hex().encode(),
    GeneratedSecret.BASE64: base64.b64encode,
    GeneratedSecret.BASE64URL: base64.urlsafe_b64encode,
}


class NeedsOperatorError(DeployError):
    """A commit declares what only an operator can provide."""

    def __init__(self, needs: AppConfig, command: str) -> None:
        names = [f"database {each.name}" for each in needs.databases]
        names += (f"secret {each.variable}" for each in needs.generated_secrets)
        why = f"only an operator can provide what the commit declares ({', '.join(names)})"
        super().__init__(Reason.PERMISSION_DENIED, f"{why}. To do that and deploy it: {command}")
        self.needs = needs


def plan_resources(
    target: PushTarget,
    base: Release | None,
    flags: AppConfig,
    unset: Sequence[str],
    bindings: Sequence[BindingRequest],
    records: Mapping[str, Database],
) -> AppResources:
    """It does not use the cluster. `base` can be a failed first push. Raises DeployError."""
    file = _app_json(target)
    previous = base.config if base else AppConfig()
    is_new = base is None or base.state != Release.CURRENT
    merged = merge_config(
        previous=previous,
        detected=IMAGE_COMMAND,
        manifest=target.manifest,
        flags=flags,
        unset=unset,
    )
    planner = ResourcePlanner(
        app=target.name,
        manifest=target.manifest or AppConfig(),
        merged=merged.config,
        previous=AppConfig() if is_new else previous,
        unset=unset,
        records=records,
        engine_named=required_engine,
        result=AppResources(deepcopy(flags), [*bindings]),
    )
    for name in (x.name for x in planner.manifest.databases if x.name in target.siblings):
        why = f"the manifest has both an app and a database named {name}"
        raise DeployError(Reason.INVALID_REQUEST, f"{why}. Name the database {name}-db")
    planner.add_databases()
    planner.add_secrets(previous.manifest.generated_secrets)
    if is_new and file.problem:  # without its generated keys, the app could use public ones
        raise DeployError(Reason.INVALID_REQUEST, file.problem)
    if is_new:
        add_defaults(planner, file)
    if not target.is_renamed:
        suggest_databases(planner, file)
    return planner.result


def _app_json(target: PushTarget) -> AppJson:
    """Read it even if it is not uploaded: .dockerignore files often list it."""
    path = target.directory / "app.json"
    if target.image or not (target.has_source and path.is_file()):
        return AppJson()
    try:
        return read_app_json(read_app_file(path))
    except DeployError as error:
        return AppJson(problem=error.message)


def remove_outdated(draft: AppConfig, target: PushTarget) -> None:
    """Remove what the source gave a failed first push, because it can have been corrected."""
    unset_variables(draft, [*draft.default_variables], in_builds=False)
    declared = {each.name for each in (target.manifest or draft.manifest).databases}
    for name in {each.name for each in draft.manifest.databases} - declared:
        remove_binding(draft, target.name, name)


def required_engine(name: str) -> ManagedEngine:
    if (engine := engine_named(name)) is None:
        raise unknown_engine(installed_engines(), name, why_missing(name))
    return engine


async def checked_resources(
    client: "Client",
    target: PushTarget,
    base: Release | None,
    flags: AppConfig,
    unset: Sequence[str],
    bindings: Sequence[BindingRequest],
) -> AppResources:
    """Like `plan_resources`. It rejects a database of another project that has the same name."""
    is_declared = (target.manifest or AppConfig()).databases
    listed = await list_databases(client, caller_domain(client)) if is_declared else []
    records = {each.name: each.record for each in listed}
    resources = plan_resources(target, base, flags, unset, bindings, records)
    due = {x.name for x in resources.needs.databases} - {x.database for x in bindings}
    apps = {target.name, *target.siblings}
    for database in (each for each in listed if each.name in due):
        users = await bound_names(client, database) or [database.record.declared_by]
        if any(users) and apps.isdisjoint(users):
            raise _foreign_database(database.name, users)
    resources.owners.update(apps, (each.declared_by for each in records.values()))
    return resources


def _foreign_database(name: str, owners: Sequence[str]) -> DeployError:
    return DeployError(
        Reason.RESOURCE_EXISTS,
        f"nothing was deployed, because the manifest's database {name} belongs to "
        f"{', '.join(owners)}. For a separate database, choose another name. To use its data, "
        f"push with --db {name}, or move it from `databases` to `services`",
    )


async def provide(app: LockedApp, needs: AppConfig, owners: Collection[str]) -> None:
    """Create or enlarge the databases, and generate the secrets that do not exist.

    `owners` are the apps whose databases it may use. Another app can be creating the same name.
    """
    client = app.client

    def check_owner(record: Database) -> None:
        if record.declared_by not in ("", app.name, *owners):
            raise _foreign_database(record.name, [record.declared_by])

    for each in needs.databases:
        record = await or_none(client.databases.get(each.name, domain=app.domain)) or Database()
        check_owner(record)
        change = enlargement(record, each)
        options = DatabaseOptions(
            engine="" if record.has_server else each.engine or DEFAULT_ENGINE_NAME,
            memory_mb=change.memory_mb,
            size_mb=change.size_mb,
            extensions=(*change.extensions,),
            cause=app.cause,
            declared_by=app.name,
        )
        if not record.has_server or record.operation.kind == record.operation.CREATE:
            app.step(f"Creating the database {each.name}")
            check_owner((await create_database(app.caller, client, each.name, options)).record)
        elif change.ByteSize():
            app.step(f"Updating the database {each.name}")
            await update_database(app.caller, client, each.name, options)
        else:
            app.detail(f"The database {each.name} exists, and retains its data")
    if needs.generated_secrets:
        await _generate(app, needs.generated_secrets)


async def _generate(app: LockedApp, declared: Sequence[GeneratedSecret]) -> None:
    name = generated_secret(app.name)
    listed = await app.client.secrets.list(domain=app.domain)
    stored = next((each for each in listed if each.name == name), Secret())
    values = {
        each.variable: _ENCODERS[each.encoding](os.urandom(each.bytes or _SECRET_BYTES))
        for each in declared
        if each.variable not in stored.keys
    }
    if retained := ", ".join(x.variable for x in declared if x.variable not in values):
        app.detail(f"The secret {name} already has {retained}")
    if values:
        app.step(f"Generating {', '.join(values)} in the secret {name}")
        await app.client.secrets.set(
            name, values, domain=app.domain, expected_version=stored.version, cause=app.cause
        )

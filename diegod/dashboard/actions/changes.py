"""Finds out whether an action has changed its subject, by comparing it before and after.

A request that changes nothing succeeds, for example if the page was outdated. The page must not
report it as done.
"""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress

from diegod.dashboard.actions.declaration import ActionCall, Effect
from diegod.deploy.compose.deployed import deployed_project, is_active
from diegod.deploy.databases.bound_apps import stored_bindings
from diegod.deploy.databases.records import find_database
from diegod.deploy.lookup.apps import find_qualified_app, usable_release
from diegod.deploy.lookup.workloads import find_lrp
from diegod.models.errors import DomainError

_Reader = Callable[[ActionCall, str], Awaitable[object]]


async def _app(call: ActionCall, name: str) -> object:
    found = await find_qualified_app(call.client, name)
    release = usable_release(found)
    secrets = await _secrets(call, *(each.name for each in release.config.secrets))
    return release, secrets, {each.process_guid: each.provenance.revision for each in found.lrps}


async def _secrets(call: ActionCall, *names: str) -> object:
    listed = await call.client.secrets.list(domain=call.client.domain)
    return {each.name: each.version for each in listed if each.name in names}


async def _lrp(call: ActionCall, name: str) -> object:
    return (await find_lrp(call.client, name, "the dashboard")).desired_lrp.provenance.revision


async def _project(call: ActionCall, name: str) -> object:
    project = await deployed_project(call.client, name)
    revisions = {each.desired_lrp.provenance.revision for each in project.lrps}
    return revisions, {each.task_guid for each in project.tasks if is_active(each)}


async def _task(call: ActionCall, name: str) -> object:
    return (await call.client.tasks.get(name)).failure


async def _cell(call: ActionCall, name: str) -> object:
    cell = (await call.client.cells.get(name)).cell
    return cell.cordoned, cell.drain


async def _database(call: ActionCall, name: str) -> object:
    """Omit what each operation changes, even if it has nothing to do."""
    database = await find_database(call.client, name)
    for field in ("revision", "last_operation"):
        database.record.ClearField(field)
    database.record.image.ClearField("checked_at")
    server = database.lrp.provenance.revision if database.lrp else 0
    bindings = await stored_bindings(call.client, database)
    return database.record, database.secret.version, server, bindings


#: By the first word of an action's key. A backup or the run of a schedule always does something.
_READERS: Mapping[str, _Reader] = {
    "app": _app,
    "cell": _cell,
    "db": _database,
    "lrp": _lrp,
    "project": _project,
    "secret": _secrets,
    "task": _task,
}


async def _read_subjects(kind: str, call: ActionCall) -> list[object] | None:
    """Return None if they cannot be read, for example before a creation or after a deletion."""
    named = {"db": call.values.get("database"), "app": call.values.get("app")}
    subjects = [(kind, call.name), *((k, name) for k, name in named.items() if name)]
    with suppress(DomainError):
        return [await _READERS[k](call, name) for k, name in subjects]
    return None


async def has_effect(key: str, effect: Effect, call: ActionCall) -> bool:
    """Run an action's effect. Return False if it is known to have changed nothing."""
    kind = key.partition("/")[0]
    before = await _read_subjects(kind, call) if kind in _READERS else None
    await effect(call)
    return before is None or before != await _read_subjects(kind, call)

"""Declares the actions for databases."""

from datetime import datetime
from functools import partial

from diegod.dashboard.actions.declaration import (
    ActionCall,
    ActionInput,
    DashboardAction,
    list_items,
)
from diegod.deploy.apps.database_bindings import BindOptions
from diegod.deploy.bindings.moving import move_bindings
from diegod.deploy.bindings.targets import bind_database, unbind_database
from diegod.deploy.databases.bound_apps import bound_names
from diegod.deploy.databases.operations import (
    DatabaseOptions,
    create_database,
    moment_text,
    remove_database,
    restore_database,
    rotate_passwords,
    update_database,
)
from diegod.deploy.databases.records import find_database
from diegod.deploy.databases.recovery import recover_database
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason

REPLACEMENT = "--replacement"


async def _create_new(call: ActionCall) -> None:
    """`db create` also accepts an existing database, and starts a removed one with its data."""
    name = call.values["database"]
    for each in await call.client.databases.list(domain=call.client.domain):
        if each.name == name:
            is_removed = not (each.has_server or each.operation.kind)
            what = "was removed, but its data remains" if is_removed else "already exists"
            why = f"database {name} {what}. Choose another name, or open that database"
            raise DeployError(Reason.RESOURCE_CONFLICT, why)
    await _create(call)


async def _create(call: ActionCall) -> None:
    name, memory = call.values.get("database", call.name), call.values.get("memory")
    options = DatabaseOptions(engine=call.values.get("engine", ""), memory_mb=int(memory or 0))
    await create_database(call.caller, call.client, name, options)
    call.caller.note(f"database {name} is ready")


async def _update(call: ActionCall) -> None:
    values = call.values
    settings = [each.partition("=") for each in list_items(values["settings"])]
    if not all(name and sign for name, sign, _ in settings):
        raise DeployError(Reason.INVALID_REQUEST, "each setting must have the form NAME=VALUE")
    options = DatabaseOptions(
        memory_mb=int(values["memory"] or 0),
        size_mb=int(values["size"] or 0),
        replicas=int(values["replicas"] or 0),
        settings={name: value for name, _, value in settings},
        extensions=(*list_items(values["extensions"]),),
    )
    await update_database(call.caller, call.client, call.name, options)


async def _rotate(call: ActionCall) -> None:
    only = call.values["workload"]
    await rotate_passwords(call.caller, call.client, call.name, only)
    call.caller.note(f"the old passwords of {only or call.name} are invalid")


async def _recover(call: ActionCall) -> None:
    """The user has confirmed only the loss and the operation that the page showed."""
    cell_ids, revision = call.values["cells"].split(), int(call.values["revision"])
    await recover_database(
        call.caller, call.client, call.name, cell_ids=cell_ids, expected_revision=revision
    )


async def _remove(call: ActionCall, *, delete_data: bool) -> None:
    revision = int(call.values["revision"])
    await remove_database(
        call.caller, call.client, call.name, delete_data=delete_data, expected_revision=revision
    )
    data = ", with its data" if delete_data else ". Its data remains"
    call.caller.note(f"database {call.name} is removed{data}")


async def _bind(call: ActionCall) -> None:
    database, app = call.values.get("database", call.name), call.values.get("app", call.name)
    options = BindOptions(variable=call.values["variable"], replace=bool(call.values["replace"]))
    await bind_database(call.caller, call.client, database, app, options)


async def _unbind(call: ActionCall) -> None:
    database, app = call.values.get("database", call.name), call.values.get("app", call.name)
    await unbind_database(call.caller, call.client, database, app)


async def _restore(call: ActionCall) -> None:
    caller, new, text = call.caller, call.values["database"], call.values["moment"]
    moment = datetime.fromisoformat(text) if text else None
    is_replacement = bool(call.values["use"])
    _, restored = await restore_database(
        caller,
        call.client,
        call.name,
        new,
        moment,
        DatabaseOptions(),
        is_replacement=is_replacement,
    )
    caller.note(f"database {new} has the data of {call.name} as of {moment_text(caller, restored)}")
    if not is_replacement:
        caller.note(f'To use {new} in one app, such as staging, open it and choose "Bind an app"')
    elif users := await bound_names(call.client, await find_database(call.client, call.name)):
        caller.note(f"{call.name} is still used by {', '.join(users)}. To switch, open {new}")
    else:
        caller.note(f"Nothing uses {call.name}. To bind an app or switch one to {new}, open {new}")


async def _switch(call: ActionCall) -> None:
    old = call.values["old"]
    moved = await move_bindings(call.caller, call.client, old, call.name, BindOptions())
    call.caller.note(f"moved: {', '.join(moved)}" if moved else f"{old} has no bindings")


_BIND = "The app gets its own role. Its release command runs, and its instances are replaced."
_UNBIND = "The workload is restarted without the database's variables. The data remains."
_BIND_FLAGS = "--as={variable} {replace}"
_BIND_INPUTS = {
    "variable": ActionInput(
        "Variable", hint="Default: DATABASE_URL, or REDIS_URL for Valkey.", is_optional=True
    ),
    "replace": ActionInput(
        "If the variable is already set", "choice", is_optional=True,
        choices={"": "Change nothing", "--replace": "Replace it"},
    ),
}  # fmt: skip
_RESTORE = "db restore {name} --to={moment} --as {database} {use}"
_RESTORE_INPUTS = {
    "moment": ActionInput(
        "Restore to", "moment", "Choose a time before the mistake. Empty: the present state.",
        is_optional=True,
    ),
    "database": ActionInput("Name of the new database"),
    "use": ActionInput(
        "Purpose", "choice", "A replacement gets the original's replicas and repository.", True,
        choices={
            REPLACEMENT: "Replace it, with the same protection",
            "": "Inspect the data, on a single server",
        },
    ),
}  # fmt: skip
_UPDATE_FLAGS = (
    "--memory={memory} --size={size} --replicas={replicas} --set={settings} "
    "--extension={extensions}"
)
_UPDATE_INPUTS = {
    "memory": ActionInput("Memory in MB", "number", "Empty: unchanged.", True),
    "size": ActionInput("Size of its volume in MB", "number", "Empty: unchanged.", True),
    "replicas": ActionInput(
        "Servers", "choice", is_optional=True,
        choices={"": "Unchanged", "3": "Three, with automatic failover", "1": "One"},
    ),
    "settings": ActionInput(
        "Settings", "list", "One NAME=VALUE per line. An empty value restores the default.", True
    ),
    "extensions": ActionInput("Extensions to add", "list", "One name per line.", True),
}  # fmt: skip
_PAGE = "database/{domain}/{database}"

DATABASE_ACTIONS = {
    "db/create": DashboardAction(
        "New database", "db create {database} --engine {engine} --memory={memory}", _create_new,
        "The first database of an engine takes a few minutes: the cluster builds its image.",
        {
            "database": ActionInput("Name", hint="Such as shop-db."),
            "engine": ActionInput("Engine", "choice"),
            "memory": ActionInput("Memory in MB", "number", "Empty: the engine's default.", True),
        },
        opens=_PAGE,
    ),
    "db/start": DashboardAction("Start it with its data", "db create {name}", _create),
    "db/finish": DashboardAction(
        "Finish the creation", "db create {name}", _create,
        "Use this if the creation was interrupted.",
    ),
    "db/update": DashboardAction(
        "Update", f"db update {{name}} {_UPDATE_FLAGS}", _update,
        "Without any value, this installs the newest packages. A change restarts the server, which "
        "closes its connections.",
        _UPDATE_INPUTS,
    ),
    "db/rotate": DashboardAction(
        "Rotate passwords", "db rotate {name} {workload}", _rotate,
        "Bound apps and services restart twice. Running tasks lose their connections.",
        {"workload": ActionInput("Only for", hint="A workload. Empty: all.", is_optional=True)},
    ),
    "db/recover": DashboardAction(
        "Recover", "db recover {name}", _recover,
        "A machine that will return needs no recovery.", given=("cells", "revision"),
    ),
    "db/cancel": DashboardAction(
        "Cancel the operation", "db recover {name}", _recover,
        "The cluster stops trying. The steps that it has finished are not undone.",
        given=("cells", "revision"),
    ),
    "db/remove": DashboardAction(
        "Remove", "db rm {name}", partial(_remove, delete_data=False),
        "The server is removed. Its data remains, so you can start it again.", given=("revision",),
    ),
    "db/delete": DashboardAction(
        "Delete with its data", "db rm {name} --delete-data", partial(_remove, delete_data=True),
        "This deletes the data, the local backups and the passwords of {name}. For a week, "
        "diegod db undelete brings them back.",
        given=("revision",),
    ),
    "app/bind": DashboardAction(
        "Bind a database", f"db bind {{database}} {{name}} {_BIND_FLAGS}", _bind, _BIND,
        {"database": ActionInput("Database", "choice"), **_BIND_INPUTS},
    ),
    "db/bind": DashboardAction(
        "Bind an app", f"db bind {{name}} {{app}} {_BIND_FLAGS}", _bind, _BIND,
        {"app": ActionInput("App", "choice"), **_BIND_INPUTS},
    ),
    "app/unbind": DashboardAction(
        "Unbind {database}", "db unbind {database} {name}", _unbind, _UNBIND, given=("database",)
    ),
    "db/unbind": DashboardAction(
        "Unbind", "db unbind {name} {app}", _unbind, _UNBIND,
        {"app": ActionInput("App or other workload", "choice")},
    ),
    "db/restore": DashboardAction(
        "Restore", _RESTORE, _restore,
        "This creates a new database. {name} and its apps do not change.", _RESTORE_INPUTS,
        opens=_PAGE,
    ),
    "db/resume": DashboardAction(
        "Finish the restore", _RESTORE, _restore, "Use this if the restore was interrupted.",
        _RESTORE_INPUTS,
    ),
    "db/switch": DashboardAction(
        "Switch apps to it", "db bind {name} --from {old}", _switch,
        "Everything that uses the other database is restarted with {name}. No data is copied or "
        "deleted, so you can switch back.",
        {"old": ActionInput("From", "choice")},
    ),
}  # fmt: skip

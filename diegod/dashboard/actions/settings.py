"""Declares the actions that change an app's variables, secrets and host names."""

from collections.abc import Sequence

from diegod.dashboard.actions.declaration import ActionCall, ActionInput, DashboardAction
from diegod.deploy.apps.changes import change_variables
from diegod.deploy.apps.host_names import add_host_name, remove_host_name
from diegod.deploy.lookup.apps import find_app, usable_release
from diegod.deploy.secret_values import set_secret
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.validation.field_rules import environment_name
from diegod.specs.apps.bindings import bound_database
from diegod.v1.app_pb2 import AppConfig


async def _change(call: ActionCall, given: AppConfig, unset: Sequence[str] = ()) -> None:
    await change_variables(
        call.caller, call.client, call.name, given, unset, with_release_command=True
    )


async def _source_of(call: ActionCall, variable: str) -> str:
    """Return the secret or the database that sets the app's variable, or ""."""
    for each in usable_release(await find_app(call.client, call.name)).config.secrets:
        if each.environment_variable == variable:
            database = bound_database(each, call.name)
            return f"the database {database}" if database else f"the secret {each.name}"
    return ""


async def _set_variable(call: ActionCall) -> None:
    variable = call.values["variable"]
    if source := await _source_of(call, variable):
        call.confirm(
            f"{variable} comes from {source}. Replace it with a plain variable, whose value every "
            "operator can read?"
        )
    await _change(call, AppConfig(environment_variables={variable: call.values["value"]}))


async def _store_secret(call: ActionCall, secret: str, key: str) -> None:
    values = {key: call.values["value"].encode()}
    await set_secret(call.caller, call.client, secret, values, domain=call.client.domain)


async def _add_secret(call: ActionCall) -> None:
    variable, secret, given = call.values["variable"], f"app_{call.name}", AppConfig()
    for problem in environment_name("the name", variable):
        raise DeployError(Reason.INVALID_REQUEST, str(problem))
    if source := await _source_of(call, variable):
        call.confirm(f"{variable} already comes from {source}. Replace its value?")
    await _store_secret(call, secret, variable)
    given.secrets.add(name=secret, key=variable, environment_variable=variable)
    await _change(call, given)


async def _add_host(call: ActionCall) -> None:
    for url in await add_host_name(call.caller, call.client, call.name, call.values["host"]):
        call.caller.note(url)


_RELEASE = "This runs the release command, and replaces the instances."
_NAME = ActionInput("Name")
_NEW_LINE = "Shift+Enter starts a new line."
_VALUE = ActionInput("Value", "lines", _NEW_LINE)
_SECRET = ActionInput("Value", "secret", f"No page or command shows it again. {_NEW_LINE}")
VARIABLE_INPUTS = {"variable": _NAME, "value": _VALUE}

SETTING_ACTIONS = {
    "app/env": DashboardAction(
        "Set a variable", "app env {name} {variable}={value}", _set_variable, _RELEASE,
        VARIABLE_INPUTS,
    ),
    "app/change": DashboardAction(
        "Change {variable}", "app env {name} {variable}={value}", _set_variable, _RELEASE,
        {"value": _VALUE}, given=("variable",),
    ),
    "app/unset": DashboardAction(
        "Remove {variable}", "app env {name} --unset {variable}",
        lambda call: _change(call, AppConfig(), [call.values["variable"]]), _RELEASE,
        given=("variable",),
    ),
    "app/secret": DashboardAction(
        "Add a secret",
        "secret set app_{name} {variable}=- && "
        "app env {name} --secret app_{name}/{variable}={variable}",
        _add_secret, _RELEASE, {"variable": _NAME, "value": _SECRET},
    ),
    "secret/set": DashboardAction(
        "Change {variable}", "secret set {name} {key}=-",
        lambda call: _store_secret(call, call.name, call.values["key"]),
        "Everything that uses this secret gets the new value when it is restarted.",
        {"value": _SECRET}, given=("variable", "key"),
    ),
    "app/route": DashboardAction(
        "Add a host name", "app route {name} {host}", _add_host,
        "It gets the allow-list and the password of the app's other routes. Nothing is restarted.",
        {"host": ActionInput("Host name", hint="Point its DNS record at a router first.")},
    ),
    "app/unroute": DashboardAction(
        "Remove {host}", "app route {name} {host} --rm",
        lambda call: remove_host_name(call.caller, call.client, call.name, call.values["host"]),
        "The routers stop forwarding this host name to the app.", given=("host",),
    ),
}  # fmt: skip

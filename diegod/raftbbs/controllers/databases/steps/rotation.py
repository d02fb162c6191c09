"""Replaces a database's passwords. Its other keys remain, because its archive needs them.

A role has one password, so its workloads first restart with an interim role, and then again with
the new password. They can therefore connect at any time. A rotation never gives up, because a
leaked password would stay valid.
"""

import json
from collections.abc import Callable, Iterable, Mapping
from functools import wraps

from diegod.database_tools.layout import INTERIM_MARK
from diegod.models.databases.names import WRITER_PREFIX
from diegod.models.databases.servers import tool_command
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.apps import is_locked
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import seconds
from diegod.raftbbs.api.resources.secrets import lrps_using
from diegod.raftbbs.controllers.databases.actions import Steps, Wait, call
from diegod.raftbbs.controllers.databases.steps.programs import in_order, run_in_server
from diegod.raftbbs.controllers.databases.steps.removal import stored_bindings
from diegod.raftbbs.controllers.databases.steps.rollouts import await_rollout
from diegod.raftbbs.controllers.databases.steps.secrets import set_keys
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.raftbbs.core.apps.records import find_app
from diegod.rpc.methods.resources import SecretApi
from diegod.rpc.methods.workloads import LrpApi
from diegod.specs.databases.credentials import Binding, binding_keys
from diegod.specs.databases.definitions import CONSOLE_KEY
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.secret_pb2 import SetSecretRequest

_Step = Callable[[DatabaseWork], Steps[None]]
#: After this time, a password without a binding is from an interrupted command.
_BIND_S = 30
#: A step is stuck when the pause after its failure is this long.
_PAUSE_S_MAX = 30.0


def _persistent(step: _Step) -> _Step:
    """Repeat a failed step with growing pauses, because each attempt can restart the server."""

    @wraps(step)
    def repeated(work: DatabaseWork) -> Steps[None]:
        pause_s = 1.0
        while True:
            try:
                return (yield from step(work))
            except DomainError as error:
                yield Wait(error.message, error, is_stuck=pause_s == _PAUSE_S_MAX, pause_s=pause_s)
                pause_s = min(2 * pause_s, _PAUSE_S_MAX)

    return repeated


@_persistent
def add_interim_roles(work: DatabaseWork) -> Steps[None]:
    yield from _await_new_bindings(work)
    if keys := sorted({_interim(work, each).key for each in _bindings(work)}):
        work.announce("Moving the bound workloads to a temporary role")
        yield from _apply(work, keys)


@_persistent
def switch_to_interim_roles(work: DatabaseWork) -> Steps[None]:
    """A workload that fails to restart must not keep a leaked password valid."""
    roles = {each: _interim(work, each) for each in _bindings(work)}
    yield from _switch(work, roles, [])


@_persistent
def replace_passwords(work: DatabaseWork) -> Steps[None]:
    work.announce(f"Replacing the passwords of {work.operation.workload or work.name}")
    yield from _await_new_bindings(work)
    if keys := [*filter(work.database.has_key, work.stored.keys)]:  # one can be unbound by now
        yield from _apply(work, keys)


@_persistent
def switch_to_own_roles(work: DatabaseWork) -> Steps[None]:
    roles = {each: each for each in _bindings(work)}
    work.stored.failures[:] = yield from _switch(work, roles, [work.database.secret_name])


def remove_interim_roles(work: DatabaseWork) -> Steps[None]:
    yield from _remove_roles(work)
    if work.stored.failures:
        why = "the old passwords are invalid, but some workloads do not have the new ones yet"
        raise DeployError(Reason.FAILED, why, work.stored.failures)


@_persistent
def _remove_roles(work: DatabaseWork) -> Steps[None]:
    """Also remove those of an unfinished rotation, unless a binding still has one."""
    used = {
        work.secret_values(x.secret).get("username", b"").decode() for x in stored_bindings(work)
    }
    for key in sorted(binding_keys(work.database.parts.secret.keys)):
        if INTERIM_MARK in key and (role := key.partition(".")[2]) not in used:
            command = in_order(work, tool_command("roles", "remove", role))
            yield from run_in_server(work, f"disable the role {role}", command)
            yield from set_keys(work, {}, [key])
            # The server can have started with that key in the meantime.
            yield from run_in_server(work, f"disable the role {role}", command)


def _await_new_bindings(work: DatabaseWork) -> Steps[None]:
    """`db bind` stores a password before its binding, and would apply it after the new one."""
    while stored := work.state.secret(work.domain, work.database.secret_name):
        recent = (x.secret for x in stored.versions if work.now < seconds(x.secret.since) + _BIND_S)
        keys = {key for each in recent for key in each.changed_keys if work.database.has_key(key)}
        if not binding_keys(keys & {*work.stored.keys}) - {x.key for x in stored_bindings(work)}:
            return
        yield Wait("waiting for a new binding")


def _bindings(work: DatabaseWork) -> list[Binding]:
    keys = {*work.stored.keys} & {*work.database.parts.secret.keys}
    return [each for each in stored_bindings(work) if each.key in keys]


def _interim(work: DatabaseWork, binding: Binding) -> Binding:
    mark = INTERIM_MARK + work.password("interim")[-8:]
    return Binding(work.name, mark, binding.prefix or WRITER_PREFIX)


def _apply(work: DatabaseWork, keys: list[str]) -> Steps[None]:
    """Set new passwords, and end their roles' sessions.

    The secret changes before the server, so that no later start applies an old password.
    """
    yield from set_keys(work, {key: work.password(key).encode() for key in keys})
    server = work.database.require_server()
    if CONSOLE_KEY in keys and work.engine.console_password_variable:
        # The server's own tools get that password in a variable.
        yield from _restart(work, server, _revision_of(work, work.database.secret_name))
    else:
        passwords = json.dumps({key.partition(".")[2]: work.password(key) for key in keys})
        command = in_order(work, tool_command("passwords"))
        yield from run_in_server(work, "apply its passwords", command, passwords)


def _switch(
    work: DatabaseWork, roles: Mapping[Binding, Binding], others: Iterable[str]
) -> Steps[list[str]]:
    """Store a role in each binding's secret, and restart its users. Return the failures."""
    for binding, role in roles.items():
        if stored := work.state.secret(work.domain, binding.secret):
            values = work.engine.binding_values(work.name, role.role, work.password(role.key))
            request = SetSecretRequest(domain=work.domain, name=binding.secret)
            request.values.update({key: value.encode() for key, value in values.items()})
            request.expected_version = stored.versions[-1].secret.version  # `db unbind` removes it
            yield from call(SecretApi.SET, request)
    failures = []
    for lrp, revision in _users(work, [*others, *(each.secret for each in roles)]):
        try:
            yield from _restart(work, lrp, revision, needs_cell=False)
        except DomainError as error:
            kind, name = ("app", lrp.app) if lrp.app else ("lrp", name_of(lrp))
            fix = f"Remove the cause, then run: diegod {kind} restart {name}"
            failures.append(f"{name}: {error.message}. {fix}")
    return failures


def _users(work: DatabaseWork, secrets: Iterable[str]) -> list[tuple[DesiredLrp, int]]:
    """Return the LRPs that have one of the passwords, and the revision of its last change."""
    found: dict[str, tuple[DesiredLrp, int]] = {}
    for name in secrets:
        is_own, revision = name == work.database.secret_name, _revision_of(work, name)
        for lrp, definition in lrps_using(work.state, work.domain, name):
            keys = {each.key for each in definition.secrets if each.name == name}
            if lrp and name_of(lrp) != work.name and (not is_own or keys & {"", *work.stored.keys}):
                earlier = found.get(lrp.process_guid, (lrp, 0))[1]
                found[lrp.process_guid] = lrp, max(revision, earlier)
    return [found[each] for each in sorted(found)]


def _revision_of(work: DatabaseWork, secret: str) -> int:
    stored = work.state.secret(work.domain, secret)
    return stored.versions[-1].revision if stored else 0


def _restart(
    work: DatabaseWork, lrp: DesiredLrp, revision: int, *, needs_cell: bool = True
) -> Steps[None]:
    """Replace the instances from before this revision, after any deployment of their app."""
    guid = lrp.process_guid
    while (row := work.state.desired_lrp(guid)) and not (row.stopped or row.removing):
        app = find_app(work.state, work.domain, row.app) if row.app else None
        if app and is_locked(app, work.now):
            yield Wait(f"waiting for the {app.lock.purpose} of app {app.name} by {app.lock.by}")
        elif row.definition_revision < revision:
            request = ControlLrpRequest(process_guid=guid, verb=ControlLrpRequest.RESTART)
            row = (yield from call(LrpApi.CONTROL, request)).desired_lrp
            return (yield from await_rollout(work, row, needs_cell=needs_cell))
        else:
            try:
                return (yield from await_rollout(work, row, needs_cell=needs_cell))
            except DeployError:  # a rollback returns to instances with the old password
                if (work.state.desired_lrp(guid) or row).definition_revision >= revision:
                    raise

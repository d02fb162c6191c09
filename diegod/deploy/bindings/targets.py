"""Finds the workload that `db bind` or `db unbind` names, and binds or unbinds it."""

from typing import TYPE_CHECKING

from diegod.database_tools.layout import READER_PREFIX
from diegod.deploy.apps.database_bindings import BindOptions, bind_app, unbind_app
from diegod.deploy.apps.result import DeployedApp
from diegod.deploy.bindings.workloads import (
    bind_workloads,
    change_workloads,
    forget_replaced,
    stored_workloads,
)
from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import revoke, roles_of
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.lookup.workloads import or_none
from diegod.models.databases.moves import unfinished_move_text, unfinished_moves
from diegod.models.databases.names import WRITER_PREFIX
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.models.limits import NAME_BYTES_MAX
from diegod.models.validation import field_rules
from diegod.specs.apps.bindings import BindingRequest, scheme_problem, variable_problem
from diegod.specs.databases.binding_values import url_key
from diegod.specs.databases.credentials import Binding
from diegod.specs.databases.named_bindings import Bindable, remove_references, set_bound_variables

if TYPE_CHECKING:
    from diegod.client import Client

#: With these prefixes, the workload need not exist yet.
_KINDS = ("lrp:", "task:")


async def bind_database(
    caller: Caller, client: "Client", name: str, target: str, options: BindOptions
) -> DeployedApp | None:
    """Bind a database. Return the app if it has a new release."""
    database = await find_database(client, name)
    engine, workload = database.engine, name_in(target)
    if new := unfinished_moves(await client.databases.list(domain=database.domain)).get(name):
        why = f"{name} is not bound, because {unfinished_move_text(database.domain, name, new)}"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    if await _is_app(client, database, target):
        request = BindingRequest(
            name, options.variable, "", engine, options.is_read_only, scheme=options.scheme
        )
        return await bind_app(caller, client, target, request, options)
    exists = await stored_workloads(client, database.domain, workload)
    if workload == target and not exists:
        raise _not_found(database, target)
    variable = options.variable or engine.variable
    if why := variable_problem(variable, engine) or scheme_problem(options.scheme, engine):
        raise DeployError(Reason.INVALID_REQUEST, one_line(f"{name} is not bound: {why}"))
    binding = Binding(name, workload, READER_PREFIX if options.is_read_only else WRITER_PREFIX)
    if len(binding.secret) > NAME_BYTES_MAX:
        why = f"the name of the binding's secret, {binding.secret}, has over {NAME_BYTES_MAX} bytes"
        raise DeployError(Reason.INVALID_REQUEST, f"{why}. Give the workload a shorter name")
    added = await bind_workloads(
        caller, client, database, binding, variable, replace=options.replace, scheme=options.scheme
    )
    caller.note(f"{workload} is bound to {name}: {', '.join(added)}")
    if not exists:
        caller.note(
            f"compose up, apply and lrp run add it to a workload named {workload}. "
            f"For task run, add: --secret {binding.secret}/{url_key(options.scheme)}={variable}"
        )
    return None


async def unbind_database(
    caller: Caller, client: "Client", name: str, target: str, *, allow_5xx: bool = False
) -> DeployedApp | None:
    """Unbind a database, also from a removed workload. Return the app if it has a new release."""
    database, workload = await find_database(client, name), name_in(target)
    if await _is_app(client, database, target):
        return await unbind_app(caller, client, database, target, allow_5xx=allow_5xx)
    bindings = roles_of(database, workload)
    workloads = await stored_workloads(client, database.domain, workload)
    if not (bindings or workloads):
        raise _not_found(database, target)
    await forget_replaced(client, database.domain, workload)  # it must not return to those
    removed = {each.secret for each in bindings}
    others = [x for x in await client.secrets.list(domain=database.domain) if x.name not in removed]

    def change(definition: Bindable) -> None:
        remove_references(definition, bindings)
        set_bound_variables(definition, others)

    await change_workloads(caller, client, workloads, change)
    for each in bindings:
        await revoke(client, database, each)
    disabled = f"the role of {workload} in database {name} is disabled"
    caller.note(disabled if bindings else f"{workload} is not bound to {name}")
    return None


def name_in(target: str) -> str:
    name = target.partition(":")[2] if target.startswith(_KINDS) else target
    for problem in field_rules.guid("the workload's name", name):
        raise DeployError(Reason.INVALID_REQUEST, one_line(str(problem)))
    return name


async def _is_app(client: "Client", database: StoredDatabase, target: str) -> bool:
    """Raises DeployError if the target is only a process of an app."""
    name, domain = name_in(target), database.domain
    app = await or_none(client.apps.get(name, domain=domain))
    if app and target == name:
        return True
    found = await or_none(client.lrps.get(name, in_domain=domain))
    if found and found.desired_lrp.app and not found.desired_lrp.removing:
        why = f"{name} belongs to the app {found.desired_lrp.app}. Specify that app"
        raise DeployError(Reason.INVALID_REQUEST, why)
    return False


def _not_found(database: StoredDatabase, target: str) -> DeployError:
    return DeployError(
        Reason.RESOURCE_NOT_FOUND,
        f'app, LRP or schedule "{target}" not found in domain {database.domain}. See diegod ps. '
        f"To bind a new app: {database.command('push --db')}. To bind a task, or a service that "
        "does not exist yet, write task:NAME or lrp:NAME",
    )

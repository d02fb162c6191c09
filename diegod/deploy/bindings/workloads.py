"""Binds a database to an LRP, a Compose service, a task or a schedule."""

from collections.abc import Callable, Mapping, Sequence
from copy import deepcopy
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import grant_role, try_revoke
from diegod.deploy.databases.bound_apps import binding_secret_keys
from diegod.deploy.databases.records import StoredDatabase, find_database
from diegod.deploy.documents.kinds import apply_one
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.specs.apps.bindings import own_variables_note
from diegod.specs.databases import named_bindings
from diegod.specs.databases.binding_values import OTHER_SCHEMES, url_key, variable_groups
from diegod.specs.databases.credentials import Binding
from diegod.specs.databases.named_bindings import (
    VARIABLE_KEY,
    Bindable,
    bound_variables,
    scheme_in,
    scheme_key,
)
from diegod.status.database_reachability import tunnel_warning

if TYPE_CHECKING:
    from diegod.client import Client

CAUSE = "diegod db bind"


async def stored_workloads(client: "Client", domain: str, name: str = "") -> list[Bindable]:
    """Return the definitions of the LRPs and schedules with this name, or of all. Omit apps."""
    found: list[Bindable] = []
    for lrp in await client.lrps.list(domain=domain):
        if name in ("", name_of(lrp)) and not (lrp.app or lrp.removing):
            found.append((await client.lrps.get(lrp.process_guid)).desired_lrp.definition)
    for schedule in await client.schedules.list(domain=domain):
        if name in ("", schedule.name):
            found.append((await client.schedules.get(schedule.name)).definition)
    return [each for each in found if named_bindings.containers_of(each)]


def require_networks(database: StoredDatabase, workloads: Sequence[Bindable]) -> None:
    for each in workloads:
        if why := named_bindings.network_problem(each, database.require_lrp()):
            raise DeployError(Reason.RESOURCE_CONFLICT, why)


async def change_workloads(
    caller: Caller,
    client: "Client",
    workloads: Sequence[Bindable],
    change: Callable[[Bindable], None],
) -> None:
    """Store the definitions that `change` changes in place, and wait for their rollouts."""
    lrps = []
    for each in workloads:
        change(new := deepcopy(each))
        if new != each and (lrp := await apply_one(caller, client, new, CAUSE)):
            lrps.append(lrp)
    await wait_for_workloads(caller, client, lrps)


async def bind_workloads(
    caller: Caller,
    client: "Client",
    database: StoredDatabase,
    binding: Binding,
    variable: str,
    *,
    replace: bool,
    scheme: str,
) -> list[str]:
    """Bind a name, update its workloads, and return the variables. A failure binds nothing."""
    name, domain = binding.name, database.domain
    workloads = await stored_workloads(client, domain, name)
    secrets = await client.secrets.list(domain=domain)
    bound = bound_variables(secrets, name)

    def is_taken(each: str) -> bool:
        is_set = each in bound or any(named_bindings.has_variable(x, each) for x in workloads)
        return is_set and bound.get(each) != binding and not replace

    if is_taken(variable):
        old = bound.get(variable)
        origin = f"comes from the role {old.role} of database {old.database}" if old else "is set"
        raise DeployError(
            Reason.INVALID_REQUEST,
            f"{database.name} is not bound, because {variable} of {name} {origin}. To replace it, "
            "add --replace. To use both, add --as OTHER_URL",
        )
    variables, engine = [variable], database.engine
    for group in variable_groups(engine.separate_variables if variable == engine.variable else ()):
        if own := [*filter(is_taken, group)]:
            caller.warn(f"warning: {own_variables_note(name, own, group, database.name)}")
        else:
            variables += group
    require_networks(database, workloads)
    if not scheme and variable in bound:
        scheme = scheme_in(
            next(x.keys for x in secrets if x.name == bound[variable].secret), variable
        )
    schemes = {variable: scheme} if scheme in engine.schemes[1:] else {}
    await grant_role(caller, client, database, binding, CAUSE, [*map(url_key, schemes.values())])
    if why := tunnel_warning(database.name, database.cell_id, await client.network()):
        caller.warn(f"warning: {why}")
    keys = [
        *engine.binding_values(database.name, binding.role, ""),
        scheme_key(schemes.get(variable, ""), variable),
    ]

    def change(definition: Bindable) -> None:
        for each in variables:
            named_bindings.set_variable(definition, each, binding, keys)

    try:
        await change_workloads(caller, client, workloads, change)
    except DomainError:
        if binding not in bound.values():
            await try_revoke(caller, client, database, binding)
        raise
    await record_variables(client, database, binding, variables, schemes)
    for old in {bound[each] for each in variables if each in bound} - {binding}:
        replaced = [VARIABLE_KEY + each for each in variables if bound.get(each) == old]
        await client.secrets.set(old.secret, {}, domain=domain, removed_keys=replaced, cause=CAUSE)
        if [*bound.values()].count(old) == len(replaced):
            await try_revoke(caller, client, await find_database(client, old.database), old)
    return variables


async def record_variables(
    client: "Client",
    database: StoredDatabase,
    binding: Binding,
    variables: Sequence[str],
    schemes: Mapping[str, str],
) -> None:
    """`schemes` has the chosen scheme of some variables. The others get the default."""
    chosen = {scheme_key(scheme, name) for name, scheme in schemes.items() if scheme}
    possible = {scheme_key(x, name) for x in OTHER_SCHEMES.values() for name in variables}
    unused = sorted((possible - chosen) & {*await binding_secret_keys(client, database, binding)})
    values = dict.fromkeys((*(VARIABLE_KEY + each for each in variables), *chosen), b"1")
    await client.secrets.set(
        binding.secret, values, domain=database.domain, removed_keys=unused, cause=CAUSE
    )

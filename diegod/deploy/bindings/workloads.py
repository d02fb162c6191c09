"""Binds a database to an LRP, a Compose service, a task or a schedule."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.app_roles import grant_role, revoke_unused
from diegod.deploy.databases.records import StoredDatabase
from diegod.deploy.documents.kinds import apply_one
from diegod.deploy.documents.lrps import store
from diegod.deploy.waiting.workloads import wait_for_workloads
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.specs.apps.bindings import own_variables_note
from diegod.specs.databases import named_bindings
from diegod.specs.databases.binding_values import OTHER_SCHEMES, url_key, variable_groups
from diegod.specs.databases.credentials import Binding, binding_of
from diegod.specs.databases.named_bindings import (
    RANK_KEY,
    VARIABLE_KEY,
    Bindable,
    bound_variables,
    rank_of,
    replaced_variables,
    scheme_in,
    scheme_key,
    secrets_of,
    variables_of,
)
from diegod.status.database_reachability import tunnel_warning
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp, Rollout
from diegod.v1.secret_pb2 import Secret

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
    """Store the definitions that `change` changes in place, and wait for their rollouts.

    An interrupted command can have started one of those rollouts.
    """
    lrps = []
    for each in workloads:
        if isinstance(each, LrpDefinition):
            lrps += await _change_lrp(caller, client, each.process_guid, change)
        else:
            change(new := deepcopy(each))
            if new != each:
                await apply_one(caller, client, new, CAUSE)
    await wait_for_workloads(caller, client, lrps)


async def _change_lrp(
    caller: Caller, client: "Client", guid: str, change: Callable[[Bindable], None]
) -> list[DesiredLrp]:
    """Retain a concurrent change. Return the LRP if it has a rollout to wait for."""
    lrp = (await client.lrps.get(guid)).desired_lrp
    while True:
        change(new := deepcopy(lrp.definition))
        if new == lrp.definition:
            is_rolling = lrp.rollout.state == Rollout.ROLLING or lrp.HasField("waiting")
            return [lrp] if is_rolling and not lrp.stopped else []
        revision = lrp.provenance.revision
        try:
            return [await store(caller, client, new, at=revision, cause=CAUSE)]
        except DomainError:
            if (lrp := (await client.lrps.get(guid)).desired_lrp).provenance.revision == revision:
                raise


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
    """Bind a name, update its workloads, and return the variables.

    The binding is recorded first, so that a deployment retains it after an interruption. If the
    workloads are rolled back, it is removed again.
    """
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
    before = await record_variables(client, domain, binding, variables, schemes)
    secrets = await client.secrets.list(domain=domain)

    def change(definition: Bindable) -> None:
        named_bindings.set_bound_variables(definition, secrets)

    try:
        await change_workloads(caller, client, await stored_workloads(client, domain, name), change)
    except DomainError:
        with suppress(DomainError):
            await _undo(caller, client, before, change)
        raise
    await forget_replaced(client, domain, name)
    await revoke_unused(caller, client, domain, name)
    return variables


async def _undo(
    caller: Caller, client: "Client", before: Secret, change: Callable[[Bindable], None]
) -> None:
    """Restore the keys of a binding's secret after a failure, unless a workload has the change."""
    binding, domain = binding_of(before.name), before.domain
    for each in await stored_workloads(client, domain, binding.name):
        change(new := deepcopy(each))
        if new == each:
            caller.note(f"{binding.name} stays bound to {binding.database}")
            return
    present = (await client.secrets.versions(before.name, domain=domain))[0]
    old, now = {*before.keys}, {*present.keys}
    await _set_markers(client, present, old - now, now - old)
    await revoke_unused(caller, client, domain, binding.name)


async def forget_replaced(client: "Client", domain: str, name: str) -> None:
    """Remove each variable from the secrets that no longer provide it to this name."""
    secrets = await client.secrets.list(domain=domain)
    for each in secrets_of(secrets, name):
        replaced = {VARIABLE_KEY + x for x in replaced_variables(secrets, each)}
        await _set_markers(client, each, set(), replaced)


async def record_variables(
    client: "Client",
    domain: str,
    binding: Binding,
    variables: Sequence[str],
    schemes: Mapping[str, str],
) -> Secret:
    """Take the variables from any other binding, with one write. Return the secret before it.

    `schemes` has the chosen scheme of some variables. The others get the default.
    """
    secrets = secrets_of(await client.secrets.list(domain=domain), binding.name)
    own = next((each for each in secrets if each.name == binding.secret), None)
    if own is None:
        why = f"{binding.name} was unbound from {binding.database} meanwhile"
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    added = {VARIABLE_KEY + each for each in variables}
    added |= {scheme_key(scheme, name) for name, scheme in schemes.items() if scheme}
    removed = {scheme_key(x, name) for x in OTHER_SCHEMES.values() for name in variables}
    if any(each != own and {*variables} & {*variables_of(each)} for each in secrets):
        added.add(f"{RANK_KEY}{rank_of(secrets[-1]) + 1}")
        removed.add(f"{RANK_KEY}{rank_of(own)}")
    removed.update(VARIABLE_KEY + each for each in replaced_variables(secrets, own))
    await _set_markers(client, own, added, (removed - added) & {*own.keys})
    return own


async def _set_markers(
    client: "Client", secret: Secret, added: set[str], removed: set[str]
) -> None:
    """Change the keys that have no value of their own, unless the secret has changed."""
    if added or removed:
        await client.secrets.set(
            secret.name,
            dict.fromkeys(added, b"1"),
            domain=secret.domain,
            removed_keys=sorted(removed),
            expected_version=secret.version,
            cause=CAUSE,
        )

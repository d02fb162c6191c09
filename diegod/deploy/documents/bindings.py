"""Gives each definition the databases that `diegod db bind` has bound to its name."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.lookup.workloads import or_none
from diegod.models.databases.moves import unfinished_move_text, unfinished_moves
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.apply_order import Document, ref_of
from diegod.specs.databases.credentials import Binding
from diegod.specs.databases.named_bindings import (
    Bindable,
    bound_variables,
    containers_of,
    network_problem,
    set_bound_variables,
)
from diegod.v1.secret_pb2 import Secret

if TYPE_CHECKING:
    from diegod.client import Client


async def add_bindings(
    caller: Caller, client: "Client", documents: Iterable[Document], name: str = ""
) -> None:
    """Change the documents in place. `name` replaces their own."""
    secrets: dict[str, list[Secret]] = {}
    for each in documents:
        if not isinstance(each, Bindable):
            continue
        domain, own_name = each.domain or DEFAULT_DOMAIN, name or ref_of(each)[1]
        if domain not in secrets:
            secrets[domain] = await _secrets(client, domain)
        bound = bound_variables(secrets[domain], own_name)
        if bound:
            await _reject_unprepared_move(client, domain, own_name, bound.values())
        for variable, binding in bound.items():
            if any(variable in work.environment_variables for work in containers_of(each)):
                caller.note(
                    f"{own_name}: its value of {variable} is ignored, because it is bound to "
                    f"database {binding.database}. See diegod db unbind"
                )
        set_bound_variables(each, secrets[domain], own_name)
        for binding in sorted({*bound.values()}):
            server = await or_none(client.lrps.get(binding.database, in_domain=domain))
            if server and (why := network_problem(each, server.desired_lrp)):
                caller.warn(f"warning: {why}")


async def _reject_unprepared_move(
    client: "Client", domain: str, name: str, bindings: Iterable[Binding]
) -> None:
    """A move first binds each name to its target. Until then, the name has no role there."""
    moves = unfinished_moves(await client.databases.list(domain=domain))
    for source in sorted({each.database for each in bindings} & moves.keys()):
        why = unfinished_move_text(domain, source, moves[source])
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{name} has no new role yet, although {why}")


async def _secrets(client: "Client", domain: str) -> list[Secret]:
    try:
        return await client.secrets.list(domain=domain)
    except DomainError as error:
        if error.reason is not Reason.PERMISSION_DENIED:  # a later request explains that better
            raise
        return []

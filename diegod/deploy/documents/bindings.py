"""Gives each definition the databases that `diegod db bind` has bound to its name."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.lookup.workloads import or_none
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.specs.apply_order import Document, ref_of
from diegod.specs.databases.named_bindings import (
    Bindable,
    bound_variables,
    containers_of,
    network_problem,
    set_variable,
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
        for variable, binding in bound.items():
            if any(variable in work.environment_variables for work in containers_of(each)):
                caller.note(
                    f"{own_name}: its value of {variable} is ignored, because it is bound to "
                    f"database {binding.database}. See diegod db unbind"
                )
            keys = next(x.keys for x in secrets[domain] if x.name == binding.secret)
            set_variable(each, variable, binding, keys)
        for binding in sorted({*bound.values()}):
            server = await or_none(client.lrps.get(binding.database, in_domain=domain))
            if server and (why := network_problem(each, server.desired_lrp)):
                caller.warn(f"warning: {why}")


async def _secrets(client: "Client", domain: str) -> list[Secret]:
    try:
        return await client.secrets.list(domain=domain)
    except DomainError as error:
        if error.reason is not Reason.PERMISSION_DENIED:  # a later request explains that better
            raise
        return []

"""The bindings of LRPs, Compose services, tasks and schedules. Pure.

Such a binding belongs to a name, and its secret lists its variables. It therefore applies to a
workload that is created later, and lasts when a file replaces the definition.
"""

import shlex
from collections.abc import Collection, Iterable

from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.network.reachability import Scope, share_network
from diegod.models.network.workload_names import name_of
from diegod.specs.apply_order import ref_of
from diegod.specs.databases.binding_values import OTHER_SCHEMES, url_key
from diegod.specs.databases.credentials import Binding, binding_of
from diegod.v1.definition_pb2 import (
    LrpDefinition,
    SecretReference,
    TaskDefinition,
    TaskScheduleDefinition,
)
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.secret_pb2 import Secret

#: A key of the secret is this prefix and a variable's name.
VARIABLE_KEY = "as."
#: The same, followed by SCHEME.VARIABLE, if the variable's URL has a chosen scheme.
_SCHEME_KEY = "scheme."
#: Followed by a number. If two secrets of a name list a variable, the higher number has it.
RANK_KEY = "rank."
Bindable = LrpDefinition | TaskDefinition | TaskScheduleDefinition


def variables_of(secret: Secret) -> list[str]:
    """Return nothing for the binding of an app, whose release has the variables."""
    keys = secret.keys if binding_of(secret.name).prefix else ()
    return [each.removeprefix(VARIABLE_KEY) for each in keys if each.startswith(VARIABLE_KEY)]


def scheme_in(keys: Collection[str], variable: str) -> str:
    """Return the scheme that a secret's keys record for a variable, or ""."""
    return next((x for x in OTHER_SCHEMES.values() if scheme_key(x, variable) in keys), "")


def scheme_key(scheme: str, variable: str) -> str:
    return f"{_SCHEME_KEY}{scheme}.{variable}"


def secrets_of(secrets: Iterable[Secret], name: str) -> list[Secret]:
    """Return the secrets of a name's bindings. A later one has replaced an earlier one."""
    own = (each for each in secrets if binding_of(each.name).name == name)
    return sorted(own, key=lambda each: (rank_of(each), each.since.ToNanoseconds()))


def rank_of(secret: Secret) -> int:
    """Unlike a secret's time, its rank does not change with its password."""
    ranks = (each.removeprefix(RANK_KEY) for each in secret.keys if each.startswith(RANK_KEY))
    return max((int(each) for each in ranks if each.isdecimal()), default=0)


def bound_variables(secrets: Iterable[Secret], name: str) -> dict[str, Binding]:
    """Return the binding of each variable."""
    own = secrets_of(secrets, name)
    return {x: binding_of(each.name) for each in own for x in variables_of(each)}


def replaced_variables(secrets: Iterable[Secret], secret: Secret) -> list[str]:
    """Return the variables that a secret still lists, although another binding has them."""
    binding = binding_of(secret.name)
    bound = bound_variables(secrets, binding.name)
    return [each for each in variables_of(secret) if bound[each] != binding]


def containers_of(definition: Bindable) -> list[LrpDefinition | TaskDefinition]:
    """Return the parts that can have secrets, except those of an app."""
    if not isinstance(definition, TaskScheduleDefinition):
        return [] if definition.app else [definition]
    tasks = [each.task for each in definition.steps] or [definition.task]
    return [each for each in tasks if not each.app]


def has_variable(definition: Bindable, variable: str) -> bool:
    return any(
        variable in (*work.environment_variables, *(x.environment_variable for x in work.secrets))
        for work in containers_of(definition)
    )


def set_variable(
    definition: Bindable, variable: str, binding: Binding, keys: Collection[str]
) -> None:
    """Give a variable the key of the binding's secret that has its name, or else the URL."""
    key = (
        variable if variable.isupper() and variable in keys else url_key(scheme_in(keys, variable))
    )
    for work in containers_of(definition):
        if variable in work.environment_variables:
            del work.environment_variables[variable]
        present = [each for each in work.secrets if each.environment_variable == variable]
        reference = present[0] if present else work.secrets.add(environment_variable=variable)
        reference.name, reference.key = binding.secret, key
        work.secrets.sort(key=_order)


def set_bound_variables(definition: Bindable, secrets: Collection[Secret], name: str = "") -> None:
    """Give a definition the variables that are bound to its name, or to `name`."""
    for variable, binding in bound_variables(secrets, name or ref_of(definition)[1]).items():
        keys = next(each.keys for each in secrets if each.name == binding.secret)
        set_variable(definition, variable, binding, keys)


def _order(reference: SecretReference) -> str:
    """Put the URLs last and sort them, so that the order of the commands changes no definition."""
    return reference.environment_variable if binding_of(reference.name).prefix else ""


def remove_references(definition: Bindable, bindings: Iterable[Binding]) -> None:
    secrets = {each.secret for each in bindings}
    for work in containers_of(definition):
        remove_where(work.secrets, lambda each: each.name in secrets)


def network_problem(definition: Bindable, server: DesiredLrp) -> str:
    """Return why a workload cannot connect to a server of its domain, with the fix, or ""."""
    database, own = name_of(server), Scope.of(server.domain, server.networks)
    for work in containers_of(definition):
        scope = Scope.of(server.domain, work.networks)
        if not (work.container.network_mode or share_network(scope, own)):
            flags = (f"--network={each}" for each in (*own.networks, scope.networks[0]))
            fix = shlex.join(("diegod", "lrp", "update", database, *flags, "-d", server.domain))
            name = ref_of(definition)[1]
            return f"{name} shares no network with database {database}. To add it to one: {fix}"
    return ""

"""Connects a project to the networks of other projects, and gives its services Docker's names.

A network has no record. It exists while an LRP is in it, and its full name, DOMAIN/NAME, contains
the domain that created it. A service is in it in addition to the project's own network with the
same key, so that joining or leaving never separates the services of one project.
"""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from diegod.models.network.reachability import (
    DEFAULT_NETWORK,
    AccessPolicy,
    Scope,
    is_shared,
)
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.files.parts import ComposeError, ComposeMap, mapping
from diegod.specs.compose.networking.names import declared_name
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService
from diegod.specs.compose.storage.named_volumes import is_external
from diegod.v1.definition_pb2 import ContainerOptions, LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def join_networks(client: "Client", project: ComposeProject) -> None:
    """Change each `service.definition`, and add to the project's log."""
    if not project.services:
        return
    for service in project.services:
        if isinstance(lrp := service.definition, LrpDefinition):
            lrp.dns_mode = lrp.dns_mode or LrpDefinition.CONTAINER_NAMES
    declared = project.services[0].around.networks
    names = {key: declared_name(key, mapping(part)) for key, part in declared.members.items()}
    named = [key for key, name in names.items() if name and _members(project, key)]
    if not named:
        return
    lrps = await client.lrps.list()
    policy = AccessPolicy((await client.network()).policy)
    for key in named:
        place, path = declared.keys[key], f"networks.{key}"
        with project.log.refusing(place, path):
            external = is_external(declared.members[key])
            network = chosen_network(project.name, names[key], lrps, is_external=external)
            _check_distinct(project.name, network, key, declared, names)
            for service in _members(project, key):
                own = service.definition.networks or [DEFAULT_NETWORK]
                service.definition.networks[:] = sorted({*own, network})
            for how in _notes(
                project.name, names[key], network, lrps, policy, is_external=external
            ):
                project.log.add(place, path, Conversion.CHANGED, how)


def chosen_network(domain: str, name: str, lrps: Sequence[DesiredLrp], *, is_external: bool) -> str:
    """Return the full name of the network that Docker calls `name`. Raises ComposeError.

    A project stays in the network that it is in, so that no other one can take it over. It leaves
    an external one only if it has created it in advance, and is still alone in it.
    """
    if is_shared(name):
        return name
    found = _candidates(name, lrps)
    if is_external and len(found) > 1 and found.get(f"{domain}/{name}") == {domain}:
        del found[f"{domain}/{name}"]
    joined = sorted(network for network, domains in found.items() if domain in domains)
    if len(found) > 1 and not joined:
        raise ComposeError(
            f"several projects have a network {name}. Select one with `name: {min(found)}`; the "
            f"choices are {', '.join(sorted(found))}"
        )
    return next(iter(joined or found), f"{domain}/{name.removeprefix(f'{domain}_') or name}")


def _candidates(name: str, lrps: Sequence[DesiredLrp]) -> dict[str, set[str]]:
    """Return the networks with this name, and the domains that are in each. Docker calls the
    network KEY of a project PROJECT_KEY, unless it has a `name`."""
    found: dict[str, set[str]] = {}
    for lrp in (each for each in lrps if not each.removing):
        scope = Scope.of(lrp.domain, lrp.networks)
        for network in scope.full_networks:
            is_named = network in scope.networks and network.partition("/")[2] == name
            if is_named or network.replace("/", "_") == name:
                found.setdefault(network, set()).add(lrp.domain)
    return found


def _check_distinct(
    domain: str, network: str, key: str, declared: ComposeMap, names: dict[str, str]
) -> None:
    owner, _, other = network.partition("/")
    is_own_key = owner == domain and other in (*declared.members, DEFAULT_NETWORK)
    if is_own_key and other != key and names.get(other) != names[key]:
        raise ComposeError(f"its name would also stand for the network {other}: rename one of them")


def _notes(
    domain: str,
    name: str,
    network: str,
    lrps: Sequence[DesiredLrp],
    policy: AccessPolicy,
    *,
    is_external: bool,
) -> Iterator[str]:
    owner = network.partition("/")[0]
    members = {e.domain for e in lrps if network in Scope.of(e.domain, e.networks).full_networks}
    is_new = not any(network in each.networks for each in lrps if each.domain == domain)
    if is_new and owner != domain:
        yield f"the project joins the network {name} of project {owner}"
    elif is_new and is_external:
        yield (
            f"none of your projects has the network {name}, so this one creates it. Others join "
            "it at their next `up`"
        )
    for other, domains in sorted(_candidates(name, lrps).items()):
        if other != network and domain not in domains:
            yield f"{other} is another network with this name. To join it, set `name: {other}`"
    for other in sorted(members - {domain}):
        for caller, callee in ((domain, other), (other, domain)):
            is_confined = caller in policy.confined
            is_closed = is_confined or policy.is_isolated(callee)
            if is_closed and not policy.has_allow_rules(caller, callee):
                why = f"because {caller} is confined" if is_confined else "which is isolated"
                yield (
                    f"{caller} cannot connect to {callee}, {why}. An admin can allow "
                    f"it: diegod domain allow {caller} {callee}"
                )


def _members(project: ComposeProject, key: str) -> list[ComposeService]:
    return [
        each
        for each in project.services
        if each.definition.container.network_mode == ContainerOptions.BRIDGE
        and key in (each.definition.networks or [DEFAULT_NETWORK])
    ]

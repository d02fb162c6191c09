"""Finds what the cluster would reject, before a build runs or a release command changes data."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.routes import claims
from diegod.models.network.workload_names import name_of
from diegod.models.validation import admission
from diegod.plugins.installation import dev_cluster_fix
from diegod.specs.apps.config import secret_target
from diegod.specs.databases.credentials import binding_of
from diegod.v1.definition_pb2 import LrpDefinition, SecretReference
from diegod.v1.record_pb2 import DesiredLrp

if TYPE_CHECKING:
    from diegod.client import Client


async def check_cells_run_images(client: "Client") -> None:
    """Raise DeployError if no cell runs images.

    A cluster without cells gets the usual error of the upload.
    """
    cells = [status.cell for status in await client.cells.list()]
    if cells and not any("docker" in cell.rootfs_providers for cell in cells):
        backends = ", ".join(sorted({cell.backend for cell in cells}))
        raise DeployError(
            Reason.IMAGE_NOT_AVAILABLE,
            f"a pushed app is an image, but the backend of the cells ({backends}) runs no images. "
            f"Use the backend runc or docker. {dev_cluster_fix()}",
        )


async def check_definitions(
    caller: Caller,
    client: "Client",
    definitions: Sequence[LrpDefinition],
    present: Mapping[str, DesiredLrp],
    future: Collection[str] = (),
) -> None:
    """Raise DeployError if the cluster would reject the definitions.

    `present` has the app's LRPs, by name. `future` are secrets that will exist by then.
    """
    problems = [f"{name_of(d)}: {each}" for d in definitions for each in admission.problems(d)]
    passwords = {each.basic_auth_secret for each in definitions[0].routes.http} - {""}
    secrets = [*definitions[0].secrets, *(SecretReference(name=name) for name in sorted(passwords))]
    secrets = [each for each in secrets if each.name not in future]
    problems += await _missing_secrets(caller, client, definitions[0].domain, secrets)
    if problems:
        raise DeployError(Reason.INVALID_REQUEST, "nothing was deployed", problems)
    if any(_adds_names(each, present.get(name_of(each))) for each in definitions):
        for conflict in _conflicts(definitions, await client.lrps.list()):
            raise DeployError(Reason.RESOURCE_CONFLICT, conflict)


async def _missing_secrets(
    caller: Caller, client: "Client", domain: str, references: Sequence[SecretReference]
) -> list[str]:
    stored = await client.secrets.list(domain=domain) if references else []
    keys = {each.name: ("", *each.keys) for each in stored}
    return [
        f"{secret_target(each)}: a binding of database {database} has no {each.key}"
        if (database := binding_of(each.name).database) and each.name in keys
        else f"secret {each.name}{each.key and '/'}{each.key} does not exist in domain {domain}. "
        f"Create it with: {caller.cli} secret set {each.name} -d {domain} {each.key or 'KEY'}=@FILE"
        for each in references
        if each.key not in keys.get(each.name, ())
    ]


def _adds_names(definition: LrpDefinition, lrp: DesiredLrp | None) -> bool:
    return lrp is None or not set(claims(definition.routes)) <= set(claims(lrp.routes))


def _conflicts(definitions: Sequence[LrpDefinition], lrps: Sequence[DesiredLrp]) -> Iterator[str]:
    domain, app = definitions[0].domain, definitions[0].app
    names = {name_of(each) for each in definitions}
    routes = {claim for each in definitions for claim in claims(each.routes)}
    for lrp in lrps:
        if lrp.removing or (lrp.domain, lrp.app) == (domain, app):
            continue
        if lrp.domain == domain and name_of(lrp) in names:
            yield (
                f"domain {domain} already has an LRP named {name_of(lrp)}, which is not part "
                "of this app. Remove it, or choose another --name"
            )
        for route in sorted(routes.intersection(claims(lrp.routes))):
            yield (
                f"the route {route.removesuffix('/')} belongs to the LRP {name_of(lrp)} of domain "
                f"{lrp.domain}. Push with another --route; diegod route move can move it later"
            )

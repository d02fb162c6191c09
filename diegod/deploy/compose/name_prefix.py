"""Finds the prefix of a project's LRPs and tasks, which `compose up --prefix` has given them.

The names of anonymous volumes contain it too. Under another prefix, each service would run a second
time, on the same named volumes and with empty anonymous ones.
"""

from collections.abc import Collection

from diegod.deploy.compose.deployed import DeployedProject, service_of
from diegod.deploy.compose.jobs import job_name_of
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.network.workload_names import name_of
from diegod.models.validation import field_rules
from diegod.specs.compose.valid_names import valid_name
from diegod.v1.record_pb2 import DesiredLrp, Task


def prefix_of(record: DesiredLrp | Task) -> str:
    name = job_name_of(name_of(record)) if isinstance(record, Task) else name_of(record)
    service = valid_name(service_of(record))
    return name.removesuffix(service) if name.endswith(service) else ""


def chosen_prefix(deployed: DeployedProject, services: Collection[str], given: str | None) -> str:
    """Return the given prefix, or else that of the deployed `services`. Raises DeployError."""
    for service in services if given else ():
        for problem in field_rules.guid("--prefix", f"{given}{valid_name(service)}"):
            raise DeployError(Reason.INVALID_REQUEST, str(problem))
    own = deployed.only([*services])
    lrps = [each.desired_lrp for each in own.lrps if not each.desired_lrp.removing]
    by_service: dict[str, set[str]] = {}
    for record in lrps or own.jobs:
        by_service.setdefault(service_of(record), set()).add(prefix_of(record))
    if not by_service:
        return given or ""
    found = set.union(*by_service.values())
    if given is None:
        complete = set.intersection(*by_service.values())
        if "" in complete or len(complete) == 1:
            return min(complete)
        fix = "Select one with `compose up --prefix`, and add --remove-orphans to remove the others"
    elif given in found:
        return given
    else:
        fix = (
            f"With --prefix {given!r}, its services would run twice. Omit --prefix, or run "
            "`compose down` first: another prefix also means new, empty anonymous volumes"
        )
    how = " and ".join(f"the prefix {each!r}" if each else "no prefix" for each in sorted(found))
    message = f"project {deployed.name} is deployed with {how}. {fix}"
    raise DeployError(Reason.RESOURCE_CONFLICT, message)

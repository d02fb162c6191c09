"""Claims: the names that an LRP, a task or a domain holds, each as one comparable string.

`raftbbs.store.claims` indexes the claims, and `raftbbs.core.resources.owners` decides who may add a
claim. The strings are part of the stored index, so a change to their form needs a new cluster
format.
"""

from collections.abc import Iterable, Iterator

from diegod.models.network.services import automatic_names, variable_name, variable_part
from diegod.models.network.workload_names import name_of
from diegod.v1.record_pb2 import DesiredLrp, Domain, Task

#: The host name that a domain holds to receive the routers' HTTP requests that match no route.
ANY_HOST = "*"


def host(hostname: str) -> str:
    """Return the claim on a host name or a wildcard, with all of its paths."""
    return f"host {hostname}"


def below(wildcard: str) -> str:
    """Return the claim which records that its holder has a host name that this wildcard matches."""
    return f"below {wildcard}"


def lrp_name(domain: str, name: str) -> str:
    """Return the claim on an LRP's name in its domain. DNS ignores case, so the claim does too."""
    return f"lrp {domain} {name.lower()}"


def task_name(domain: str, name: str) -> str:
    """Return the claim on a task's name. Only a name that differs from the guid is claimed."""
    return f"task {domain} {name}"


def app_lrps(domain: str, app: str) -> str:
    """Return the claim that every LRP of an app holds."""
    return f"app lrps {domain} {app}"


def app_tasks(domain: str, app: str) -> str:
    """Return the claim that every task of an app holds."""
    return f"app tasks {domain} {app}"


def service(name: str) -> str:
    """Return the claim on an LRP's cluster-wide name in DNS and on routers: GUID or NAME.DOMAIN."""
    return f"service {name}"


def instance_of(name: str) -> str:
    """Return the claim of an LRP whose DNS name collides with an instance name of the LRP `name`.

    For example, an LRP `0` in a domain `web` has the DNS name `0.web`, which is also the name of
    instance 0 of an LRP `web`.
    """
    return f"instance of {name}"


def variable(domain: str, name: str) -> str:
    """Return the claim on an environment variable that the containers of one domain receive."""
    return f"variable {domain} {name}"


def wildcard_over(hostname: str) -> str:
    """Return the wildcard that matches this host name, or "" if none can."""
    first, _, parent = hostname.partition(".")
    return f"*.{parent}" if parent and first != "*" else ""


def variables_of(row: DesiredLrp) -> list[str]:
    """Return the names of the environment variables by which containers find this LRP.

    Only containers in the LRP's domain receive the variables.
    """
    name = variable_name(name_of(row))
    return [name, *(f"{name}_{variable_part(p.name)}" for p in row.ports)] if row.ports else []


def of_lrp(row: DesiredLrp | None) -> frozenset[str]:
    if row is None:
        return frozenset()
    is_like_index = row.process_guid.isdecimal() or row.name.isdecimal()
    return frozenset(
        (
            lrp_name(row.domain, name_of(row)),
            *([app_lrps(row.domain, row.app)] if row.app else []),
            *(service(name) for name in automatic_names(row.process_guid, row.name, row.domain)),
            *([instance_of(row.domain.lower())] if is_like_index else []),
            *(variable(row.domain, name) for name in variables_of(row)),
            *_host_claims(route.hostname for route in row.routes.http),
        )
    )


def of_task(row: Task) -> frozenset[str]:
    named = [task_name(row.domain, row.name)] if row.name else []
    return frozenset([*named, app_tasks(row.domain, row.app)] if row.app else named)


def of_domain(row: Domain | None) -> frozenset[str]:
    return frozenset(_host_claims(row.hostnames if row is not None else ()))


def _host_claims(hostnames: Iterable[str]) -> Iterator[str]:
    for hostname in hostnames:
        yield host(hostname)
        if wildcard := wildcard_over(hostname):
            yield below(wildcard)

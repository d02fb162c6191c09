"""Claims: the names that an LRP, a task or a domain holds, each as one comparable string.

The store indexes them (`raftbbs.store.claims`), and `raftbbs.core.resources.owners` decides who may
add one. The strings are part of the stored index, so changing one needs a new cluster format. Pure.
"""

from collections.abc import Iterable, Iterator

from diegod.models.network.services import automatic_names, variable_name, variable_part
from diegod.models.network.workload_names import name_of
from diegod.v1.record_pb2 import DesiredLrp, Domain, Task

#: As a host name of a domain: the requests on the routers' HTTP ports that match no route.
ANY_HOST = "*"


def host(hostname: str) -> str:
    """A host name or a wildcard, with all of its paths."""
    return f"host {hostname}"


def below(wildcard: str) -> str:
    """Some host name that this wildcard matches."""
    return f"below {wildcard}"


def lrp_name(domain: str, name: str) -> str:
    """An LRP's name in its domain. DNS ignores case, so the claim does too."""
    return f"lrp {domain} {name.lower()}"


def task_name(domain: str, name: str) -> str:
    """A task's name in its domain. Only a name that differs from the guid is claimed."""
    return f"task {domain} {name}"


def app_lrps(domain: str, app: str) -> str:
    """Held by every LRP of an app."""
    return f"app lrps {domain} {app}"


def app_tasks(domain: str, app: str) -> str:
    """Held by every task of an app."""
    return f"app tasks {domain} {app}"


def service(name: str) -> str:
    """A name that all domains share, in DNS and on routers: `GUID`, or `NAME.DOMAIN`."""
    return f"service {name}"


def instance_of(name: str) -> str:
    """A name like `0.web`, held by an LRP `0` in a domain `web`: it hides that instance's name."""
    return f"instance of {name}"


def variable(domain: str, name: str) -> str:
    """An environment variable that the containers of one domain get."""
    return f"variable {domain} {name}"


def wildcard_over(hostname: str) -> str:
    """Return the wildcard that matches this host name, or "" if none can."""
    first, _, parent = hostname.partition(".")
    return f"*.{parent}" if parent and first != "*" else ""


def variables_of(row: DesiredLrp) -> list[str]:
    """Return the variables by which the containers of its domain find this LRP."""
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
            *_of_hosts(route.hostname for route in row.routes.http),
        )
    )


def of_task(row: Task) -> frozenset[str]:
    named = [task_name(row.domain, row.name)] if row.name else []
    return frozenset([*named, app_tasks(row.domain, row.app)] if row.app else named)


def of_domain(row: Domain | None) -> frozenset[str]:
    return frozenset(_of_hosts(row.hostnames if row is not None else ()))


def _of_hosts(hostnames: Iterable[str]) -> Iterator[str]:
    for hostname in hostnames:
        yield host(hostname)
        if wildcard := wildcard_over(hostname):
            yield below(wildcard)

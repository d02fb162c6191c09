"""The names of a task or an LRP: its name in its domain, its aliases and its extra hosts."""

from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition
from diegod.v1.record_pb2 import DesiredLrp, Task

Workload = LrpDefinition | TaskDefinition | DesiredLrp | Task

#: The extra host address that stands for the cell's own address on the containers' network.
HOST_GATEWAY = "host-gateway"
_HOSTNAME_MAX = 63


def guid_of(workload: Workload) -> str:
    if isinstance(workload, LrpDefinition | DesiredLrp):
        return workload.process_guid
    return workload.task_guid


def name_of(workload: Workload) -> str:
    """Return the name that is unique in the workload's domain."""
    return workload.name or guid_of(workload)


def distinct_name(workload: Workload) -> str:
    """Return the name if it differs from the guid, else ""."""
    return "" if workload.name == guid_of(workload) else workload.name


def set_identity(definition: LrpDefinition | TaskDefinition, guid: str, name: str) -> None:
    if isinstance(definition, LrpDefinition):
        definition.process_guid = guid
    else:
        definition.task_guid = guid
    definition.name = name


def aliases_of(lrp: LrpDefinition) -> list[str]:
    """Return the additional DNS names, including the host name, in lower case."""
    aliases = (alias.lower() for alias in (*lrp.aliases, lrp.hostname) if alias)
    return list(dict.fromkeys(aliases))


def generated_hostname(name: str, index: int | None = None) -> str:
    """Return the default host name of a task, or of the LRP instance with this index."""
    name = name if index is None else f"{name[: _HOSTNAME_MAX - 12]}-{index}"
    return name.replace("_", "-")[:_HOSTNAME_MAX].strip("-") or "container"


def split_extra_host(entry: str) -> tuple[str, str]:
    """Split `NAME:ADDRESS` at the first colon, because an IPv6 address contains colons too."""
    name, _, address = entry.partition(":")
    return name, address

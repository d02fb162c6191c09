"""Adapts a project's absolute bind mounts to the cluster, and reports what each one mounts.

Release 0.2 copied a small local text file into the definition. A service that has such a copy
retains it until the path is granted.
"""

from typing import TYPE_CHECKING

from diegod.deploy.checks.grants import settings_of
from diegod.deploy.lookup.workloads import or_none
from diegod.models.definitions.repeated_fields import remove_where
from diegod.models.network.workload_names import name_of
from diegod.models.settings.grants import TIME_ZONE_FILES, Grant, GrantKind
from diegod.models.settings.keys import GRANTS
from diegod.models.settings.table import SettingsTable
from diegod.specs.compose.project import ComposeProject
from diegod.specs.compose.service import ComposeService, HostMount
from diegod.v1.definition_pb2 import LrpDefinition, TaskDefinition

if TYPE_CHECKING:
    from diegod.client import Client


async def adapt_host_mounts(client: "Client", project: ComposeProject, prefix: str) -> None:
    """Adapt the host mounts in the definitions of the project's services."""
    services = [service for service in project.services if service.host_mounts]
    if not services:
        return
    settings = await settings_of(client)
    for service in services:
        has_text = any(mount.local_text is not None for mount in service.host_mounts)
        copies = await _copied_files(client, service, prefix) if has_text else set()
        for mount in service.host_mounts:
            if str(mount.source) not in TIME_ZONE_FILES:
                is_copy = mount.target in copies and not _is_granted(settings, project.name, mount)
                _copy_or_report(service, mount, is_copy=is_copy)


def _copy_or_report(service: ComposeService, mount: HostMount, *, is_copy: bool) -> None:
    if is_copy and mount.local_text is not None:
        definition, text = service.definition, mount.local_text
        remove_where(definition.volume_mounts, lambda each: each.path == mount.target)
        mode = "0555" if text.startswith("#!") else "0444"
        definition.volume_mounted_files.add(path=mount.target, content=text, mode=mode)
        why = (
            f"{mount.source} is copied from this machine and mounted read-only, as in the deployed "
            "version. After an admin grants the path, the cell's file is mounted instead"
        )
    else:
        why = f"{mount.source} is a path on the cell, and nothing is sent from this machine"
    service.changed(mount.part, mount.key, why)


def _is_granted(settings: SettingsTable, domain: str, mount: HostMount) -> bool:
    needed = Grant(GrantKind.PATH, str(mount.source), read_only=True)
    cells = settings.by_cell(GRANTS, domain)
    return any(grant.covers(needed) for cell in cells for grant in settings.granted(domain, cell))


async def _copied_files(client: "Client", service: ComposeService, prefix: str) -> set[str]:
    """Return the paths of the files in the service's stored definitions."""
    new, domain = service.definition, service.around.project
    stored: list[LrpDefinition | TaskDefinition] = []
    if isinstance(new, LrpDefinition):
        if reply := await or_none(client.lrps.get(prefix + new.process_guid, in_domain=domain)):
            stored.append(reply.desired_lrp.definition)
    else:
        for task in await client.tasks.list(domain=domain):
            is_of_service = name_of(task).rpartition("-")[0] == prefix + new.task_guid
            if is_of_service and (found := await or_none(client.tasks.get(task.task_guid))):
                stored.append(found.definition)
    return {file.path for each in stored for file in each.volume_mounted_files}

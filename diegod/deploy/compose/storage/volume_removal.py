"""Decides which volumes `compose down -v` deletes, and deletes them.

A stored origin of NAMED proves nothing: external volumes have it, and so do the volumes that an
earlier release created for bind mounts. Only the Compose file can declare a named volume deletable.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.deployed import DeployedProject
from diegod.deploy.compose.selected_project import check_errors
from diegod.deploy.documents import volumes
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.compose.files.model import ComposeModel
from diegod.specs.compose.storage.declared_volumes import DeclaredVolumes, declared_volumes
from diegod.v1.record_pb2 import Volume
from diegod.v1.volume_pb2 import VolumeStatus

if TYPE_CHECKING:
    from diegod.client import Client


@dataclass
class VolumeRemoval:
    volumes: list[str] = field(default_factory=list)  # to delete
    kept: list[str] = field(default_factory=list)  # a line for each other volume of the project
    warnings: list[str] = field(default_factory=list)


async def volume_removal(
    client: "Client", model: ComposeModel, removed: DeployedProject, services: Collection[str]
) -> VolumeRemoval:
    """Decide which volumes to delete. If `services` are named, consider only their volumes."""
    declared = declared_volumes(model, services or model.active)
    if model.file_names:
        check_errors(model.log, "nothing was removed")
    needs = [*(e.desired_lrp.needs for e in removed.lrps), *(e.needs for e in removed.tasks)]
    mounted = {use.volume for each in needs for use in each.volumes} | declared.mounted
    lrps = {each.desired_lrp.process_guid for each in removed.lrps}
    tasks = {each.task_guid for each in removed.tasks}
    removal = VolumeRemoval()
    for status in await client.volumes.list():
        name = status.volume.name
        if status.volume.domain != model.name or (services and name not in mounted):
            continue
        others = sorted({*status.lrps} - lrps | {*status.tasks} - tasks)
        why = _reason_to_keep(status, declared)
        why = why or (f"{others[0]} uses it" if others else "")
        if why:
            removal.kept.append(f"volume {name} is kept, because {why}")
        else:
            removal.volumes.append(name)
            removal.warnings += [
                f"warning: deleting volume {name} also deletes its set-aside data on {each.cell_id}"
                for each in status.volume.set_aside
            ]
    return removal


def _reason_to_keep(status: VolumeStatus, declared: DeclaredVolumes) -> str:
    volume = status.volume
    if volume.origin == Volume.ANONYMOUS:
        return ""
    if volume.origin == Volume.BIND_MOUNT or volume.name in declared.of_earlier_bind_mounts:
        return "it holds the data of a bind mount"
    if volume.name in declared.external:
        return "it is external"
    if volume.name not in declared.own:
        return "no Compose file declares it"
    return "" if volume.name in declared.mounted else "no active service mounts it"


async def remove_volumes(
    caller: Caller, client: "Client", names: Sequence[str], cause: str
) -> None:
    if problems := await volumes.remove_volumes(caller, client, names, cause):
        raise DeployError(
            Reason.RESOURCE_CONFLICT, "the services are removed, but not all volumes", problems
        )

"""Checks and stores the volumes of spec files and Compose projects."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.events import DocumentStored
from diegod.deploy.lookup.replica_cells import replication_warning
from diegod.deploy.volumes.undeletion import report_way_back
from diegod.deploy.waiting.volume_conversion import wait_for_conversion
from diegod.models.definitions.features import REPLICATED_VOLUMES
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.models.replication.directories import is_replicated
from diegod.models.replication.mounts import combination_problem
from diegod.models.validation.volume_combinations import combination_problems, combines_volumes
from diegod.specs.apply_order import Document, ref_of
from diegod.specs.plan_volumes import applied_volume, needs_conversion, plan_volume
from diegod.v1.definition_pb2 import VolumeDefinition
from diegod.v1.record_pb2 import Volume

if TYPE_CHECKING:
    from diegod.client import Client

_POLL_S = 0.2
_DELETION_TIMEOUT_S = 120.0


async def stored_volumes(client: "Client") -> dict[str, Volume]:
    return {status.volume.name: status.volume for status in await client.volumes.list()}


async def volume_obstacles(client: "Client", documents: Sequence[Document]) -> list[str]:
    """Return why the documents' volumes and workloads would be rejected together."""
    definitions = [each for each in documents if isinstance(each, VolumeDefinition)]
    workloads = [each for each in documents if combines_volumes(each)]
    if not definitions and not workloads:
        return []
    before = await stored_volumes(client)
    after = before | {
        each.name: applied_volume(before.get(each.name), each) for each in definitions
    }
    for volume in after.values():
        if volume.driver and volume.name not in before:
            volume.shared = True  # it may be, and the BBS checks again
    found = [
        f"{' '.join(ref_of(each))}: {problem}"
        for each in workloads
        for problem in combination_problems(each, after.get)
    ]
    return found or await replication_obstacles(client, before, after)


async def replication_obstacles(
    client: "Client", before: Mapping[str, Volume], after: Mapping[str, Volume]
) -> list[str]:
    """Return why the cluster cannot replicate the volumes that get their first replicas."""
    added = {
        name: volume
        for name, volume in after.items()
        if volume.replicas > 1 and not is_replicated(before.get(name, Volume()))
    }
    if not added:
        return []
    if not any(REPLICATED_VOLUMES in each.cell.features for each in await client.cells.list()):
        why = "no cell can store replicated volumes: run diegod doctor on the cells' machines"
        return [f"volume {name}: {why}" for name in added]
    return [
        f"the deployed version of {name_of(lrp)} has other mounts, so deploy its new mounts before "
        f"you add `replicas`: {problem}"
        for domain in sorted({each.domain for each in added.values()})
        for lrp in await client.lrps.list(domain=domain)
        if not lrp.removing and any(use.volume in added for use in lrp.needs.volumes)
        if (problem := combination_problem(lrp.needs.volumes, after.get))
    ]


async def store_volume(caller: Caller, client: "Client", new: VolumeDefinition, cause: str) -> None:
    """Store a volume, and wait for any conversion.

    The conversion would otherwise stop the instances of the following rollout.
    """
    current = (await stored_volumes(client)).get(new.name)
    if current is None:
        volume = await client.volumes.create(
            new.name,
            applied_volume(None, new).size_mb,
            cell_id=new.cell_id,
            domain=new.domain,
            driver=new.driver,
            driver_options=new.driver_options,
            replicas=new.replicas,
            max_loss_ms=new.max_loss_ms,
            cause=cause,
        )
    elif plan_volume(current, new).changes_something:
        volume = await client.volumes.update(
            new.name,
            size_mb=new.size_mb,
            replicas=new.replicas,
            max_loss_ms=new.max_loss_ms,
            cause=cause,
        )
        if needs_conversion(volume, new):
            await wait_for_conversion(client, new.name, caller.note)
    else:
        caller.report(DocumentStored(f"volume {new.name}: no change", "volume", new.name, False))
        return
    result = "created" if current is None else "updated"
    if volume.replicas > 1:
        result += f", with {volume.replicas} copies and a size limit of {volume.size_mb} MB"
    caller.report(DocumentStored(f"volume {new.name}: {result}", "volume", new.name, True))
    if warning := await replication_warning(client, volume):
        caller.warn(warning)


async def remove_volumes(
    caller: Caller, client: "Client", names: Sequence[str], cause: str
) -> list[str]:
    """Wait until the names are free, and return the problems."""
    problems, deleted = [], []
    for name in names:
        try:
            revision = await client.volumes.remove(name, cause=cause)
            if not await report_way_back(caller, client, name, revision):
                deleted.append(name)
        except DomainError as error:
            if error.reason is Reason.RESOURCE_CONFLICT:
                problems.append(f"{error.message}. See diegod volume rm --help")
            elif error.reason is not Reason.RESOURCE_NOT_FOUND:
                raise
    deadline = caller.clock.monotonic() + _DELETION_TIMEOUT_S
    while deleted:
        left = {each.volume.name for each in await client.volumes.list() if each.volume.removing}
        for name in [each for each in deleted if each not in left]:
            deleted.remove(name)
            caller.note(f"volume {name} is deleted")
        if deleted and caller.clock.monotonic() > deadline:
            problems += [f"volume {name} is still being deleted" for name in deleted]
            break
        await asyncio.sleep(_POLL_S if deleted else 0)
    return problems

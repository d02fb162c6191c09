"""Checks that the cluster has the machines which a replicated database needs."""

from collections.abc import Callable, Sequence
from shlex import quote

from diegod.database_tools.layout import MEMBERS
from diegod.models.databases.members import share_machine
from diegod.models.definitions.constraints import attributes_of, parse_constraint
from diegod.models.definitions.features import DATABASE_MEMBERS, missing_features_reason
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.raftbbs.controllers.databases.actions import Steps, call
from diegod.raftbbs.controllers.databases.steps.capacity import (
    capacity_for,
    database_cells,
    free_quota_mb,
)
from diegod.raftbbs.controllers.databases.work import DatabaseWork, ManagedDatabase
from diegod.rpc.methods.cluster import ClusterApi
from diegod.specs.capacity import accepts_workloads, require_quota
from diegod.status.database_reachability import tunnel_warning
from diegod.status.quorum import cells_needed_for_quorum
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.cluster_pb2 import GetBbsStatusRequest, GetNetworkRequest
from diegod.v1.definition_pb2 import LrpDefinition, Placement, TaskDefinition
from diegod.v1.record_pb2 import Cell, Volume


def require_machines(
    work: DatabaseWork,
    memory_mb: int,
    own: Sequence[str] = (),
    server: LrpDefinition | None = None,
) -> Steps[list[Cell]]:
    """Return the cells that can run a member, or raise DeployError if they are too few.

    The cells `own` already have a member's data. `server` is the stored definition, if there is
    one: its memory is already reserved on those cells, and the members inherit its placement rules.
    """
    server, name = server or LrpDefinition(), work.name
    reserved_mb = server.memory_mb
    listed = yield from database_cells()
    arches = [x.cell.arch for x in listed if x.cell.cell_id in own] or [x.cell.arch for x in listed]
    usable, details = list[Cell](), []
    for each in sorted(listed, key=lambda each: each.cell.cell_id not in own):
        cell, is_own = each.cell, each.cell.cell_id in own
        why = yield from _obstacle(each, memory_mb - reserved_mb * is_own)
        why = why or placement_obstacle(server.placement, cell, usable)
        if cell.arch != (arch := max(arches, key=arches.count)):
            why = f"has the architecture {cell.arch}, and the others have {arch}"
        if same := next((other for other in usable if share_machine(cell, other)), None):
            why = f"is on the same machine as {same.cell_id}"
        if why and is_own:
            raise DeployError(Reason.NOT_PLACED, f"{name} has data on {cell.cell_id}, which {why}")
        details += [f"cell {cell.cell_id} {why}"] if why else []
        usable += [] if why else [cell]
    if len(usable) < MEMBERS:
        raise DeployError(
            Reason.NOT_PLACED,
            f"{name} needs {MEMBERS} machines, but only {len(usable)} can run it. Two of three "
            "must agree on the primary, and store each commit. Run: diegod machine add",
            details,
        )
    network, domain = (yield from call(ClusterApi.GET_NETWORK, GetNetworkRequest())), work.domain
    for cell in usable:
        if why := tunnel_warning(name, cell.cell_id, network, {x.cell_id for x in usable}):
            raise DeployError(Reason.NOT_PLACED, why)
    if (quota_mb := (yield from free_quota_mb(domain))) is not None:
        counted = 1 if len(own) == 1 else MEMBERS  # a lost member still counts
        require_quota(domain, "the database", MEMBERS * memory_mb, quota_mb + counted * reserved_mb)
    return usable


def _obstacle(status: CellStatus, memory_mb: int) -> Steps[str]:
    if not accepts_workloads(status.cell):
        return "is missing, cordoned or unhealthy. See diegod cell ls"
    if why := missing_features_reason(status.cell.features, [DATABASE_MEMBERS]):
        return why
    _, free = yield from capacity_for([status], TaskDefinition(memory_mb=max(1, memory_mb)))
    lacking_mb = memory_mb - free.memory_mb
    return f"lacks {lacking_mb} MB of memory for it" if lacking_mb > 0 else ""


def placement_obstacle(placement: Placement, cell: Cell, chosen: Sequence[Cell]) -> str:
    """Return why the user's placement rules allow no member on this cell, or ""."""
    for text in placement.constraints:
        if not parse_constraint(text).holds(attributes_of(cell)):
            return f'does not meet its constraint "{one_line(text)}"'
    if 0 < placement.max_per_zone <= sum(each.zone == cell.zone for each in chosen):
        return f"would exceed its max_per_zone of {placement.max_per_zone}"
    return ""


def reject_single_machine_volumes(
    database: ManagedDatabase, volume_of: Callable[[str], Volume | None]
) -> None:
    """Raise DeployError if the user has mounted a volume that only one machine could reach."""
    for mount in database.require_server().definition.volume_mounts:
        volume = volume_of(mount.volume) if mount.volume != database.volume_name else None
        if volume and not volume.shared and (volume.cell_id or not mount.per_instance):
            fix = database.command("lrp update", "--mount-rm", quote(mount.path))
            raise DeployError(
                Reason.RESOURCE_CONFLICT,
                f"{database.name} also mounts the volume {mount.volume}, which is on only one "
                f"machine. First run: {fix}",
            )


def require_bbs_majority(cells: Sequence[Cell]) -> Steps[None]:
    bbs = yield from call(ClusterApi.GET_BBS_STATUS, GetBbsStatusRequest())
    if needed := cells_needed_for_quorum(bbs.members, cells):
        raise DeployError(
            Reason.NOT_PLACED,
            f"apps could not reach a new primary after the loss of {' or '.join(sorted(needed))}, "
            "because the BBS would have no majority. Run three BBS members on separate machines: "
            "diegod machine add --role bbs",
        )

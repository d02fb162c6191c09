"""Reads or follows the logs of a Compose project's containers."""

from diegod.deploy.compose.deployed import DeployedProject, service_of
from diegod.deploy.logs.follower import LogFollower
from diegod.deploy.logs.scopes import ServiceScope
from diegod.deploy.texts import instances_in_order
from diegod.v1.record_pb2 import ActualLrp, Task


async def read_project_logs(
    reader: LogFollower, deployed: DeployedProject, *, follow: bool, index: int | None = None
) -> None:
    """`index` selects one instance of each service."""
    jobs = [(f"{service_of(task)}-1", task) for task in deployed.jobs]
    lrps = [each.desired_lrp for each in deployed.lrps]
    scopes = [ServiceScope(lrp.process_guid, index, service=service_of(lrp)) for lrp in lrps]
    if follow:
        await reader.follow(scopes, jobs)
        return
    containers: list[tuple[str, ActualLrp | Task]] = [each for each in jobs if each[1].cell_id]
    for scope, reply in zip(scopes, deployed.lrps, strict=True):
        started = [row for row in reply.instances if row.cell_id or row.last_cell_id]
        containers += [(n, row) for row in instances_in_order(started) if (n := scope.name_of(row))]
    await reader.read(containers)


def prefix_width(deployed: DeployedProject) -> int:
    return max((len(f"{name}-1") for name in deployed.services), default=0)

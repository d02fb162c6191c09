"""Removes a project's services and jobs."""

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.control import cancel_tasks
from diegod.deploy.compose.deployed import DeployedProject, deployed_project, service_of
from diegod.deploy.compose.jobs import forget_jobs
from diegod.deploy.compose.name_prefix import prefix_of
from diegod.deploy.lookup.workloads import or_none
from diegod.deploy.waiting.lrps import wait_until_gone
from diegod.models.network.route_option_text import options_summary
from diegod.models.network.workload_names import name_of
from diegod.specs.compose.valid_names import valid_name

if TYPE_CHECKING:
    from diegod.client import Client

DOWN_CAUSE = "diegod compose down"


async def remove_services(
    caller: Caller, client: "Client", deployed: DeployedProject, services: Sequence[str]
) -> None:
    """Remove the records of `deployed`. `services` has the names that the user gave, if any."""
    project = await deployed_project(client, deployed.name) if services else deployed
    prefixes = {prefix_of(each.desired_lrp) for each in project.lrps}
    prefixes |= {prefix_of(each) for each in project.jobs}
    await cancel_tasks(caller, client, deployed.tasks, DOWN_CAUSE)
    for group in reversed([*deployed.graph.groups()]):
        for lrp in group:
            await client.lrps.remove(lrp.process_guid, cause=DOWN_CAUSE)
            for route in lrp.routes.http:
                options = ", ".join(options_summary(route))
                also = f", with its options: {options}" if options else ""
                caller.note(f"{name_of(lrp)}: the route for {route.hostname} is removed{also}")
        await asyncio.gather(*(wait_until_gone(caller, client, lrp, removed=True) for lrp in group))
    names = {prefix + valid_name(each) for prefix in {"", *prefixes} for each in services}
    await forget_jobs(client, deployed.name, names, DOWN_CAUSE)
    for task in deployed.tasks:
        await or_none(client.tasks.delete(task.task_guid, DOWN_CAUSE))
        caller.step(f"task {name_of(task)} of service {service_of(task)} is removed")
    for name in dict.fromkeys(map(service_of, deployed.jobs)):
        caller.status(name, "is removed", is_over=True)
    for prefix in sorted(prefixes - {""}) if deployed.lrps else ():
        caller.note(f"to use the same anonymous volumes again, give `up` --prefix {prefix!r}")

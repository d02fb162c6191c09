"""Stops, starts and restarts a project's services without changing their definitions."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.compose.deployed import (
    DeployedProject,
    active_part,
    find_project,
    is_active,
    is_one_off,
    service_of,
)
from diegod.deploy.compose.ordered_start import start_in_order
from diegod.deploy.compose.service_graph import ServiceGraph
from diegod.deploy.waiting.lrps import wait_until_gone
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.network.workload_names import name_of
from diegod.specs.compose.files.model import ComposeModel
from diegod.specs.compose.project import convert_project
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp, Task

if TYPE_CHECKING:
    from diegod.client import Client

_ALREADY_FINISHED = (Reason.INVALID_STATE_TRANSITION, Reason.RESOURCE_NOT_FOUND)


async def stop_services(
    caller: Caller, client: "Client", deployed: DeployedProject, cause: str
) -> None:
    await cancel_tasks(caller, client, [e for e in deployed.tasks if not is_one_off(e)], cause)
    for group in reversed([*deployed.graph.groups()]):
        stopping = [
            (await client.lrps.control(lrp.process_guid, ControlLrpRequest.STOP, cause=cause))
            for lrp in group
            if not lrp.removing
        ]
        await asyncio.gather(
            *(wait_until_gone(caller, client, e.desired_lrp, removed=False) for e in stopping)
        )


async def cancel_tasks(caller: Caller, client: "Client", tasks: Sequence[Task], cause: str) -> None:
    for task in filter(is_active, tasks):
        try:
            await client.tasks.cancel(task.task_guid, cause)
        except DomainError as error:
            if error.reason not in _ALREADY_FINISHED:
                raise
        else:
            caller.status(service_of(task), "is cancelled", is_over=True)


async def start_services(
    caller: Caller,
    model: ComposeModel,
    services: Sequence[str] | None,
    *,
    restart: bool,
    with_dependants: bool = False,
    confirm: Callable[[Sequence[DesiredLrp]], None] = lambda lrps: None,
) -> None:
    """Start services. `confirm` receives the chosen services first, and may raise an error."""
    cause = f"diegod compose {'restart' if restart else 'start'}"
    compose = model.options.command
    async with caller.client() as client:
        _check_deployed(
            await find_project(caller, client, model, services), services or (), compose
        )
        deployed = await find_project(caller, client, model, None)
        names = [*(services or active_part(caller, deployed, model).services)]
        if services and with_dependants:
            names = _with_dependants(model, services, deployed)
        graph = _with_dependencies(deployed, names, of_stopped_only=restart)
        chosen = [each for each in graph.lrps if service_of(each) in names]
        _report_copies(caller, chosen, compose)
        confirm(chosen)
        await start_in_order(
            caller, caller.patient(client), graph, cause, restart=names if restart else ()
        )


def _report_copies(caller: Caller, lrps: Sequence[DesiredLrp], compose: str) -> None:
    """Report that edits of mounted files are not applied. In Docker, a restart applies them."""
    if names := sorted(service_of(each) for each in lrps if _has_copies(each.definition)):
        caller.note(
            f"{', '.join(names)}: local edits of mounted files and secrets are not applied. "
            f"To apply them, run {compose} up -d"
        )


def _has_copies(definition: LrpDefinition) -> bool:
    has_layers = any(each.layer or each.seed_layer for each in definition.volume_mounts)
    return bool(has_layers or definition.volume_mounted_files or definition.secrets)


def _with_dependencies(
    deployed: DeployedProject, services: Sequence[str], *, of_stopped_only: bool
) -> ServiceGraph:
    """Return the graph of these services and of the services that they need to start."""
    chosen = deployed.only(services).graph.lrps
    starting = [name_of(each) for each in chosen if each.stopped or not of_stopped_only]
    names = {*deployed.graph.needed_by(starting), *map(name_of, chosen)}
    lrps = [each for each in deployed.lrps if name_of(each.desired_lrp) in names]
    return replace(deployed, lrps=lrps).graph


def _with_dependants(
    model: ComposeModel, services: Sequence[str], deployed: DeployedProject
) -> list[str]:
    """Add the running services that depend on one of these with `restart: true`."""
    restarts_with = convert_project(model).restarts_with
    running = [service_of(e.desired_lrp) for e in deployed.lrps if not e.desired_lrp.stopped]
    names = [*services]
    for name in names:  # the list grows during the loop
        names += [e for e in running if e not in names and name in restarts_with.get(e, ())]
    return names


def _check_deployed(deployed: DeployedProject, services: Sequence[str], compose: str) -> None:
    running = {service_of(each.desired_lrp) for each in deployed.lrps}
    jobs = {service_of(each) for each in deployed.jobs}
    for name in services:
        if name in jobs and name not in running:
            why = f"service {name} is a job. To run it again: {compose} run --rm {name}"
            raise DeployError(Reason.RESOURCE_NOT_FOUND, why)
        if name not in running:
            raise DeployError(
                Reason.RESOURCE_NOT_FOUND, f"service {name} is not deployed. Run {compose} up"
            )
    if not running:
        raise DeployError(
            Reason.RESOURCE_NOT_FOUND,
            f"project {deployed.name} is not deployed. Run {compose} up",
        )

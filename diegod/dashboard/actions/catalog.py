"""Lists all actions, and declares those that control workloads and cells."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.dashboard.actions.databases import DATABASE_ACTIONS
from diegod.dashboard.actions.declaration import (
    ActionCall,
    ActionInput,
    DashboardAction,
    Effect,
    list_items,
)
from diegod.dashboard.actions.settings import SETTING_ACTIONS, VARIABLE_INPUTS
from diegod.deploy import lrp_control
from diegod.deploy.apps.changes import roll_back, scale_app
from diegod.deploy.apps.control import restart_app, start_app, stop_app
from diegod.deploy.apps.promoting import promote_app
from diegod.deploy.caller import Caller
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.compose.control import stop_services
from diegod.deploy.compose.deployed import DeployedProject, deployed_project
from diegod.deploy.compose.ordered_start import start_in_order
from diegod.deploy.documents.lrps import store
from diegod.deploy.events import BuildOutput
from diegod.deploy.git.following import follow_deployment
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.waiting.drain import DRAIN_DEADLINE_S, wait_until_empty
from diegod.deploy.waiting.lrps import wait_until_up
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import DomainError, Reason
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.models.schedules.overlap import overlap_obstacle
from diegod.status.workload_texts import instances_text, task_result
from diegod.v1.backup_pb2 import BackupProgress
from diegod.v1.cell_pb2 import ControlCellRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest
from diegod.v1.record_pb2 import DesiredLrp, Task
from diegod.v1.user_pb2 import User

if TYPE_CHECKING:
    from diegod.client import Client
    from diegod.client.lrps import Verb

_OUTPUT_LINES = 100


def _of_app(function: Callable[[Caller, "Client", str], Awaitable[None]]) -> Effect:
    return lambda call: function(call.caller, call.client, call.name)


async def _deploy_app(call: ActionCall) -> None:
    client = call.client
    reply = await client.git.deploy(call.name, domain=client.domain, cause="diegod app deploy")
    last = await follow_deployment(call.caller, client, reply)
    if why := last.result.failure_reason:
        raise DeployError(Reason.FAILED, f"commit {last.commit.id[:7]} is not deployed: {why}")


async def _scale_app(call: ActionCall) -> None:
    counts = {call.values["process"]: int(call.values["instances"])}
    await scale_app(call.caller, call.client, call.name, counts)


async def _roll_back_app(call: ActionCall) -> None:
    number, current = int(call.values["release"]), int(call.values["current"])
    await roll_back(call.caller, call.client, call.name, number, from_number=current)


async def _promote_app(call: ActionCall) -> None:
    number, target = int(call.values["release"]), call.values["app"]

    def confirm(lines: Sequence[str]) -> None:
        question = f"Promote release {number} of {call.name} to {target}?"
        call.confirm(" ".join([*(f"{each[0].upper()}{each[1:]}." for each in lines), question]))

    await promote_app(
        call.caller, call.client, call.name, target, from_number=number, confirm=confirm
    )


async def _lrp(call: ActionCall) -> DesiredLrp:
    """Return the LRP. Raise DeployError if its version differs from the one on the page."""
    lrp = (await find_lrp(call.client, call.name, "the dashboard")).desired_lrp
    if int(call.values.get("version", lrp.version)) != lrp.version:
        why = (
            f"{call.name} has changed, and is now at version {lrp.version}. Check it, and try again"
        )
        raise DeployError(Reason.RESOURCE_CONFLICT, why)
    return lrp


def _roll(verb: "Verb.ValueType") -> Effect:
    async def effect(call: ActionCall) -> None:
        await _lrp(call)
        await lrp_control.roll(call.caller, call.client, call.name, verb)

    return effect


async def _roll_back_lrp(call: ActionCall) -> None:
    await _lrp(call)
    await lrp_control.roll_back_lrp(call.caller, call.client, call.name, int(call.values["target"]))


async def _scale_lrp(call: ActionCall) -> None:
    guid, count = (await _lrp(call)).process_guid, int(call.values["instances"])
    scaled = await call.client.lrps.scale(guid, count, cause="diegod lrp scale")
    call.caller.note(f"scaling {call.name} to {instances_text(scaled.instances)}")
    await wait_until_up(call.caller, call.client, scaled)


async def _set_lrp_variable(call: ActionCall) -> None:
    lrp, variable = await _lrp(call), call.values["variable"]
    for each in (x for x in lrp.definition.secrets if x.environment_variable == variable):
        fix = f"To change its value: diegod secret set {each.name} {each.key}=-"
        raise DeployError(Reason.INVALID_REQUEST, f"{variable} comes from a secret. {fix}")
    new = deepcopy(lrp.definition)
    new.instances = latest_instances(lrp)
    new.environment_variables[variable] = call.values["value"]
    admitted(new)
    at = lrp.provenance.revision
    stored = await store(call.caller, call.client, new, at=at, cause="diegod lrp update")
    await wait_until_up(call.caller, call.client, stored, latest=True)


async def _project(call: ActionCall) -> DeployedProject:
    project = await deployed_project(call.client, call.name)
    if not project.lrps:
        raise DeployError(Reason.RESOURCE_NOT_FOUND, f"project {call.name} has no services")
    return project


async def _start_project(call: ActionCall) -> None:
    graph = (await _project(call)).graph
    await start_in_order(call.caller, call.client, graph, "diegod compose start")


async def _restart_project(call: ActionCall) -> None:
    project, cause = await _project(call), "diegod compose restart"
    await start_in_order(call.caller, call.client, project.graph, cause, restart=project.services)


async def _stop_project(call: ActionCall) -> None:
    await stop_services(call.caller, call.client, await _project(call), "diegod compose stop")


async def _dispatch(call: ActionCall) -> None:
    """Run a schedule now, and wait for its tasks.

    A schedule with steps creates a task for each, and the reply has only the last one.
    """
    client, schedule = call.client, await call.client.schedules.get(call.name)
    active = await client.tasks.list_active(domain=schedule.domain)
    if why := overlap_obstacle(schedule, [x for x in active if x.schedule_name == schedule.name]):
        fix = "Wait for the end of a run, or cancel its tasks"
        raise DeployError(Reason.RESOURCE_CONFLICT, f"{call.name} was not started: {why}. {fix}")
    items = (each.partition("=") for each in list_items(call.values.get("parameters", "")))
    parameters = {name: value for name, _, value in items}
    steps = [each.task_guid for each in schedule.steps] or [""]
    reply = await client.schedules.dispatch(call.name, parameters, cause="diegod task dispatch")
    last = reply.task
    call.caller.note(f"task {last.task_guid} was created")
    prefix, failures = last.task_guid.removesuffix(steps[-1]), []
    for step in steps:
        task = await call.client.tasks.wait(prefix + step)
        await _show_output(call, task)
        if task.failed:
            failures.append(f"task {task.task_guid}: {task_result(task)}")
        else:
            call.caller.note(f"task {task.task_guid} has succeeded")
    if failures:
        raise DeployError(Reason.FAILED, failures[0], failures[1:])


async def _show_output(call: ActionCall, task: Task) -> None:
    if not task.cell_id:
        return
    try:
        lines = (await call.client.logs(task, tail_lines=_OUTPUT_LINES + 1).text()).splitlines()
    except DomainError as error:
        call.caller.note(f"cannot read the output of task {task.task_guid}: {error.message}")
        return
    if len(lines) > _OUTPUT_LINES:
        call.caller.note(f"these are the last {_OUTPUT_LINES} lines. The task's page has the rest")
    call.caller.report(BuildOutput("\n".join(lines[-_OUTPUT_LINES:])))


async def _cancel(call: ActionCall) -> None:
    task = await call.client.tasks.cancel(call.name, "diegod task cancel")
    what = "is cancelled" if task.failure == Task.CANCELLED else "had already finished"
    call.caller.note(f"task {call.name} {what}")


async def _back_up(call: ActionCall) -> None:
    failures = []
    async for step in call.client.backups.run("diegod backup now"):
        if step.severity == BackupProgress.FAILED:
            failures.append(step.text)
        else:
            call.caller.note(step.text)
    if failures:
        raise DeployError(Reason.FAILED, failures[-1], failures[:-1])
    for line in (await call.client.status()).backups.not_covered:
        call.caller.warn(f"not covered: {line}")


async def _drain(call: ActionCall) -> None:
    verb, deadline_ms = ControlCellRequest.DRAIN, DRAIN_DEADLINE_S * 1000
    if not (await call.client.cells.get(call.name)).cell.HasField("drain"):  # retain its deadline
        await call.client.cells.control(
            call.name, verb, deadline_ms=deadline_ms, cause="diegod cell drain"
        )
    await wait_until_empty(call.caller, call.client, call.name)


async def _uncordon(call: ActionCall) -> None:
    verb = ControlCellRequest.UNCORDON
    reply = await call.client.cells.control(call.name, verb, cause="diegod cell uncordon")
    what = "was not cordoned" if reply.unchanged else "accepts new workloads again"
    call.caller.note(f"{call.name} {what}")


_FILES = "Files that are not in a volume are deleted."
_RESTART = f"All instances of {{name}} are replaced. {_FILES}"
_STOP = f"{{name}} is unavailable until you start it. {_FILES}"
_SCALE = f"Surplus instances are stopped. {_FILES}"
_INSTANCES = {"instances": ActionInput("Instances", "number")}
_IN_DOMAIN = {
    **SETTING_ACTIONS,
    **DATABASE_ACTIONS,
    "app/deploy": DashboardAction(
        "Deploy now", "app deploy {name}", _deploy_app,
        "This deploys the branch's newest commit, even if it has failed or was rolled back.",
    ),
    "app/restart": DashboardAction("Restart", "app restart {name}", _of_app(restart_app), _RESTART),
    "app/stop": DashboardAction("Stop", "app stop {name}", _of_app(stop_app), _STOP),
    "app/start": DashboardAction("Start", "app start {name}", _of_app(start_app)),
    "app/scale": DashboardAction(
        "Scale {process}", "app scale {name} {process}={instances}", _scale_app, _SCALE,
        _INSTANCES, given=("process",),
    ),
    "app/promote": DashboardAction(
        "Promote", "app promote {name} {app}", _promote_app,
        "The other app gets the image of release {release}, and runs its release command. It "
        "retains its own variables, secrets, databases and routes. You see the differences first.",
        {"app": ActionInput("To", "choice")}, given=("release",), answer="Promote it",
    ),
    "app/rollback": DashboardAction(
        "Roll back to release {release}", "app rollback {name} --to {release}", _roll_back_app,
        "Its image and variables are deployed as a new release. Migrations are not undone.",
        given=("release", "current"),
    ),
    "lrp/restart": DashboardAction(
        "Restart", "lrp restart {name}", _roll(ControlLrpRequest.RESTART), _RESTART
    ),
    "lrp/stop": DashboardAction(
        "Stop", "lrp stop {name}", lambda c: lrp_control.stop_lrp(c.caller, c.client, c.name), _STOP
    ),
    "lrp/start": DashboardAction("Start", "lrp start {name}", _roll(ControlLrpRequest.START)),
    "lrp/scale": DashboardAction(
        "Scale", "lrp scale {name} {instances}", _scale_lrp, _SCALE, _INSTANCES
    ),
    "lrp/rollback": DashboardAction(
        "Roll back to version {target}", "lrp rollback {name} --to {target}", _roll_back_lrp,
        f"Version {{target}} replaces version {{version}}. {_FILES}", given=("version", "target"),
    ),
    "lrp/discard": DashboardAction(
        "Discard the waiting version", "lrp rollback {name}", _roll_back_lrp,
        "Version {version} stays.", given=("version", "target"),
    ),
    "lrp/promote": DashboardAction(
        "Promote the canaries", "lrp promote {name}", _roll(ControlLrpRequest.PROMOTE),
        f"Version {{version}} replaces all other instances. {_FILES}", given=("version",),
    ),
    "lrp/abort": DashboardAction(
        "Abort the canaries", "lrp rollback {name} --to {target}", _roll_back_lrp,
        "Version {target} replaces the canaries.", given=("version", "target"),
    ),
    "lrp/env": DashboardAction(
        "Set a variable", "lrp update {name} -e {variable}={value}", _set_lrp_variable, _RESTART,
        VARIABLE_INPUTS,
    ),
    "task/cancel": DashboardAction(
        "Cancel the task", "task cancel {name}", _cancel, "It is stopped, and does not run again."
    ),
}  # fmt: skip

ACTIONS: Mapping[str, DashboardAction] = {
    **{key: replace(each, has_domain_flag=True) for key, each in _IN_DOMAIN.items()},
    "project/restart": DashboardAction(
        "Restart", "compose restart -p {name}", _restart_project, _RESTART
    ),
    "project/stop": DashboardAction("Stop", "compose stop -p {name}", _stop_project, _STOP),
    "project/start": DashboardAction("Start", "compose start -p {name}", _start_project),
    "schedule/run": DashboardAction("Run now", "task dispatch {name} --wait", _dispatch),
    "schedule/dispatch": DashboardAction(
        "Run now", "task dispatch {name} --parameter={parameters} --wait", _dispatch,
        "The task gets each parameter as a variable.",
        {"parameters": ActionInput("Parameters", "list", is_optional=True)},
    ),
    "schedule/backup": DashboardAction("Back up now", "task dispatch {name} --wait", _dispatch),
    "cluster/backup": DashboardAction(
        "Back up the cluster now", "backup now", _back_up, role=User.ADMIN
    ),
    "cell/drain": DashboardAction(
        "Drain", "cell drain {name}", _drain,
        "Its instances move to other cells. What remains after 10 minutes is stopped.",
        role=User.ADMIN,
    ),
    "cell/uncordon": DashboardAction(
        "Return to service", "cell uncordon {name}", _uncordon, role=User.ADMIN
    ),
}  # fmt: skip

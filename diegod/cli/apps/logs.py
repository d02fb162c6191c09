"""`diegod app logs`: prints the logs of an app's processes, its build or its release command."""

from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import NO_ANSWER, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.log_flags import LogFlags, SearchFlags
from diegod.cli.terminal.log_lines import LogStyle
from diegod.cli.terminal.output import log_writers, prefixed
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.deploy.logs.containers import FoundLogs, find_logs
from diegod.deploy.logs.follower import LogFollower
from diegod.deploy.logs.selection import LogSelection
from diegod.deploy.logs.sources import app_source, last_task
from diegod.deploy.lookup.apps import find_app, find_process, process_type
from diegod.models.git.branches import last_attempt, running_deployment
from diegod.models.hints.printable import one_line
from diegod.status.workload_texts import task_result
from diegod.v1.app_pb2 import GetAppReply
from diegod.v1.record_pb2 import App, Task

if TYPE_CHECKING:
    from diegod.client import Client


@verb(app, "logs", finds_names=True)
async def logs(
    session: Session,
    flags: LogFlags,
    search: SearchFlags,
    name: AppArgument = "",
    process: Annotated[
        str,
        typer.Option(
            "--process", metavar="TYPE", help="Print only this process type (default: all)."
        ),
    ] = "",
    build: Annotated[
        bool, typer.Option("--build", help="Print the log of the last build.")
    ] = False,
    release: Annotated[
        bool, typer.Option("--release", help="Print the log of the last release command.")
    ] = False,
    deployment: Annotated[
        bool, typer.Option("--deployment", help="Print the log of the last deployment from Git.")
    ] = False,
) -> None:
    """Print the logs of an app.

    The logs of all instances are merged by time, with those of the instances that they replaced,
    such as the previous release or a failed one. --tail applies to each instance. --follow
    continues across restarts and pushes, until the app is removed. --since, --until and --grep read
    the retained logs of all releases.

    Examples:
        # Follow the workers, from their last 20 lines
        diegod app logs shop --process worker -f --tail 20

        # Find out why the last build failed
        diegod app logs shop --build
    """
    if bool(process) + build + release + deployment > 1:
        raise CliError("specify only one of --process, --build, --release and --deployment", USAGE)
    selection = search.selection(session.clock.wall(), flags.tail or None)
    async with client_for(session, "app", app_name(name)) as client:
        found = await find_app(client, app_name(name))
        if build or release or deployment:
            writers = log_writers(session, prefixed(LogStyle(None, search.timestamps)))
            output = LogFollower(session, client, writers, selection)
            find = _last_deployment if deployment else partial(last_task, build=build)
            await _copy_task(output, await find(client, found.app), flags)
        else:
            logs = await _instance_logs(client, found, process, selection)
            style = LogStyle(_label_width(logs), search.timestamps)
            output = LogFollower(session, client, log_writers(session, prefixed(style)), selection)
            if await output.show(logs, follow=flags.follow):
                session.say(f"app {found.app.name} was removed")
                return
            if not (logs.labels or selection.is_search):
                hint = "For a failed push, use --build or --release"
                session.say(f"{process or found.app.name} has no instances. {hint}")
            if found.app.last_release > found.app.current_release:
                last, *_ = await client.apps.releases(found.app.name, domain=found.app.domain)
                if last.failure_reason:
                    session.say(one_line(f"release {last.number} failed: {last.failure_reason}"))
    if output.incomplete and not flags.follow:
        raise CliError("the logs of some containers are incomplete", NO_ANSWER)


async def _last_deployment(client: "Client", row: App) -> Task:
    branch = (await client.git.get(row.name, domain=row.domain)).connection.branch
    last = running_deployment(branch) or last_attempt(branch)
    if last is None or not last.task_guid:
        why = f"{row.name} has no log of a deployment. See diegod app deployments"
        raise CliError(why, NOT_FOUND)
    return await client.tasks.get(last.task_guid)


async def _instance_logs(
    client: "Client", found: GetAppReply, process: str, selection: LogSelection
) -> FoundLogs:
    # The last instance of a failed release may have been stopped before its first line.
    depth = 3 if found.app.last_release > found.app.current_release else 1
    source = await app_source(client, found, process)
    logs = await find_logs(client, source, selection, previous=depth)
    if process and not (logs.labels or logs.notices):
        find_process(found, process)  # rejects an unknown type
    return logs


def _label_width(logs: FoundLogs) -> int:
    """Return the width of the longest label, including instances that have not started yet."""
    lrps = [each.desired_lrp for each in logs.source.lrps]
    labels = [f"{process_type(lrp)}/{max(lrp.instances - 1, 0)}" for lrp in lrps]
    return max(map(len, [*labels, *logs.labels]), default=0)


async def _copy_task(output: LogFollower, task: Task, flags: LogFlags) -> None:
    guid = task.task_guid
    if flags.follow:
        task = await output.follow_task(guid, task)
    if not task.cell_id:
        why = task_result(task) or "it is pending"
        raise CliError(f"task {guid} has no log, because it has not run: {why}", NOT_FOUND)
    if not flags.follow and not await output.read([(guid, task)]):
        raise CliError(f"cell {task.cell_id} has no log of task {guid}", NOT_FOUND)
    if task.failed:
        output.caller.note(one_line(f"task {guid} failed: {task.failure_reason}"))

"""`diegod app schedule`: lists, adds and removes the cron jobs of an app."""

import shlex
from dataclasses import dataclass
from typing import Annotated

import typer

from diegod.cli.apps.group import AppArgument, CommandAfterDashes, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.durations import duration_ms
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name
from diegod.deploy.apps.schedules import find_schedule, remove_schedule, set_schedule
from diegod.deploy.lookup.apps import find_app
from diegod.v1.record_pb2 import AppSchedule
from diegod.views.schedules import app_schedule_view

_FORM = "diegod app schedule [APP] NAME --cron '30 2 * * *' -- COMMAND"


class _Schedule(CommandAfterDashes):
    misplaced = f"put the cron expression in quotes and the command after --, as in: {_FORM}"
    needs_command = False


@dataclass(frozen=True)
class ScheduleFlags:
    cron: Annotated[
        str,
        typer.Option(
            "--cron", metavar="EXPR", help='Cron expression, such as "30 2 * * *" or @hourly.'
        ),
    ] = ""
    zone: Annotated[
        str,
        typer.Option(
            "--tz", metavar="ZONE", help="Time zone, such as Europe/Berlin (default: UTC)."
        ),
    ] = ""
    timeout: Annotated[
        str,
        typer.Option(
            "--timeout", metavar="DURATION", help="Stop a run after this time (default: no limit)."
        ),
    ] = ""
    remove: Annotated[bool, typer.Option("--rm", help="Remove the schedule.")] = False


@verb(app, "schedule", cls=_Schedule, finds_names=True)
async def schedule(
    session: Session,
    flags: ScheduleFlags,
    name: AppArgument = "",
    job: Annotated[str, typer.Argument(metavar="[NAME]", help="Name of the schedule.")] = "",
    command: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[-- COMMAND]", help="Command and arguments. A single word is a shell command."
        ),
    ] = None,
) -> None:
    """List, add or remove the cron jobs of an app.

    Each run is a task with the image, variables, secrets and volumes that the app has at that time.
    A run is skipped while the previous one continues, and `diegod status` reports a run that hangs.
    The schedules pause while the app is stopped.

    Examples:
        # Run a command every night
        diegod app schedule shop cleanup --cron "30 2 * * *" -- python manage.py clearsessions

        # List the schedules, with their last results
        diegod app schedule shop

        # Remove one
        diegod app schedule shop cleanup --rm
    """
    adds = bool(command or flags.cron or flags.zone or flags.timeout)
    if (adds or flags.remove) and not job:
        name, job = "", name
    if flags.remove and (adds or not job):
        raise CliError("to remove a schedule, use: diegod app schedule [APP] NAME --rm", USAGE)
    if adds and not (job and flags.cron and command):
        raise CliError(f"a schedule needs a name, --cron and a command: {_FORM}", USAGE)
    name, view = app_name(name), app_schedule_view(session.clock.wall())
    async with client_for(session, "app", name) as client:
        if command:
            line = command[0] if len(command) == 1 else shlex.join(command)
            new = AppSchedule(name=job, cron=flags.cron, time_zone=flags.zone, command=line)
            new.timeout_ms = duration_ms("--timeout", flags.timeout) if flags.timeout else 0
            row = await set_schedule(session, client, name, new)
            session.say(f"schedule {job} is stored. To run it now: diegod task dispatch {row.name}")
        elif flags.remove:
            row = await remove_schedule(session, client, name, job)
            session.say(f"schedule {job} is removed")
        elif job:
            row = await find_schedule(client, name, job)
        else:
            return print_rows(session, view, (await find_app(client, name)).schedules)
    if session.output not in (Output.TABLE, Output.WIDE):
        print_row(session, view, row)
    elif not (command or flags.remove):
        print_rows(session, view, [row])
    return None

"""`diegod task schedule` and `diegod task dispatch`: create tasks from a stored definition."""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from diegod.cli.task.group import app
from diegod.cli.task.submit import WaitOption
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import FAILED, USAGE, CliError
from diegod.cli.terminal.groups import OptionsReachVerbs
from diegod.cli.terminal.render import print_fields, print_json, print_row, print_rows, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import DomainOption, command_group, verb
from diegod.deploy.checks.cluster_support import check_format
from diegod.deploy.checks.definitions import admitted
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.documents.bindings import add_bindings
from diegod.deploy.documents.files import read_schedule
from diegod.deploy.lookup.refs import by_ref
from diegod.models.limits import DISPATCH_PAYLOAD_BYTES_MAX
from diegod.specs.json_form import json_form, spec_form
from diegod.v1.record_pb2 import TaskSchedule
from diegod.views.records import task_view
from diegod.views.schedules import schedule_fields, schedule_view
from diegod.world.text_files import TextError, read_bytes

if TYPE_CHECKING:
    from diegod.client import Client

#: The default subcommand's name in the help. No schedule can have this name.
_DEFINE = "NAME…"
#: The largest value that a field can hold. Validation rejects it along with any other problems.
_MAX = 2**32 - 1

ABOUT = """Run tasks on a cron schedule.

To create or replace a schedule, run `diegod task schedule NAME --cron EXPR FILE`. For all its
options, see `diegod task schedule NAME --help`. A schedule cannot have the name of a subcommand,
such as ls.

Examples:
    # Run the task in report.yaml every night at 02:30
    diegod task schedule nightly --cron "30 2 * * *" --tz Europe/Berlin report.yaml

    # List the schedules and their next runs
    diegod task schedule ls
"""


class NameOrVerb(OptionsReachVerbs):
    """Treats an unknown subcommand as a schedule's name, as in `schedule NAME --cron …`."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if args and args[0] not in {*self.commands, "-h", "--help"}:
            args = [_DEFINE, *args]
        return super().parse_args(ctx, args)


schedule_app = command_group(ABOUT)
app.add_typer(schedule_app, name="schedule", cls=NameOrVerb)


@verb(schedule_app, _DEFINE)
async def define(
    session: Session,
    name: Annotated[str, typer.Argument(metavar="NAME", help="Name of the schedule.")],
    file: Annotated[
        str,
        typer.Argument(
            metavar="FILE", help='Spec file with one task or task_schedule, or "-" for stdin.'
        ),
    ],
    cron: Annotated[
        str,
        typer.Option(
            "--cron", metavar="EXPR", help='Cron expression, such as "30 2 * * *" or @hourly.'
        ),
    ] = "",
    zone: Annotated[
        str,
        typer.Option(
            "--tz", metavar="ZONE", help="Time zone, such as Europe/Berlin (default: UTC)."
        ),
    ] = "",
    allow_overlap: Annotated[
        bool,
        typer.Option(
            "--allow-overlap", help="Start a run even if the previous one has not finished."
        ),
    ] = False,
    max_running: Annotated[
        int,
        typer.Option(
            "--max-running",
            metavar="N",
            min=0,
            help="Allow up to N overlapping runs. 0 sets no limit for --allow-overlap.",
        ),
    ] = 0,
    retries: Annotated[
        int | None,
        typer.Option(
            "--retries", metavar="N", min=0, help="Retry a failed run up to N times (default: 0)."
        ),
    ] = None,
    retry_backoff_ms: Annotated[
        int | None,
        duration_option(
            "--retry-backoff",
            "Delay before the first retry (default: 1m). It doubles with each retry.",
            unit="ms",
        ),
    ] = None,
) -> None:
    """Create or replace a schedule.

    FILE contains a task without a task_guid, or a complete task_schedule. To run an image, one
    line is enough: `{kind: task, rootfs: docker://acme/report:1}`. If neither --cron nor the file
    has a cron expression, the schedule runs only when you call `task dispatch`.

    Examples:
        # Run every hour, and retry a failed run twice
        diegod task schedule sync --cron @hourly --retries 2 sync.yaml

        # Store a job that runs only on demand, then run it
        diegod task schedule migrate migrate.yaml
        diegod task dispatch migrate
    """
    definition = read_schedule(file, name)
    if cron:
        definition.cron = cron
    if zone:
        definition.time_zone = zone
    if allow_overlap:
        definition.allow_overlap = True
    if max_running:
        definition.allow_overlap, definition.max_running = max_running > 1, min(max_running, _MAX)
        if max_running == 1:  # the default
            definition.max_running = 0
    if retries is not None:
        definition.retries = min(retries, _MAX)
        if not retries:  # also clear the file's backoff
            definition.ClearField("retry_backoff_ms")
    if retry_backoff_ms is not None:
        definition.retry_backoff_ms = min(retry_backoff_ms, _MAX)
    definition.domain = definition.domain or session.domain(None)
    admitted(definition)
    async with session.client() as client:
        await add_bindings(session, client, [definition])
        await check_format(client, [definition])
        await require_grants(client, [definition], session.cli)
        reply = await client.schedules.desire(definition, cause="diegod task schedule")
    there = "no change" if reply.already_there else _stored(reply.schedule)
    session.say(f"schedule {reply.schedule.name}: {there}")
    _print_changed(session, reply.schedule)


def _stored(schedule: TaskSchedule) -> str:
    if not schedule.cron:
        return f"stored. To run it: diegod task dispatch {schedule.name}"
    return f"stored: {schedule.cron} ({schedule.time_zone or 'UTC'})"


@verb(schedule_app, "ls", aliases=["list"])
async def ls(session: Session, domain: DomainOption = None) -> None:
    """List schedules."""
    async with session.client() as client:
        schedules = await client.schedules.list(domain=session.domain(domain))
    print_rows(session, schedule_view(session.clock.wall()), schedules)


#: For read-only commands, which accept a prefix.
RefArgument = Annotated[
    str, typer.Argument(metavar="NAME", help="Schedule name, or a unique prefix of it.")
]
NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Full schedule name.")]


@verb(schedule_app, "show")
async def show(session: Session, name: RefArgument) -> None:
    """Show the details of a schedule.

    With -o yaml, print its spec file.
    """
    async with session.client() as client:
        schedule = await find(client, name)
    if session.output is Output.YAML:
        print_yaml(spec_form(schedule.definition))
    elif session.output is Output.JSON:
        print_json(json_form(schedule, secrets=True))
    elif session.output is Output.NAME:
        print_row(session, schedule_view(0), schedule)
    else:
        print_fields(schedule_fields(schedule))


@verb(schedule_app, "pause")
async def pause(session: Session, name: NameArgument) -> None:
    """Pause a schedule, so that it creates no more tasks."""
    async with session.client() as client:
        found = (await find(client, name, "diegod task schedule pause")).name
        schedule = await client.schedules.pause(found, "diegod task schedule pause")
    _say(session, schedule, "is paused")


@verb(schedule_app, "resume")
async def resume(session: Session, name: NameArgument) -> None:
    """Resume a paused schedule.

    Runs that were due during the pause are skipped.
    """
    async with session.client() as client:
        found = (await find(client, name, "diegod task schedule resume")).name
        schedule = await client.schedules.resume(found, "diegod task schedule resume")
    _say(session, schedule, "is resumed")


@verb(schedule_app, "rm")
async def rm(session: Session, name: NameArgument) -> None:
    """Remove a schedule.

    The tasks that it has already created are not affected.
    """
    async with session.client() as client:
        found = (await find(client, name, "diegod task schedule rm")).name
        schedule = await client.schedules.remove(found, "diegod task schedule rm")
    _say(session, schedule, "is removed; its existing tasks are not affected")


def _say(session: Session, schedule: TaskSchedule, what: str) -> None:
    session.say(f"schedule {schedule.name} {what}")
    _print_changed(session, schedule)


def _print_changed(session: Session, schedule: TaskSchedule) -> None:
    """Print the record for machine-readable formats. Table output has only messages."""
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, schedule_view(0), [schedule])


@verb(app, "dispatch")
async def dispatch(
    session: Session,
    name: NameArgument,
    parameter: Annotated[
        list[str] | None,
        typer.Option(
            "-p",
            "--parameter",
            metavar="NAME=VALUE",
            help="Set a parameter that the schedule declares (repeatable).",
        ),
    ] = None,
    payload: Annotated[
        Path | None,
        typer.Option(
            "--payload",
            metavar="FILE",
            help="Pass this text file, up to 64 KiB, to the task in the environment variable "
            "DIEGOD_DISPATCH_PAYLOAD.",
        ),
    ] = None,
    request: Annotated[
        str,
        typer.Option(
            "--id",
            metavar="ID",
            help="Idempotency key. Dispatching again with the same ID creates no second task.",
        ),
    ] = "",
    wait: WaitOption = False,
) -> int:
    """Run a schedule's task now, and print the task's name.

    A schedule with steps creates one task for each step.

    Examples:
        # Run the schedule with a parameter, and wait for the result
        diegod task dispatch report -p MONTH=2026-11 --wait
    """
    given = _parameters(parameter or [])
    content = _payload(payload)
    async with session.client() as client:
        found = (await find(client, name, "diegod task dispatch")).name
        reply = await client.schedules.dispatch(
            found, given, payload=content, cause="diegod task dispatch", request_id=request
        )
        task = reply.task
        if wait:
            task = await client.tasks.wait(task.task_guid)
    if session.output is Output.TABLE and not wait:
        print(task.task_guid)
    else:
        print_rows(session, task_view(session.clock.wall()), [task])
    return FAILED if wait and task.failed else 0


def _parameters(given: list[str]) -> dict[str, str]:
    parameters: dict[str, str] = {}
    for each in given:
        name, equals, value = each.partition("=")
        if not equals or not name:
            raise CliError(f'-p: "{each}" is not NAME=VALUE', USAGE)
        if name in parameters:
            raise CliError(f"-p: {name} is given twice", USAGE)
        parameters[name] = value
    return parameters


def _payload(file: Path | None) -> bytes:
    """Read the payload. It becomes an environment variable, so it must be text of limited size."""
    if file is None:
        return b""
    try:
        content = read_bytes(file, DISPATCH_PAYLOAD_BYTES_MAX)
        content.decode()
    except TextError as error:
        raise CliError(f"--payload: {file} {error.message}", USAGE) from None
    except UnicodeDecodeError:
        raise CliError(f"--payload: {file} is not valid UTF-8", USAGE) from None
    return content


async def find(client: "Client", ref: str, command: str = "") -> TaskSchedule:
    """Resolve a reference to a schedule. `command` is the command that will change it."""

    async def names() -> list[str]:
        return [schedule.name for schedule in await client.schedules.list()]

    return await by_ref(ref, client.schedules.get, names, "schedule", command)

"""`diegod task run`: builds a task from flags and runs it.

Does not belong here: attaching the terminal to it (`definition/attached.py`).
"""

import shutil
import sys
from typing import Annotated

import typer

from diegod.cli.definition.flags import DEFAULT_ROOTFS
from diegod.cli.definition.workload_flags import WorkloadFlags
from diegod.cli.task.group import app
from diegod.cli.task.submit import submit_task
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import (
    COULD_NOT_RUN,
    NO_SUCH_PROGRAM,
    NOT_EXECUTABLE,
    USAGE,
    CliError,
)
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import WorkDomainOption, verb
from diegod.deploy.checks.definitions import admitted
from diegod.models.arrays.indexes import IndexesError, parse_indexes
from diegod.models.hints.printable import one_line
from diegod.models.limits import ARRAY_SIZE_MAX
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.world import RandomIds


def _say_what_d_is(domain: str) -> None:
    if shutil.which(domain):
        print(
            f'diegod: -d sets the domain, so "{one_line(domain)}" was read as a domain name. '
            "To run in the background, use --detach",
            file=sys.stderr,
        )


def _set_array(definition: TaskDefinition, indexes: str | None, max_running: int) -> None:
    if indexes is None:
        if max_running:
            raise CliError("--max-running requires --array", USAGE)
        return
    if definition.standard_input:
        raise CliError("-i cannot be used with --array", USAGE)
    try:
        parse_indexes(indexes)
    except IndexesError as error:
        raise CliError(f"--array: {one_line(str(error))}", USAGE) from None
    definition.array.indexes, definition.array.max_running = indexes, max_running


@verb(app, "run", runs_a_program=True, common="--image --name -e -m -v -i -t --rm --detach -d")
async def run(
    session: Session,
    workload: WorkloadFlags,
    guid: Annotated[
        str,
        typer.Option(
            "--name", metavar="NAME", help="Name of the task (default: a generated name)."
        ),
    ] = "",
    interactive: Annotated[
        bool, typer.Option("-i", "--interactive", help="Forward standard input to the task.")
    ] = False,
    tty: Annotated[
        bool, typer.Option("-t", "--tty", help="Allocate a terminal. Use -it for a shell.")
    ] = False,
    timeout_s: Annotated[
        float,
        duration_option("--timeout", "Stop the task after this time (default: no limit)."),
    ] = 0,
    cell: Annotated[
        str, typer.Option("--on", metavar="CELL", help="Run on this cell (default: any cell).")
    ] = "",
    result_file: Annotated[
        str,
        typer.Option(
            "--result-file",
            metavar="PATH",
            help="Store the first 10 KiB of this file in the container as the task's result.",
        ),
    ] = "",
    callback: Annotated[
        str,
        typer.Option(
            "--callback",
            metavar="URL",
            help="Send a POST request to this URL when the task finishes.",
        ),
    ] = "",
    array: Annotated[
        str | None,
        typer.Option(
            "--array",
            metavar="INDEXES",
            help="Run once for each index, such as 1-100, 1,5,9 or 0-90:10, with the index in "
            f"DIEGOD_ARRAY_INDEX. At most {ARRAY_SIZE_MAX:,} indexes.",
        ),
    ] = None,
    max_running: Annotated[
        int,
        typer.Option(
            "--max-running",
            metavar="N",
            min=0,
            max=ARRAY_SIZE_MAX,
            help="With --array, run at most this many elements at a time; 0 means no limit.",
        ),
    ] = 0,
    domain: WorkDomainOption = None,
    detach: Annotated[
        bool, typer.Option("--detach", help="Run in the background and print the task's name.")
    ] = False,
    remove: Annotated[
        bool, typer.Option("--rm", help="Delete the task's record when it finishes.")
    ] = False,
) -> int:
    """Run a command once in a new container.

    Prints the command's output and exits with its status. diegod's own failures use these exit
    statuses: 124 (timed out), 125 (could not run, or the outcome is unknown), 126 (the command is
    not executable) and 127 (the command was not found). Options must come before COMMAND.

    With --array, prints a summary instead, and exits with 1 unless every element succeeded.

    Examples:
        # Run a command and print its output
        diegod task run --image alpine:3 echo hello

        # Open a shell in a temporary container
        diegod task run -it --rm --image alpine:3 sh

        # Run a named job in the background, with a volume and a secret
        diegod task run --detach --name load -v data:/data --secret db/url=DB_URL --image etl:2

        # Run 100 elements, 10 at a time
        diegod task run --array 1-100 --max-running 10 sh -c 'echo $DIEGOD_ARRAY_INDEX'
    """
    session.invocation.passes_status = not detach
    guid = guid or f"task-{RandomIds().new_id()[:12]}"
    definition = TaskDefinition(task_guid=guid, rootfs=DEFAULT_ROOTFS)
    try:
        workload.apply(definition, session)
    except CliError:
        if domain and not workload.program.command:
            _say_what_d_is(domain)
        raise
    definition.domain = session.domain(domain)
    if timeout_s:
        definition.execution_timeout_ms = round(timeout_s * 1000)
    if cell:
        definition.placement.cell_id = cell
    definition.result_file, definition.completion_callback_url = result_file, callback
    if interactive and detach:
        raise CliError("-i cannot be used with --detach", USAGE)
    if interactive and tty and not sys.stdin.isatty():
        raise CliError("standard input is not a terminal. Remove -t", USAGE)
    definition.standard_input, definition.terminal = interactive, tty
    _set_array(definition, array, max_running)
    admitted(definition)
    if detach:
        return await submit_task(session, definition, cause="diegod task run")
    if array is not None:
        from diegod.cli.task.array_run import run_array

        return await run_array(session, definition, remove=remove)
    from diegod.cli.definition.attached import run_attached

    status = await run_attached(session, definition, remove=remove)
    if domain and status in (COULD_NOT_RUN, NOT_EXECUTABLE, NO_SUCH_PROGRAM):
        _say_what_d_is(domain)
    if status == NO_SUCH_PROGRAM and (hint := workload.program.image_hint()):
        session.say(hint)
    return status

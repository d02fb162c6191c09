"""Submits a task without attaching to it, and `diegod task rerun`, which does that again."""

import re
from typing import Annotated

import typer

from diegod.cli.task.group import GuidArgument, app
from diegod.cli.terminal.errors import FAILED
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.checks.cluster_support import check_format
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.checks.version_order import warn_of_version_order
from diegod.deploy.lookup.workloads import find_task
from diegod.models.limits import ARRAY_NAME_BYTES_MAX, NAME_BYTES_MAX
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.views.records import task_view
from diegod.world import RandomIds

WaitOption = Annotated[bool, typer.Option("--wait", help="Wait for the tasks to finish.")]
_RERUN = re.compile(r"-rerun-[0-9a-f]{6}$")


@verb(app, "rerun", finds_names=True)
async def rerun(
    session: Session,
    ref: GuidArgument,
    wait: WaitOption = False,
    failed: Annotated[
        bool,
        typer.Option(
            "--failed",
            help="Run only the elements of an array that did not succeed, or a task only if it "
            "failed.",
        ),
    ] = False,
) -> int:
    """Run a task's definition again as a new task.

    Each task is started at most once, so the new task gets a new name. --failed includes elements
    that were cancelled, and those with an unknown outcome, which may have run already.

    Examples:
        # Run the failed elements of an array again, and wait for them
        diegod task rerun render --failed --wait
    """
    from diegod.client.tasks import rerun_definition

    async with session.client() as client:
        before = await find_task(client, ref, "diegod task rerun")
    is_array = before.HasField("array") or before.HasField("element")
    bytes_max = ARRAY_NAME_BYTES_MAX if is_array else NAME_BYTES_MAX
    guid = rerun_guid(name_of(before), RandomIds().new_id()[:6], bytes_max)
    definition = rerun_definition(before, guid, failed_only=failed)
    if definition is None:
        session.say(f"nothing to run again: {name_of(before)} has no failures")
        return 0
    if failed and before.array.unknown:
        session.say(
            f"{before.array.unknown} of the elements may have run already: their outcome is unknown"
        )
    session.say(f"creating a new task with the definition of {before.task_guid}")
    return await submit_task(session, definition, wait=wait, cause="diegod task rerun")


def rerun_guid(guid: str, letters: str, bytes_max: int = NAME_BYTES_MAX) -> str:
    """Return a name such as `NAME-rerun-3fa912`, replacing any earlier rerun suffix."""
    ending = f"-rerun-{letters}"
    return _RERUN.sub("", guid)[: bytes_max - len(ending)] + ending


async def submit_task(
    session: Session, definition: TaskDefinition, *, cause: str, wait: bool = False
) -> int:
    """Submit the task, print it, and return the exit status."""
    async with session.client() as client:
        await check_format(client, [definition])
        await require_grants(client, [definition], session.cli)
        await warn_of_version_order(session, client, [definition])
        reply = await client.tasks.desire(definition, cause=cause, by_name=True)
        task, there = reply.task, "already exists" if reply.already_there else "is stored"
        session.say(f"task {name_of(definition)} {there} ({Task.State.Name(task.state)})")
        if wait:
            [task] = [each async for each in client.tasks.as_completed([task.task_guid])]
    if session.output is Output.TABLE and not wait:
        print(task.task_guid)
    else:
        print_rows(session, task_view(session.clock.wall()), [task])
    return FAILED if wait and task.failed else 0

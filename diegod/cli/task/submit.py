"""`diegod task submit` and `diegod task rerun`: create tasks from existing definitions."""

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.definition.files import SpecFilesArgument
from diegod.cli.task.group import GuidArgument, app
from diegod.cli.terminal.errors import FAILED, NO_ANSWER, CliError, status_of
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.checks.cluster_support import check_format
from diegod.deploy.checks.grants import require_grants
from diegod.deploy.checks.version_order import warn_of_version_order
from diegod.deploy.documents.files import read_tasks
from diegod.deploy.lookup.workloads import find_task
from diegod.models.limits import ARRAY_NAME_BYTES_MAX, NAME_BYTES_MAX
from diegod.models.network.workload_names import name_of
from diegod.v1.definition_pb2 import TaskDefinition
from diegod.v1.record_pb2 import Task
from diegod.v1.task_pb2 import DesireTaskReply
from diegod.views.records import task_view
from diegod.world import RandomIds

if TYPE_CHECKING:
    from diegod.client import Client

WaitOption = Annotated[bool, typer.Option("--wait", help="Wait for the tasks to finish.")]
_RERUN = re.compile(r"-rerun-[0-9a-f]{6}$")


@verb(app, "submit", hidden=True)
async def submit(
    session: Session,
    file: SpecFilesArgument,
    wait: WaitOption = False,
) -> int:
    """Submit tasks from spec files.

    Prints one result for each task, in order. Submitting the same task again is not an error, but
    a different definition under an existing name is rejected. With --wait, the exit status is 1
    if any task failed.

    Examples:
        # Submit the tasks in a file and wait for them
        diegod task submit jobs.yaml --wait
    """
    return await desired(session, read_tasks(file), wait=wait)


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
    return await desired(session, [definition], wait=wait, cause="diegod task rerun")


def rerun_guid(guid: str, letters: str, bytes_max: int = NAME_BYTES_MAX) -> str:
    """Return a name such as `NAME-rerun-3fa912`, replacing any earlier rerun suffix."""
    ending = f"-rerun-{letters}"
    return _RERUN.sub("", guid)[: bytes_max - len(ending)] + ending


async def desired(
    session: Session,
    definitions: list[TaskDefinition],
    *,
    wait: bool,
    cause: str = "diegod task submit",
) -> int:
    """Submit all tasks, even if some are rejected, and return the exit status."""
    async with session.client() as client:
        answers = await answers_of(session, client, definitions, cause)
        stored = [each.task for each in answers if not each.error_reason]
        if wait:
            guids = [task.task_guid for task in stored]
            by_guid = {task.task_guid: task async for task in client.tasks.as_completed(guids)}
            stored = [by_guid[guid] for guid in guids]
    _print(session, stored, wait=wait)
    refusals = [each for each in answers if each.error_reason]
    if refusals:
        status = status_of(refusals[0].error_reason)
        count = len(definitions)
        tasks = "task was" if count == 1 else "tasks were"
        raise CliError(f"{len(refusals)} of {count} {tasks} rejected", status)
    return FAILED if wait and any(task.failed for task in stored) else 0


async def answers_of(
    session: Session, client: "Client", definitions: list[TaskDefinition], cause: str
) -> list[DesireTaskReply]:
    """Submit the tasks and return their replies in order, printing each as it arrives."""
    answers: list[DesireTaskReply] = []
    await check_format(client, definitions)
    await require_grants(client, definitions, session.cli)
    await warn_of_version_order(session, client, definitions)
    for batch in _batches(definitions):
        async for reply in client.tasks.desire_many(batch, cause=cause, by_name=True):
            session.say(_line(name_of(definitions[len(answers)]), reply))
            answers.append(reply)
    if len(answers) != len(definitions):
        count = f"{len(answers)} of {len(definitions)}"
        raise CliError(f"the cluster responded for only {count} tasks", NO_ANSWER)
    return answers


def _batches(definitions: list[TaskDefinition]) -> Iterator[list[TaskDefinition]]:
    """Split where a name repeats in another domain: its guid depends on the earlier task's."""
    domains: dict[str, str] = {}
    start = 0
    for position, each in enumerate(definitions):
        if domains.setdefault(each.task_guid, each.domain) != each.domain:
            yield definitions[start:position]
            start, domains = position, {each.task_guid: each.domain}
    yield definitions[start:]


def _line(guid: str, reply: DesireTaskReply) -> str:
    if reply.error_reason:
        return f"diegod: task {guid}: {reply.error_message}"
    there = "already exists" if reply.already_there else "is stored"
    return f"task {guid} {there} ({Task.State.Name(reply.task.state)})"


def _print(session: Session, tasks: list[Task], *, wait: bool) -> None:
    """Print the tasks. For table output without --wait, print only their guids."""
    if session.output is Output.TABLE and not wait:
        for task in tasks:
            print(task.task_guid)
    else:
        print_rows(session, task_view(session.clock.wall()), tasks)

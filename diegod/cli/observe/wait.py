"""`diegod wait REF… --for CONDITION`: waits until a condition is met or can no longer be met."""

import asyncio
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.observe.conditions import (
    CONDITIONS,
    INSTANCE,
    Condition,
    ConditionResult,
    WatchedRows,
)
from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import FAILED, TIMED_OUT, USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.lookup.subject import CELL, LRP, TASK, Subject, find
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.v1.event_pb2 import WatchRequest

if TYPE_CHECKING:
    from diegod.client import Client

app = single()

_KNOWN = "; ".join(f"{kind}: {', '.join(names)}" for kind, names in CONDITIONS.items())
_DAY_S = 86_400.0


@verb(app, "wait", finds_names=True)
async def wait(
    session: Session,
    refs: Annotated[
        list[str],
        typer.Argument(
            metavar="REF",
            help="Name of an LRP (web), an instance (web/0) or a task, or task:GUID or cell:ID.",
        ),
    ],
    condition: Annotated[
        str, typer.Option("--for", metavar="CONDITION", help=f"Condition to wait for ({_KNOWN}).")
    ] = "",
    timeout_s: Annotated[
        float,
        duration_option(
            "--timeout", "Exit with status 124 after this time (default: 1d).", least_ms=100
        ),
    ] = _DAY_S,
) -> None:
    """Wait until tasks, LRPs, instances or cells reach a state.

    Without --for, the command waits until a task is completed, an LRP is healthy, an instance is
    running, or a cell is present. An LRP that does not exist is gone.

    Exits with status 1 if the condition can no longer be met, and 124 on a timeout.

    Examples:
        diegod wait web --for rolled-out --timeout 5m
    """
    last: dict[str, str] = {}
    async with session.client() as client:
        subjects = []
        for ref in refs:
            try:
                subjects.append(await find(client, ref))
            except DeployError as error:
                if condition != "gone" or error.reason is not Reason.RESOURCE_NOT_FOUND:
                    raise
                session.say(f"{one_line(ref)} does not exist")
        waits = [(each, _condition(each, condition)) for each in subjects]
        try:
            async with asyncio.timeout(timeout_s):
                results = await asyncio.gather(
                    *(_until(client, each, asked, last) for each, asked in waits)
                )
        except TimeoutError:
            open_ones = "; ".join(last.values()) or "no response"
            raise CliError(f"timed out after {timeout_s:g} s: {open_ones}", TIMED_OUT) from None
    for answer in results:
        session.say(answer.text)
    failed = [answer.text for answer in results if not answer.met]
    if failed:
        raise CliError("the condition can no longer be met", FAILED)


def _condition(subject: Subject, name: str) -> Condition:
    kind = INSTANCE if subject.index is not None else subject.kind
    known = CONDITIONS[kind]
    if name and name not in known:
        raise CliError(
            f'--for: "{one_line(name)}" is not a valid condition for {subject.ref}. Use one of: '
            f"{', '.join(known)}",
            USAGE,
        )
    return known[name] if name else next(iter(known.values()))


async def _until(
    client: "Client", subject: Subject, condition: Condition, last: dict[str, str]
) -> ConditionResult:
    """Watch until the result is final. `last` receives the latest status, for reporting."""
    request, seen = _watch(subject)
    complete = False
    async for reply in client.watch(request):
        for change in [*reply.rows, *reply.changes]:
            seen.observe(change)
        complete = complete or reply.rows_end
        if not complete:
            continue
        answer = condition(seen)
        if answer.met or answer.hopeless:
            last.pop(subject.ref, None)
            return answer
        last[subject.ref] = answer.text
    raise AssertionError("the watch ended unexpectedly")


def _watch(subject: Subject) -> tuple[WatchRequest, WatchedRows]:
    if subject.task is not None:
        guid = subject.task.task_guid
        return WatchRequest(guid=guid, kinds=[TASK]), WatchedRows(guid)
    if subject.kind == LRP:
        assert subject.lrp is not None
        guid = subject.lrp.desired_lrp.process_guid
        kinds = ["desired_lrp", "actual_lrp"]
        return WatchRequest(guid=guid, kinds=kinds), WatchedRows(guid, index=subject.index)
    assert subject.cell is not None
    cell_id = subject.cell.cell.cell_id
    kinds = [CELL, TASK, "actual_lrp"]
    return WatchRequest(cell_id=cell_id, kinds=kinds), WatchedRows(cell_id)

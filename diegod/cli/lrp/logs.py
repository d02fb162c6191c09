"""`diegod lrp logs`: prints the logs of an LRP's instances."""

import asyncio
from collections.abc import Awaitable
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.lrp.group import app
from diegod.cli.terminal.errors import NO_ANSWER, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.log_flags import LogFlags
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.lookup.refs import split_instance
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.texts import instance_ref, instances_in_order
from diegod.models.errors import DomainError, Reason
from diegod.v1.lrp_pb2 import GetLrpReply

if TYPE_CHECKING:
    from diegod.client import Client

PreviousOption = Annotated[
    bool,
    typer.Option(
        "--previous",
        help="Print the logs of the previous instances, such as crashed ones or those of a failed "
        "update.",
    ),
]


@verb(app, "logs", finds_names=True)
async def logs(
    session: Session,
    ref: Annotated[
        str,
        typer.Argument(metavar="NAME[/INDEX]", help="LRP name, or one instance, such as web/0."),
    ],
    flags: LogFlags,
    previous: PreviousOption = False,
) -> None:
    """Print the logs of an LRP or of one instance.

    With several instances, each line starts with the instance's name. --follow continues across
    restarts and updates until the LRP is removed.

    Examples:
        # Follow the logs of all instances
        diegod lrp logs web -f

        # Print the last 50 lines of one instance
        diegod lrp logs web/0 --tail 50

        # Find out why an instance crashed
        diegod lrp logs web/0 --previous
    """
    check_flags(flags, previous=previous)
    name, index = split_instance(ref)
    async with session.client() as client:
        await print_logs(
            session, client, await find_lrp(client, name), index, flags, previous=previous
        )


def check_flags(flags: LogFlags, *, previous: bool) -> None:
    if flags.follow and previous:
        raise CliError(
            "--previous cannot be used with --follow: those instances have exited", USAGE
        )


async def print_logs(
    session: Session,
    client: "Client",
    lrp: GetLrpReply,
    index: int | None,
    flags: LogFlags,
    *,
    previous: bool,
) -> None:
    """Print the logs of the instance with this index, or of all instances if it is None."""
    from diegod.cli.lrp.output import LrpOutput, previous_instances
    from diegod.cli.terminal.output import copy_labelled, copy_output

    if flags.follow:
        await LrpOutput(session, client, index, flags.tail).follow(lrp.desired_lrp)
        return
    guid = lrp.desired_lrp.process_guid
    rows = instances_in_order([row for row in lrp.instances if index in (None, row.index)])
    if previous:
        rows = await previous_instances(client, guid, rows, index)
    if not rows:
        what = "previous instance" if previous else "instance"
        ref = guid if index is None else f"{guid}/{index}"
        raise CliError(f"no {what} found for {ref}. See diegod lrp ps {guid}", NOT_FOUND)
    sources = [(instance_ref(row), client.logs(row, tail_lines=flags.tail)) for row in rows]
    if len(sources) == 1:
        await copy_output(sources[0][1])
        return
    width = max(len(ref) for ref, _ in sources)
    complete = await asyncio.gather(
        *(_try_copy(session, ref, copy_labelled(out, ref.ljust(width))) for ref, out in sources)
    )
    if failed := complete.count(False):
        raise CliError(f"the logs of {failed} of {len(rows)} instances are incomplete", NO_ANSWER)


async def _try_copy(session: Session, ref: str, copy: Awaitable[None]) -> bool:
    """Return whether the logs are complete. A failure does not interrupt the other instances."""
    try:
        await copy
    except DomainError as error:
        if error.reason is Reason.RESOURCE_NOT_FOUND:
            return True  # it has not started, or its logs have been deleted
        session.say(f"{ref}: {error.message}")
        return False
    return True

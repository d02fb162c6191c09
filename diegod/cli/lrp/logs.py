"""`diegod lrp logs`: prints the logs of an LRP's instances."""

from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.lrp.group import app
from diegod.cli.terminal.errors import NO_ANSWER, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.log_flags import LogFlags
from diegod.cli.terminal.output import RawLog, copy_output, labelled
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.logs.follower import LogFollower
from diegod.deploy.logs.previous import previous_instances
from diegod.deploy.logs.scopes import LrpScope
from diegod.deploy.lookup.refs import split_instance
from diegod.deploy.lookup.workloads import find_lrp
from diegod.deploy.texts import instance_ref, instances_in_order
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


@verb(app, "logs", finds_names=True, hidden=True)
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
    guid, tail = lrp.desired_lrp.process_guid, flags.tail or None
    if flags.follow:
        is_single = index is not None or lrp.desired_lrp.instances == 1
        reader = LogFollower(
            session, client, (lambda _: RawLog()) if is_single else labelled(), tail
        )
        await reader.follow([LrpScope(guid, index)])
        return
    rows = instances_in_order([row for row in lrp.instances if index in (None, row.index)])
    if previous:
        rows = await previous_instances(client, guid, rows, index)
    if not rows:
        what = "previous instance" if previous else "instance"
        ref = guid if index is None else f"{guid}/{index}"
        raise CliError(f"no {what} found for {ref}. See diegod lrp ps {guid}", NOT_FOUND)
    if len(rows) == 1:
        await copy_output(client.logs(rows[0], tail_lines=flags.tail))
        return
    reader = LogFollower(
        session, client, labelled(max(len(instance_ref(row)) for row in rows)), tail
    )
    await reader.read([(instance_ref(row), row) for row in rows])
    if failed := reader.incomplete:
        raise CliError(f"the logs of {failed} of {len(rows)} instances are incomplete", NO_ANSWER)

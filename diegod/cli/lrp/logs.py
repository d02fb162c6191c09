"""Prints the logs of an LRP's instances, for `diegod logs`."""

from contextlib import closing
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.terminal.errors import NO_ANSWER, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.log_flags import LogFlags, SearchFlags
from diegod.cli.terminal.output import labelled, log_writers, unlabelled
from diegod.cli.terminal.session import Session
from diegod.deploy.logs.containers import FoundLogs, find_logs
from diegod.deploy.logs.follower import LogFollower, LogWriter, read_log
from diegod.deploy.logs.previous import previous_instances
from diegod.deploy.logs.sources import lrp_source
from diegod.status.workload_texts import instance_ref, instances_in_order
from diegod.v1.lrp_pb2 import GetLrpReply
from diegod.v1.record_pb2 import ActualLrp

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
    search: SearchFlags,
    *,
    previous: bool,
) -> None:
    """Print the logs of the instance with this index, or of all instances if it is None."""
    selection = search.selection(session.clock.wall(), flags.tail or None)
    source, timestamps = lrp_source(lrp, index), search.timestamps
    if flags.follow or (selection.is_search and not previous):
        found = await find_logs(client, source, selection)
    else:
        rows = await _latest_instances(client, lrp, index, previous=previous)
        if len(rows) == 1:
            writers = log_writers(session, lambda _: unlabelled(timestamps=timestamps))
            with closing(writers(instance_ref(rows[0]))) as writer:
                await read_log(
                    session,
                    client,
                    rows[0],
                    selection,
                    writer.write,
                    follow=False,
                    prefix="diegod: ",
                )
            return
        found = FoundLogs(source, [(instance_ref(row), row) for row in rows])
    is_single = index is not None or (lrp.desired_lrp.instances == 1 and len(found.labels) <= 1)
    width = 0 if flags.follow else max(map(len, found.labels), default=0)

    def open_writer(name: str) -> LogWriter:
        if is_single and selection.is_search:
            return labelled(None, timestamps=timestamps)(name)
        if is_single and flags.follow:
            return unlabelled(timestamps=timestamps)
        return labelled(width, timestamps=timestamps)(name)

    reader = LogFollower(session, client, log_writers(session, open_writer), selection)
    await reader.show(found, follow=flags.follow)
    if (failed := reader.incomplete) and not flags.follow:
        count = len(found.current) + len(found.replaced)
        raise CliError(f"the logs of {failed} of {count} instances are incomplete", NO_ANSWER)


async def _latest_instances(
    client: "Client", lrp: GetLrpReply, index: int | None, *, previous: bool
) -> list[ActualLrp]:
    guid = lrp.desired_lrp.process_guid
    rows = instances_in_order([row for row in lrp.instances if index in (None, row.index)])
    if previous:
        rows = await previous_instances(client, guid, rows, index)
    if not rows:
        what = "previous instance" if previous else "instance"
        ref = guid if index is None else f"{guid}/{index}"
        raise CliError(f"no {what} found for {ref}. See diegod lrp ps {guid}", NOT_FOUND)
    return rows

"""`diegod bbs …`: the command group, with `init`, `recover`, `compact`, `status` and `rekey`."""

import os
import re
from typing import Annotated

import typer

from diegod.cli.bbs import members, snapshot
from diegod.cli.bbs.compact import compact_all
from diegod.cli.bbs.options import ConfigOption
from diegod.cli.terminal.errors import NO_ANSWER, USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.config.rules import is_wildcard
from diegod.models.network.host_port import join_host_port
from diegod.specs.json_form import json_form
from diegod.v1.cluster_pb2 import BbsMember, GetBbsStatusReply
from diegod.views.tables import Column, RecordView

app = command_group("""Manage the BBS, the cluster's replicated state store.

    The BBS (bulletin board system) runs on one or more members, which replicate its data with Raft.
    """)
app.registered_commands += members.app.registered_commands
app.add_typer(snapshot.app, name="snapshot")

_VOTER = re.compile(r"([^=]+)=(\[[^\]]+\]|[^:\[]+)(?::([0-9]{1,5}))?(?::([0-9]{1,5}))?")


@verb(app, "init")
def init(
    session: Session,
    config: ConfigOption = None,
    cluster_id: Annotated[
        str,
        typer.Option(
            "--cluster-id",
            help="Cluster ID that bbs init printed on the first member (default: generate one).",
        ),
    ] = "",
    voter: Annotated[
        list[str] | None,
        typer.Option(
            "--voter",
            metavar="ID=HOST[:PORT[:RAFT_PORT]]",
            help="An initial member, including this one (repeatable). Use the same list on every "
            "member.",
        ),
    ] = None,
) -> None:
    """Create the store of an initial BBS member.

    Run this exactly once on each initial member. Without --voter it creates a single-member
    cluster. For three members, pass the same three --voter options on each host, and pass the
    cluster ID that the first one prints to the other two.
    """
    from diegod.config.load import load_settings
    from diegod.process.statuses import StartError
    from diegod.raftbbs.offline.bootstrap import init_store
    from diegod.raftbbs.store.identity import Voter
    from diegod.world import RandomIds

    settings = load_settings(config, os.environ).settings
    ports = (settings.bbs.port, settings.bbs.raft_port)
    voters = [Voter(*_voter(each, *ports)) for each in voter or []]
    if voters and settings.node.id not in [each.id for each in voters]:
        raise CliError(f"the --voter list must include this node, {settings.node.id}", USAGE)
    try:
        birth = init_store(settings, RandomIds(), cluster_id, voters)
    except StartError as error:
        raise CliError(error.message, error.status) from None
    session.say(f"created the store of {birth.member_id} in {settings.node.data_dir}")
    if len(birth.voters) > 1 and not cluster_id:
        session.say(
            "on the other initial members, run diegod bbs init with the same --voter options and"
        )
        session.say(f"  --cluster-id {birth.cluster_id}")
    fields = {"cluster_name": birth.cluster_name, "cluster_id": birth.cluster_id}
    view: RecordView[dict[str, str]] = RecordView(
        columns=[], name=lambda row: row["cluster_id"], form=lambda row: row
    )
    if session.output in (Output.TABLE, Output.WIDE):
        print_fields([("cluster", birth.cluster_name), ("cluster id", birth.cluster_id)])
    else:
        print_row(session, view, fields)


def _voter(text: str, port: int, raft_port: int) -> tuple[str, str, str]:
    """Parse `ID=HOST[:PORT[:RAFT_PORT]]`. The ports default to this member's own."""
    match = _VOTER.fullmatch(text)
    if match is None:
        raise CliError(f'--voter: "{text}" must have the form ID=HOST[:PORT[:RAFT_PORT]]', USAGE)
    member_id, host = match[1], match[2]
    if is_wildcard(host):
        raise CliError(
            f'--voter: "{text}" uses the wildcard address {host}, which other members cannot '
            "connect to. Use a specific address",
            USAGE,
        )
    port, raft_port = int(match[3] or port), int(match[4] or raft_port)
    return member_id, join_host_port(host, port), join_host_port(host, raft_port)


@verb(app, "recover")
def recover(session: Session, config: ConfigOption = None, epoch: snapshot.EpochOption = 0) -> None:
    """Recover from a permanent loss of quorum.

    Turns this stopped member into a single-member cluster. Use it only if a majority of the members
    is permanently lost.
    """
    from diegod.config.load import load_settings
    from diegod.process.statuses import StartError
    from diegod.raftbbs.offline.restore import recover as recovered
    from diegod.world import RandomIds

    settings = load_settings(config, os.environ).settings
    try:
        reborn = recovered(settings, session.clock, RandomIds(), epoch=epoch)
    except StartError as error:
        raise CliError(error.message, error.status) from None
    snapshot.print_reborn(session, reborn, settings.node.data_dir)


@verb(app, "compact")
async def compact(session: Session) -> None:
    """Reclaim the disk space of deleted records.

    Compacts the store of one member at a time.
    """
    await compact_all(session)


@verb(app, "status")
async def status(session: Session) -> None:
    """Show the BBS status as seen by one member.

    Exits with status 5 if that member knows of no leader.
    """
    async with session.client() as client:
        reply = await client.bbs_status()
    if session.output in (Output.TABLE, Output.WIDE):
        print_fields(_fields(reply))
        print()
        print_rows(session, _member_view(reply), sorted(reply.members, key=lambda m: m.member_id))
    else:
        view: RecordView[GetBbsStatusReply] = RecordView(
            columns=[], name=lambda reply: reply.member_id, form=json_form
        )
        print_row(session, view, reply)
    if not reply.leader_id:
        raise CliError(
            f"{reply.member_id} has no leader: it cannot reach a majority of the members", NO_ANSWER
        )


@verb(app, "rekey")
async def rekey(session: Session) -> None:
    """Wait for an encryption key rotation to finish.

    A member re-encrypts its store automatically when it starts with a different active key. This
    command waits until every member has finished, then lists the keys that are still needed.
    """
    from diegod.cli.bbs.rekey import wait_for_all

    await wait_for_all(session)


def _fields(reply: GetBbsStatusReply) -> list[tuple[str, str]]:
    return [
        ("cluster id", reply.cluster_id),
        ("answered by", reply.member_id),
        ("leader", f"{reply.leader_id or 'none'}, term {reply.term}"),
        ("revision", f"{reply.revision} of epoch {reply.epoch}"),
        ("log", f"{reply.log_first_index}–{reply.log_last_index}, applied {reply.applied_index}"),
        ("store", f"{reply.store_bytes / 1024**2:.1f} MB"),
        *(("before the upgrade", path) for path in [reply.saved_before_upgrade] if path),
        ("encryption", _encryption(reply)),
        ("watches", str(reply.watches)),
        ("clock offset", f"{reply.clock_offset_s:+.3f} s"),
        *(("ALARM", alarm) for alarm in reply.alarms),
    ]


def _encryption(reply: GetBbsStatusReply) -> str:
    if not reply.key_names:
        return "none"
    keys = ", ".join(reply.key_names)
    return keys if reply.rekey_percent == 100 else f"{keys}: rekey {reply.rekey_percent} %"


def _member_view(reply: GetBbsStatusReply) -> RecordView[BbsMember]:
    return RecordView(
        columns=[
            Column("MEMBER", lambda m: m.member_id),
            Column("ROLE", lambda m: _role(m, reply)),
            Column("CONNECTED", lambda m: _connected(m, reply)),
            Column("ADDRESS", lambda m: m.address),
            Column("RAFT", lambda m: m.raft_address),
        ],
        name=lambda m: m.member_id,
        form=json_form,
        nothing="no members",
    )


def _role(member: BbsMember, reply: GetBbsStatusReply) -> str:
    if member.member_id == reply.leader_id:
        return "leader"
    return "learner" if member.learner else "follower"


def _connected(member: BbsMember, reply: GetBbsStatusReply) -> str:
    return "yes" if member.connected or member.member_id == reply.member_id else "no"

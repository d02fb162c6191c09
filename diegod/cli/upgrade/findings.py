"""Finds the problems that block an upgrade to this version, and orders the machines for it.

Pure. Querying the cluster and this machine belongs in `check`.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from diegod.models.errors import Problem
from diegod.plugins.registry import PluginEntry, PluginState
from diegod.v1.cluster_pb2 import Alarm, BbsMember, GetBbsStatusReply, GetVersionReply

_REDUNDANT = 3  # this many voters tolerate the loss of one
REFUSES, NOTE, OK, NEXT = "REFUSES", "note", "ok", "next"


@dataclass(frozen=True)
class UpgradeFinding:
    check: str
    state: str
    finding: str
    cure: str = ""


@dataclass(frozen=True)
class Known:
    """A member and its own report, which is None if it does not respond."""

    member: BbsMember
    version: GetVersionReply | None


@dataclass(frozen=True)
class Own:
    """The formats that this version can read."""

    version: str
    store_formats: range
    cluster_format: int


def of_members(members: Sequence[Known], own: Own) -> Iterator[UpgradeFinding]:
    """Check the members. A version can read a store only if it supports the store's format."""
    voters = [each for each in members if not each.member.learner]
    answering = sum(each.version is not None or each.member.connected for each in voters)
    is_enough = answering - 1 > len(voters) // 2  # if one more member stops
    if len(voters) < _REDUNDANT:
        what = "while a member restarts, the cluster accepts no changes; containers keep running"
        yield UpgradeFinding("members", NOTE, what)
    for each in members:
        name = f"member {each.member.member_id}"
        if each.version is None and each.member.connected:
            what = f"it is connected, but this computer cannot query it at {each.member.address}"
            yield UpgradeFinding(name, NOTE, what, "run diegod upgrade check on its machine too")
        elif each.version is None:
            yield UpgradeFinding(
                name,
                NOTE if is_enough or each.member.learner else REFUSES,
                "does not respond"
                + (
                    ""
                    if is_enough
                    else ": the cluster would lose its quorum while another member restarts"
                ),
                "bring it back online first, or remove it with: diegod bbs remove",
            )
        elif each.version.store_format not in own.store_formats:
            yield UpgradeFinding(
                name,
                REFUSES,
                f"its store has format {each.version.store_format}, and {own.version} reads "
                f"formats {own.store_formats[0]} to {own.store_formats[-1]}",
                "upgrade to an intermediate version first",
            )
        else:
            yield UpgradeFinding(
                name, OK, f"{each.version.version}, store format {each.version.store_format}"
            )


def of_cluster(status: GetBbsStatusReply, own: Own) -> Iterator[UpgradeFinding]:
    what = f"the cluster has format {status.cluster_format}"
    if status.cluster_format > own.cluster_format:
        finding = f"{what}, and {own.version} reads formats up to {own.cluster_format}"
        yield UpgradeFinding(
            "format", REFUSES, finding, "use a version that is at least as new as the cluster's"
        )
    elif status.cluster_format < own.cluster_format:
        finding = (
            f"{what}, and changes to {own.cluster_format} once the last member is upgraded. Until "
            "then, new features are rejected and containers keep running. After that, you cannot "
            "downgrade"
        )
        yield UpgradeFinding(
            "format", NOTE, finding, "save a backup first: diegod bbs snapshot save FILE"
        )
    else:
        yield UpgradeFinding("format", OK, what)
    for alarm in status.alarms:
        yield UpgradeFinding("alarm", NOTE, alarm, "resolve it before you upgrade")


def of_settings(problems: Sequence[str], file: str) -> Iterator[UpgradeFinding]:
    """Report the `problems` that this version finds in the settings file."""
    for problem in problems:
        yield UpgradeFinding(
            "settings", REFUSES, problem, f"fix the setting, then run: diegod config check {file}"
        )
    if not problems:
        yield UpgradeFinding("settings", OK, f"{file} is valid")


def of_plugins(entries: Iterable[PluginEntry], used: Sequence[str]) -> Iterator[UpgradeFinding]:
    """Check the plugins. `used` has the backends that this machine's settings name."""
    for entry in entries:
        if entry.state in (PluginState.REFUSED, PluginState.BROKEN):
            is_used = entry.name in used
            yield UpgradeFinding(
                f"plugin {entry.name}",
                REFUSES if is_used else NOTE,
                entry.reason,
                f"install a release of {entry.source.distribution or entry.name} that supports "
                "this version",
            )


def of_definitions(wrong: Iterable[tuple[str, Sequence[Problem]]]) -> Iterator[UpgradeFinding]:
    """Report stored definitions that keep running, but that this version would reject."""
    for what, problems in wrong:
        told = "; ".join(str(problem) for problem in problems)
        cure = "fix the definition before you apply it again"
        yield UpgradeFinding(what, NOTE, f"this version would reject it: {told}", cure)


def of_unsaved_data(alarms: Iterable[Alarm]) -> Iterator[UpgradeFinding]:
    """Report unsaved data, except for the cells' own alarms, which `of_cluster` lists."""
    for each in alarms:
        if not each.node_id:
            fix = ": ".join(filter(None, (each.fix, each.command)))
            yield UpgradeFinding(f"lrp {each.process_guid}", NOTE, each.what, fix)


def order(
    members: Sequence[Known], leader_id: str, cells: Sequence[str], own: Own
) -> Iterator[UpgradeFinding]:
    """Order the machines that need an upgrade. The leader is the last member, so it moves once."""
    old = [
        each.member.member_id
        for each in members
        if each.version is not None and each.version.version != own.version
    ]
    turns = [*sorted(set(old) - {leader_id}), *([leader_id] if leader_id in old else [])]
    rest = [cell for cell in sorted(cells) if cell not in turns] if turns else []
    for number, machine in enumerate([*turns, *rest], 1):
        is_member = machine in turns
        what = "BBS member" if is_member else "cell; its containers keep running"
        leads = " (the leader, so it is the last member)" if machine == leader_id else ""
        then = f"wait until diegod bbs status shows {machine} as connected" if is_member else ""
        yield UpgradeFinding(f"step {number}", NEXT, f"{machine}: {what}{leads}", then)

"""Finds the problems that block an upgrade to this version, and orders the machines for it.

Pure. Querying the cluster and this machine belongs in `check`.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from diegod.models.cluster import oldest_release
from diegod.models.cluster.oldest_release import (
    INSTALL_FIRST,
    OLDEST_FORMAT,
    OLDEST_RELEASE,
    TOO_OLD,
)
from diegod.models.databases.operations import OPERATIONS_FORMAT
from diegod.models.databases.servers import is_server
from diegod.models.errors import Problem
from diegod.models.network.workload_names import name_of
from diegod.models.quantities import amount
from diegod.plugins.registry import PluginEntry, PluginState
from diegod.v1.cluster_pb2 import Alarm, BbsMember, GetBbsStatusReply, GetVersionReply
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Cell, DesiredLrp, Lock

_REDUNDANT = 3  # this many voters tolerate the loss of one
_JOINING_FORMAT = 1  # of a member that has no state yet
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
    """This version, and the newest cluster format that it can read."""

    version: str
    cluster_format: int


def of_members(members: Sequence[Known]) -> Iterator[UpgradeFinding]:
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
        elif oldest_release.is_old_version(each.version.version):
            yield UpgradeFinding(name, REFUSES, f"{each.version.version} {TOO_OLD}", INSTALL_FIRST)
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
    elif status.cluster_format == _JOINING_FORMAT:
        finding = "the member that has responded is still joining, and does not know the format"
        yield UpgradeFinding("format", NOTE, finding, "run the check again in a moment")
    elif status.cluster_format < OLDEST_FORMAT:
        finding = f"{what}, and an upgrade to {own.version} starts from format {OLDEST_FORMAT}"
        fix = f"install diegod {OLDEST_RELEASE} on every machine first"
        yield UpgradeFinding("format", REFUSES, finding, fix)
    elif status.cluster_format < own.cluster_format:
        finding = (
            f"{what}, and changes to {own.cluster_format} once the last member is upgraded. Until "
            "then, new features are rejected and containers keep running. After that, you cannot "
            "downgrade"
        )
        saved = "each member first saves its store on its own disk, and retains that for a week"
        yield UpgradeFinding("format", NOTE, finding, saved)
        if 0 < status.free_disk_bytes < status.store_bytes:
            finding = (
                f"{status.member_id} has {amount(status.free_disk_bytes)} of free disk space, and "
                f"needs up to {amount(status.store_bytes)} to save its store"
            )
            yield UpgradeFinding("disk", REFUSES, finding, "free disk space there first")
    else:
        yield UpgradeFinding("format", OK, what)
    for alarm in status.alarms:
        yield UpgradeFinding("alarm", NOTE, alarm, "resolve it before you upgrade")


def of_old_nodes(
    cells: Iterable[Cell], ingress: GetIngressReply, brain_lock: Lock
) -> Iterator[UpgradeFinding]:
    """Report the cells, the routers and the active brain that this version would reject.

    One that is offline does not block the upgrade, because it may never return.
    """
    for cell in filter(oldest_release.is_old_cell, cells):
        yield _of_old_node(f"cell {cell.cell_id}", is_online=cell.state == Cell.PRESENT)
    for router in ingress.routers:
        if oldest_release.is_old_version(router.version):
            yield _of_old_node(f"router {router.node_id}", is_online=router.is_reporting)
    # For 0.6 only: its leader lists the routers of 0.2, which report no version.
    for node_id in ingress.earlier_router_ids:
        yield _of_old_node(f"router {node_id}", is_online=True)
    role, _, brain_id = brain_lock.owner.partition("/")  # after a restore, the BBS holds it briefly
    if role == "brain" and oldest_release.is_old_brain(brain_lock.brain):
        yield _of_old_node(f"brain {brain_id}", is_online=True)


def _of_old_node(name: str, *, is_online: bool) -> UpgradeFinding:
    if is_online:
        return UpgradeFinding(name, REFUSES, f"it {TOO_OLD}", INSTALL_FIRST)
    finding = f"it is offline, and {TOO_OLD}. It is rejected if it returns"
    return UpgradeFinding(name, NOTE, finding, INSTALL_FIRST)


def of_git_runners(lrps: Iterable[DesiredLrp]) -> Iterator[UpgradeFinding]:
    """Report the Git runners that would get no job. `lrps` include their definitions."""
    for each in lrps:
        if oldest_release.is_old_git_runner(each.definition) and not each.removing:
            yield UpgradeFinding(
                f"Git runner of domain {each.domain}",
                NOTE if each.stopped else REFUSES,
                f"it {TOO_OLD}",
                oldest_release.git_runner_fix("APP", each.domain),
            )


def of_databases(lrps: Iterable[DesiredLrp], cluster_format: int) -> Iterator[UpgradeFinding]:
    """For 0.6 only: its members carry out no operation, but their alarms advise `db` commands."""
    if cluster_format < OPERATIONS_FORMAT and any(is_server(x, name_of(x)) for x in lrps):
        yield UpgradeFinding(
            "databases",
            NOTE,
            "this client cannot change a database until the last member is upgraded",
            "until then, run commands such as db update and db recover with a client of 0.6. Each "
            "machine has one until its upgrade",
        )


def of_settings(problems: Sequence[str], file: str) -> Iterator[UpgradeFinding]:
    """Report the `problems` that this version finds in the settings file."""
    for problem in problems:
        yield UpgradeFinding(
            "settings", REFUSES, problem, f"fix the setting, then run: diegod config check {file}"
        )
    if not problems:
        yield UpgradeFinding("settings", OK, f"{file} is valid")


def of_plugins(entries: Iterable[PluginEntry], used: Sequence[str]) -> Iterator[UpgradeFinding]:
    """Check the plugins. `used` has the backends and route emitters of this machine."""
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

"""The loops of a BBS member for domain isolation: it reports its setting, and reviews the cells."""

import asyncio

import structlog

from diegod.internal.v1.command_pb2 import Command, ReviewCellIsolation, SetIsolationDefault
from diegod.models.errors import DomainError
from diegod.raftbbs.api.internal.isolation_default import submit_setting
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.change_detector import ChangeDetector
from diegod.raftbbs.core.cells.isolation import isolates_any, with_isolation_block
from diegod.raftbbs.core.cluster.isolation_default import after_report, isolating_members
from diegod.rpc.dialer import Dialer
from diegod.rpc.methods.internal import RingApi
from diegod.v1.record_pb2 import Cell

_CHECK_EVERY_S = 0.5
_REVIEW_EVERY_S = 1.0
_CALL_TIMEOUT_S = 5.0
_REVIEWS_AT_ONCE = 100

_log = structlog.get_logger("bbs")


async def report_isolation_setting(
    handle: MemberHandle, dialer: Dialer, isolate_domains: bool | None
) -> None:
    """Report this member's `[network] isolate_domains` whenever the replicated record differs."""
    member, member_id = handle.member, handle.member.identity.member_id
    while True:
        await asyncio.sleep(_CHECK_EVERY_S)
        with handle.state() as state:
            listed = isolating_members(state)
        report = SetIsolationDefault(
            isolate_domains=isolate_domains,
            member_ids=[each.member_id for each in member.members.members],
        )
        if member.leader_address and after_report(listed, member_id, report) != listed:
            await _send(handle, dialer, report)


async def _send(handle: MemberHandle, dialer: Dialer, report: SetIsolationDefault) -> None:
    member = handle.member
    try:
        if member.leadership.leads:
            await submit_setting(member, member.identity.member_id, report)
        else:
            await dialer.call(
                member.leader_address, RingApi.SET_ISOLATION_DEFAULT, report, _CALL_TIMEOUT_S
            )
    except DomainError as error:
        _log.info("isolation.report_failed", why=error.message)
    else:
        _log.info("isolation.setting_reported", isolate_domains=report.isolate_domains)


async def review_cells(handle: MemberHandle) -> None:
    """As the leader, block or unblock cells after the policy or their network node has changed."""
    member = handle.member
    changes = ChangeDetector(member.feed, "cell", "domain", "network_node")
    is_due = was_default = False
    while True:
        await asyncio.sleep(_REVIEW_EVERY_S)
        if not member.leadership.leads:
            continue
        with handle.state() as state:
            is_default = bool(isolating_members(state))
            is_due |= changes.may_have_changed(state) or is_default != was_default
        was_default = is_default
        try:
            if is_due and (commands := _reviews(handle)):
                await member.submit(commands)
        except DomainError as error:
            _log.info("isolation.review_failed", why=error.message)
        else:
            is_due = False


def _reviews(handle: MemberHandle) -> list[Command]:
    with handle.state() as state:
        is_required = isolates_any(state)
        outdated = [
            cell.cell_id
            for cell in state.scan(Cell)
            if (is_required or cell.blocked_by_isolation)
            and with_isolation_block(state, cell, is_required=is_required) != cell
        ]
    by, cause = f"bbs/{handle.member.identity.member_id}", "domain isolation"
    return [
        Command(by=by, cause=cause, review_cell_isolation=ReviewCellIsolation(cell_id=cell_id))
        for cell_id in outdated[:_REVIEWS_AT_ONCE]
    ]

"""Moves leadership away from a member that is unreachable or short of disk space."""

import asyncio

import structlog

from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.core.members import leadership
from diegod.raftbbs.member import Member
from diegod.raftbbs.monitor.probes import MemberProbes

_log = structlog.get_logger("bbs")

_CHECK_EVERY_S = 1.0
#: Each attempt delays writes for up to an election timeout.
_RETRY_S = 5.0


async def keep_best_leader(member: Member, probes: MemberProbes) -> None:
    while True:
        await asyncio.sleep(_CHECK_EVERY_S)
        own, known = probes.handicap(), member.leadership
        better = leadership.better_voters(own, probes.connected_voters())
        member.delay_campaigns(leadership.campaign_delay_s(better))
        if known.leads and (to := leadership.successor(better, known.matches, known.log_last)):
            try:
                await member.transfer(to)
                _log.warning("leadership.transferred", to=to, why=own.name.lower())
            except DomainError as error:
                _log.warning("leadership.transfer_failed", to=to, why=error.message)
                await asyncio.sleep(_RETRY_S)


def transfer_target(member: Member, probes: MemberProbes, requested: str) -> str:
    """Return the target of an operator's transfer. Raises DomainError if it is unreachable."""
    voters = probes.connected_voters()
    to = requested or leadership.best_voter(voters, member.leadership.matches)
    if to in voters and leadership.peer_handicap(voters[to]) >= leadership.Handicap.UNREACHABLE:
        raise DomainError(
            Reason.INVALID_STATE_TRANSITION,
            f"{to} cannot lead, because it is unreachable at {probes.addresses()[to].address}. "
            "For the fix, run: diegod status",
        )
    return to

"""Finds the sites that fail, on the leader.

The result follows from the routers' history alone, so a new leader reports the same start.
"""

import asyncio
from collections.abc import Sequence
from itertools import chain, zip_longest

import structlog

from diegod.internal.v1.node_history_pb2 import HistoryQuery
from diegod.models import limits
from diegod.models.errors import DomainError
from diegod.models.history.failing import QUIET_S, ErrorStreak
from diegod.models.history.merging import DEPLOYMENTS, merge_history
from diegod.models.history.samples import RETENTION_S, SAMPLE_S, period_of
from diegod.models.lifecycle.instance_counts import wants_no_instances
from diegod.models.timestamps import seconds
from diegod.raftbbs.api.history.events import events_of
from diegod.raftbbs.api.history.service import query_routers
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.relays.router_streams import RouterStreams
from diegod.v1.history_pb2 import FailingSite, ReadHistoryReply
from diegod.v1.record_pb2 import DesiredLrp
from diegod.world import Clock

_RECENT_S = 3600
#: The periods to search for the start of a longer failure. Longer periods have coarser samples.
_EARLIER_S = (6 * 3600, 2 * 86_400, RETENTION_S)

_log = structlog.get_logger(__name__)


class FailingSiteWatch:
    def __init__(self, handle: MemberHandle, routers: RouterStreams, clock: Clock) -> None:
        self._handle, self._routers, self._clock = handle, routers, clock

    async def keep_checking(self) -> None:
        while True:
            await asyncio.sleep(SAMPLE_S)
            try:
                await self.check()
            except (DomainError, ValueError) as error:  # such as a router's value out of range
                _log.warning("sites.check_failed", why=str(error))

    async def check(self) -> None:
        """Detect failing sites.

        Only the leader has connected routers, so the other members find nothing.
        """
        member, since = self._handle.member, int(self._clock.wall()) - QUIET_S
        query = HistoryQuery(lists_suspects=True, since=since, interval_s=SAMPLE_S)
        answers = await query_routers(self._routers, self._routers.connected_ids(), query)
        router_ids = [key for key, each in answers.items() if not each.failure]
        ranked = chain(*zip_longest(*(each.suspects for each in answers.values())))
        known = {(each.domain, each.process_guid): each for each in member.failing_sites}
        found = []
        for guid in [*dict.fromkeys(filter(None, ranked))][: limits.FAILING_SITES_MAX]:
            if lrp := self._serving_lrp(guid):
                found.append(await self._check_site(lrp, router_ids, known.get((lrp.domain, guid))))
        member.failing_sites = [*filter(None, found)]

    def _serving_lrp(self, guid: str) -> DesiredLrp | None:
        """Return the LRP if it is expected to answer HTTP requests, or else None."""
        with self._handle.state() as state:
            if (lrp := state.desired_lrp(guid)) is None or wants_no_instances(lrp):
                return None
        return None if lrp.routes.tcp and not lrp.routes.http else lrp

    async def _check_site(
        self, lrp: DesiredLrp, router_ids: Sequence[str], known: FailingSite | None
    ) -> FailingSite | None:
        with self._handle.state() as state:
            deployments = [each for each in events_of(state, lrp) if each.kind in DEPLOYMENTS]
        deployed_at = [each.at.seconds for each in deployments]
        history = await self._read(lrp, router_ids, _RECENT_S)
        streak = ErrorStreak(history.until.seconds)
        if has_start := streak.extend(history.points, history.interval_s):
            streak.drop_stray_errors(deployed_at)
        if not streak.is_failure(seconds(lrp.rollout.finished_at)):
            return None
        site = FailingSite(process_guid=lrp.process_guid, domain=lrp.domain)
        site.error_percent = streak.error_percent
        if known is not None and not has_start:
            known.error_percent = site.error_percent
            return known
        for length_s in () if has_start else _EARLIER_S:
            history = await self._read(lrp, router_ids, length_s)
            if streak.extend(history.points, history.interval_s):
                streak.drop_stray_errors(deployed_at)
                break
        if earlier := [x for x in deployments if x.at.seconds < streak.intervals[-1].until]:
            site.deployment.CopyFrom(max(earlier, key=lambda each: each.number))
        site.since.seconds = max(streak.since, site.deployment.at.seconds)
        return site

    async def _read(
        self, lrp: DesiredLrp, router_ids: Sequence[str], length_s: int
    ) -> ReadHistoryReply:
        now = self._clock.wall()
        period = period_of(now - length_s, now, now)
        query = HistoryQuery(
            domain=lrp.domain, process_guids=[lrp.process_guid], **period._asdict()
        )
        return merge_history(period, {}, await query_routers(self._routers, router_ids, query))

"""Collects the alarms at the top of the page: failures, and rollouts that need an operator. Pure.

Problems that `diegod status` also reports belong in `observe.attention`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from diegod.cli.dashboard.commands import in_context
from diegod.cli.observe.attention import (
    Concern,
    held_back,
    ingress_concerns,
    network_concerns,
    told,
)
from diegod.cli.record.peer_findings import NetworkFinding
from diegod.cli.record.views import since
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.v1.domain_pb2 import DomainStatus
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate
from diegod.v1.record_pb2 import Cell, DesiredLrp, Rollout

#: An LRP that has just been started or scaled is short of instances, and nobody needs to know.
SETTLED_S = 5.0
#: What the page says in its own words, for each LRP by itself.
_SAID_ELSEWHERE = "rollouts"
_SERIOUS = ("mass loss", "alarm")


@dataclass(frozen=True)
class DashboardAlarm:
    concern: Concern
    is_serious: bool

    def form(self, context: str | None = None) -> Mapping[str, object]:
        concern = self.concern
        return {
            "about": concern.about,
            "text": concern.text.strip(),
            "command": in_context(concern.command, context),
            "serious": self.is_serious,
        }


@dataclass
class Shortfalls:
    """Since when each LRP has had fewer instances than desired."""

    since: dict[str, float] = field(default_factory=dict)

    def settled(
        self, reply: GetStatusReply, why: Callable[[str], str], now: float
    ) -> Iterator[Concern]:
        """`why`: what an instance of an LRP lacks, as far as one says so."""
        short = {each.process_guid: each for each in reply.short_lrps}
        self.since = {guid: self.since.get(guid, now) for guid in short}
        for guid, each in short.items():
            if now - self.since[guid] >= SETTLED_S:
                told = f": {why(guid)}" if why(guid) else ""
                text = f"{each.running} of {each.desired} instances are running{told}"
                yield Concern(guid, text, f"diegod explain {guid}")


def alarms(
    reply: GetStatusReply,
    short: Iterable[Concern],
    missing: Sequence[Cell],
    domains: Sequence[DomainStatus],
    lrps: Iterable[DesiredLrp],
    now: float,
    network: Sequence[NetworkFinding] = (),
    ingress: GetIngressReply | None = None,
) -> list[DashboardAlarm]:
    """The serious ones first. Of an LRP that waits for a person, that is what is said."""
    waiting = {each.about: each for each in _for_a_person(lrps)}
    lacking = [waiting.pop(each.about, each) for each in short]
    serious = [*_of_control(reply), *_missing(missing, now), *lacking]
    others = [*held_back(reply, domains, now), *told(reply, now), *waiting.values()]
    serious += network_concerns([each for each in network if each.is_failure])
    others += network_concerns([each for each in network if not each.is_failure])
    if ingress is not None:
        is_expired = any(each.state == IngressCertificate.EXPIRED for each in ingress.certificates)
        (serious if is_expired else others).extend(ingress_concerns(ingress, now))
    found = [DashboardAlarm(each, True) for each in serious]
    found += [
        DashboardAlarm(each, each.about in _SERIOUS)
        for each in others
        if each.about != _SAID_ELSEWHERE
    ]
    return sorted(found, key=lambda alarm: not alarm.is_serious)


def _of_control(reply: GetStatusReply) -> Iterator[Concern]:
    if not reply.bbs.leader_id:
        yield Concern("bbs", "no leader: nothing can be changed", "diegod bbs status")
    for member in reply.bbs.members:
        if reply.bbs.leader_id and not member.connected:
            yield Concern("bbs", f"member {member.member_id} is not connected", "diegod status")
    if not reply.brain_id:
        text = "none is active: nothing is placed, moved or repaired"
        yield Concern("brain", text, "diegod status")


def _missing(cells: Sequence[Cell], now: float) -> Iterator[Concern]:
    for cell in cells:
        text = f"missing for {since(cell.since, now)}"
        yield Concern(cell.cell_id, text, f"diegod explain cell:{cell.cell_id}")


def _for_a_person(lrps: Iterable[DesiredLrp]) -> Iterator[Concern]:
    for lrp in lrps:
        guid, rollout = lrp.process_guid, lrp.rollout
        if lrp.stopped or lrp.removing:
            continue
        if rollout.state == Rollout.CANARIES:
            text = f"the canaries of version {lrp.version} are healthy"
            yield Concern(guid, text, f"diegod lrp promote {guid}")
        if rollout.state == Rollout.PAUSED:
            why = f": {rollout.reason}" if rollout.reason else ""
            text = f"the rollout of version {lrp.version} is paused{why}"
            yield Concern(guid, text, f"diegod lrp resume {guid}")

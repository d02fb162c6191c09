"""Collects the alarms at the top of the page: failures, and rollouts that need an operator. Pure.

Problems that `diegod status` also reports belong in `views.attention`.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from diegod.dashboard.commands import in_context
from diegod.models.cluster.alarms import DEPLOYMENT_KIND, alarm_text, fix_text
from diegod.status.health import ClusterHealth, HealthProblem
from diegod.v1.cluster_pb2 import Alarm, GetStatusReply
from diegod.v1.domain_pb2 import DomainStatus
from diegod.v1.ingress_pb2 import IngressCertificate
from diegod.v1.record_pb2 import DesiredLrp, Rollout
from diegod.views.attention import (
    Concern,
    blocked_concerns,
    ingress_concerns,
    network_concerns,
    omitted_alarms,
    site_concern,
    told,
)

#: A newly started or scaled LRP briefly has too few instances, which needs no alarm.
SETTLED_S = 5.0
#: The page reports a rollout with its LRP.
_REPORTED_ELSEWHERE = "rollouts"
_SERIOUS = ("mass loss", "alarm")


@dataclass(frozen=True)
class DashboardAlarm:
    concern: Concern
    is_serious: bool
    page: str = ""  # the page of the affected workload, such as lrp/web
    lines: Sequence[str] = ()  # the end of that workload's log
    subject: str = ""  # of an alarm about Git: a commit's short ID, or a part of the connection

    def form(self, context: str | None = None) -> Mapping[str, object]:
        concern = self.concern
        return {
            "about": concern.about,
            "text": concern.text.strip(),
            "command": in_context(concern.command, context),
            "serious": self.is_serious,
            "page": self.page,
            "lines": list(self.lines),
        }


@dataclass
class Shortfalls:
    """Tracks when each LRP started to fail, or to have fewer instances than desired."""

    since: dict[str, float] = field(default_factory=dict)

    def settled(
        self,
        reply: GetStatusReply,
        why: Callable[[str], str],
        now: float,
        failing: Mapping[str, str] | None = None,
    ) -> Iterator[Concern]:
        """Yield a concern for each LRP whose problem has lasted for SETTLED_S.

        `why` returns the cause, or "". `failing` has the states of the failing LRPs.
        """
        texts = {guid: f"it is {state}" for guid, state in (failing or {}).items()}
        for each in reply.short_lrps:
            texts[each.process_guid] = f"{each.running} of {each.desired} instances are running"
        self.since = {guid: self.since.get(guid, now) for guid in texts}
        for guid, text in texts.items():
            if now - self.since[guid] >= SETTLED_S:
                yield Concern(
                    guid, ": ".join(filter(None, (text, why(guid)))), f"diegod explain {guid}"
                )


def alarms(
    health: ClusterHealth,
    short: Iterable[Concern],
    domains: Sequence[DomainStatus],
    lrps: Iterable[DesiredLrp],
    now: float,
) -> list[DashboardAlarm]:
    """Return the alarms, serious ones first: cluster health problems and failing workloads."""
    reply, problems = health.status, health.problems
    failing = {each.about: each for each in short}
    for site in (site_concern(each, now) for each in health.ingress.failing_sites):
        cause = failing.get(site.about)
        failing[site.about] = replace(cause, text=f"{site.text} {cause.text}") if cause else site
    # Resuming or promoting a rollout does not help while its instances fail.
    waiting = [each for each in _for_a_person(lrps) if each.about not in failing]
    of_domains = {alarm_text(each): each for each in reply.bbs.known_alarms if each.domain}
    serious = [_concern_of(each) for each in problems if each.line not in of_domains]
    reported = {text for each in problems for text in (each.what, each.line)} | {*of_domains}
    others = [*blocked_concerns(reply, domains, now), *told(reply, now)]
    others += network_concerns([each for each in health.findings if each.text not in reported])
    is_expired = any(c.state == IngressCertificate.EXPIRED for c in health.ingress.certificates)
    (serious if is_expired else others).extend(ingress_concerns(health.ingress, now))
    found = [DashboardAlarm(each, True) for each in serious]
    found += [DashboardAlarm(each, True, f"lrp/{each.about}") for each in failing.values()]
    omitted = omitted_alarms(reply)
    found += (_of_domain(each) for each in of_domains.values() if each not in omitted)
    found += [DashboardAlarm(each, False, f"lrp/{each.about}") for each in waiting]
    found += [
        DashboardAlarm(each, each.about in _SERIOUS)
        for each in others
        if each.about != _REPORTED_ELSEWHERE and each.text not in reported
    ]
    return sorted(found, key=lambda alarm: not alarm.is_serious)


def _of_domain(alarm: Alarm) -> DashboardAlarm:
    if alarm.kind == DEPLOYMENT_KIND:
        app, _, subject = alarm.about.partition(" ")
        concern = Concern(app, alarm.what, alarm.command)
        return DashboardAlarm(concern, False, f"app/{app}", subject=subject)
    concern = Concern(alarm.about, f"{alarm.what}. {fix_text(alarm.fix, '', '')}", alarm.command)
    return DashboardAlarm(concern, not alarm.is_warning, f"database/{alarm.about}")


def _concern_of(problem: HealthProblem) -> Concern:
    """Convert a problem to a concern, offering only commands that run on any client."""
    if problem.source == "cell":
        return Concern(problem.about, problem.line, f"diegod explain cell:{problem.about}")
    if problem.command and not problem.node_id:
        return Concern(problem.source, replace(problem, command="").line, problem.command)
    return Concern(problem.source, problem.line, "" if problem.fix else "diegod status")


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

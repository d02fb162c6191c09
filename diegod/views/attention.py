"""Lists the cluster's problems, each with the command that shows details or fixes it. Pure.

`status` prints them, and the dashboard shows them first. The status of a single record belongs in
`diegod.status`.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from diegod.models.cluster.alarms import DEPLOYMENT_KIND, alarm_text
from diegod.models.history.failing import failing_text
from diegod.models.timestamps import seconds
from diegod.status.health import HealthProblem, is_problem
from diegod.status.peer_findings import NetworkFinding
from diegod.v1.cluster_pb2 import Alarm, GetStatusReply, MassLoss, NameCollision
from diegod.v1.domain_pb2 import DomainStatus
from diegod.v1.history_pb2 import FailingSite
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.record_pb2 import Cell
from diegod.views.ingress_findings import certificate_findings, router_findings
from diegod.views.records import since

SHOWN_MAX = 5
_NETWORK_NOTES_MAX = 10
DATABASE_ALARMS_MAX = 10


@dataclass(frozen=True)
class Concern:
    about: str
    text: str
    command: str = ""  # the command to run next; empty if no action is needed

    @property
    def line(self) -> str:
        return f"{self.text} {self.command}" if self.command else self.text


def verdict_concerns(problems: Sequence[HealthProblem]) -> Iterator[Concern]:
    """Report the verdict, and the problems that no other function of this module reports."""
    count = f"{len(problems)} problem{'' if len(problems) == 1 else 's'}"
    yield Concern("health", f"NOT HEALTHY: {count}" if problems else "healthy")
    own = [each for each in problems if each.source not in ("alarm", "network", "emitter")]
    yield from (Concern("problem", each.line) for each in own[:SHOWN_MAX])
    if len(own) > SHOWN_MAX:
        yield Concern("problem", f"{len(own) - SHOWN_MAX} more.", "diegod status -o json")


def missing_cells(cells: Sequence[Cell], now: float) -> Iterator[Concern]:
    if cells:
        named = [f"{cell.cell_id} (for {since(cell.since, now)})" for cell in cells]
        yield Concern("missing cells", listed(named))


def blocked_concerns(
    reply: GetStatusReply, domains: Sequence[DomainStatus], now: float
) -> Iterator[Concern]:
    """Report operations that are failing or on hold, and why."""
    if reply.failing_schedules:
        text = f"schedules {listed(reply.failing_schedules)}  "
        yield Concern("failing", text, "diegod task schedule ls")
    if reply.hung_schedules:
        text = f"schedules {listed(reply.hung_schedules)} skip runs, because one does not finish  "
        yield Concern("hung", text, "diegod task schedule ls")
    if reply.rollouts:
        yield Concern("rollouts", f"{listed(reply.rollouts)}  ", "diegod explain NAME")
    if reply.HasField("mass_loss"):
        text = f"{_lost(reply.mass_loss, now)}. If they are permanently lost, run:"
        yield Concern("mass loss", text, "diegod status --accept-loss")
    if reply.full_domains:
        text = f"tasks in {listed(reply.full_domains)} are waiting  "
        yield Concern("quota reached", text, "diegod domain show NAME")
    for each in domains:
        if each.domain.domain in reply.stale_domains and each.would_be_removed:
            yield _stale(each)
    if reply.maintenance:
        text = f"{listed(reply.maintenance)}  "
        yield Concern("maintenance", text, "diegod route maintenance HOST off")


def omitted_alarms(reply: GetStatusReply) -> list[Alarm]:
    """Return the alarms about databases that do not fit a summary."""
    found = [x for x in reply.bbs.known_alarms if x.domain and x.kind != DEPLOYMENT_KIND]
    return found[DATABASE_ALARMS_MAX:]


def told(reply: GetStatusReply, now: float) -> Iterator[Concern]:
    """Report the cells' notices, the BBS's alarms, unreachable apps, and name collisions."""
    for each in reply.notices:
        yield Concern(each.cell_id, f"{each.what} ({since(each.at, now)} ago)")
    warnings = {alarm_text(each) for each in reply.bbs.known_alarms if not is_problem(each)}
    omitted = [*map(alarm_text, omitted_alarms(reply))]
    for alarm in reply.bbs.alarms:
        if alarm not in omitted:
            yield Concern("warning" if alarm in warnings else "alarm", alarm)
    if omitted:
        yield Concern("warning", f"{len(omitted)} more about databases.", "diegod db ls")
    if reply.loopback_lrps:
        what = f"{listed(reply.loopback_lrps)}: the app listens only on 127.0.0.1."
        fix = "Configure it to listen on 0.0.0.0."
        yield Concern("unreachable", f"{what} {fix}", f"diegod explain {reply.loopback_lrps[0]}")
    if reply.open_lrps:
        text = (
            "publish-all is true, so outsiders can reach the host ports or automatic host names of "
            f"{listed(reply.open_lrps)}. `diegod doctor` on a machine lists them. To close them:"
        )
        yield Concern("warning", text, "diegod config set publish-all false")
    yield from map(_collision, reply.collisions[:SHOWN_MAX])
    if len(reply.collisions) > SHOWN_MAX:
        more = f"{len(reply.collisions) - SHOWN_MAX} more."
        yield Concern("name collision", more, "diegod status -o json")


def network_concerns(findings: Sequence[NetworkFinding]) -> Iterator[Concern]:
    """Report every failure, and the first few findings that do not break connections."""
    notes = [each for each in findings if not each.is_failure]
    for each in (*(each for each in findings if each.is_failure), *notes[:_NETWORK_NOTES_MAX]):
        yield Concern(each.about, f"{each.text}. To fix: {each.fix}" if each.fix else each.text)
    if len(notes) > _NETWORK_NOTES_MAX:
        yield Concern("network", f"{len(notes) - _NETWORK_NOTES_MAX} more.", "diegod doctor")


def ingress_concerns(reply: GetIngressReply, now: float) -> Iterator[Concern]:
    """Report the first few problems of routers, and of certificates."""
    for about, findings in (
        ("router problem", list(router_findings(reply, now))),
        ("certificate problem", list(certificate_findings(reply, now))),
    ):
        yield from (Concern(about, each) for each in findings[:SHOWN_MAX])
        if len(findings) > SHOWN_MAX:
            yield Concern(about, f"{len(findings) - SHOWN_MAX} more.", "diegod route ls")


def site_concern(site: FailingSite, now: float) -> Concern:
    """Describe a failing site. The command's period includes some time before the failure."""
    guid, hours = site.process_guid, int(max(0, now - seconds(site.since)) / 3600 + 1.5)
    return Concern(guid, f"{failing_text(site)}.", f"diegod stats lrp:{guid} --since {hours}h")


def site_concerns(sites: Sequence[FailingSite], now: float) -> Iterator[Concern]:
    for each in (site_concern(site, now) for site in sites[:SHOWN_MAX]):
        yield Concern("failing site", f"{each.about}: {each.text}", each.command)
    if len(sites) > SHOWN_MAX:
        yield Concern("failing site", f"{len(sites) - SHOWN_MAX} more.", "diegod status -o json")


def _collision(collision: NameCollision) -> Concern:
    name, holders = collision.name, listed(collision.holders)
    if collision.kind == NameCollision.HOST_NAME:
        text = f"domains {holders} all serve {name}. Remove a route, or allow it:"
        return Concern("name collision", text, f"diegod domain hosts DOMAIN --add '{name}'")
    text = (
        f"LRPs {holders} share the name {name}, which resolves to only one of them. Rename the "
        "others."
    )
    return Concern("name collision", text)


def _lost(loss: MassLoss, now: float) -> str:
    left_s = max(0, round(seconds(loss.until) - now))
    named = f" ({listed(loss.cell_ids)})" if loss.cell_ids else ""
    return (
        f"{loss.lost} of {loss.of} cells were lost at once{named}: nothing is stopped or replaced "
        f"for {left_s} s"
    )


def _stale(status: DomainStatus) -> Concern:
    """Report the instances that keep running only because their domain is stale."""
    rows = [f"{row.process_guid}/{row.index}" for row in status.would_be_removed]
    name = status.domain.domain
    text = f"{name}: {listed(rows)} would be removed if the domain were fresh."
    return Concern("stale domain", text, f"diegod domain show {name}")


def listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - SHOWN_MAX} more" if len(names) > SHOWN_MAX else ""
    return ", ".join(names[:SHOWN_MAX]) + more


def counted(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{counts[state]} {state}" for state in sorted(counts)) or "none"

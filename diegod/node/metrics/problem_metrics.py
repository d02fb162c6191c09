"""Formats the leader's list of problems as metrics."""

from collections import Counter
from collections.abc import Iterable, Iterator

from diegod.status.problems.from_alarms import VOLUME_AT_RISK
from diegod.status.problems.jobs import SCHEDULE_FAILED, SCHEDULE_HUNG
from diegod.status.problems.workloads import CRASH_LOOP
from diegod.telemetry.health import Figure
from diegod.v1.problem_pb2 import ClusterProblem, ListProblemsReply


def problem_metrics(reply: ListProblemsReply, schedules: Iterable[str]) -> Iterator[Figure]:
    """The metrics that the alerting rules use omit previews, which have no alerts."""
    yield Figure("healthy", float(reply.is_healthy), "1 if `diegod status --check` passes")
    counts = Counter((x.kind, x.severity, x.subject, x.domain, _alert(x)) for x in reply.problems)
    for (kind, severity, subject, domain, alert), count in counts.items():
        labels = {
            "kind": kind,
            "severity": ClusterProblem.Severity.Name(severity).lower(),
            "subject": subject,
            "domain": domain,
            "alert": alert,
        }
        yield Figure("problems", count, "problems in `diegod status`", labels)
    alerting = [each for each in reply.problems if each.alerts]
    for each in (x for x in alerting if x.kind == CRASH_LOOP):
        lrp = {"domain": each.domain, "lrp": each.about}
        yield Figure("lrp_crash_looping_instances", each.count, "instances in a crash loop", lrp)
    present = {(each.kind, each.about) for each in alerting}
    for name in schedules:
        yield Figure(
            "schedule_failed",
            float((SCHEDULE_FAILED, name) in present),
            "1 if a schedule's last run failed",
            {"schedule": name},
        )
        yield Figure(
            "schedule_hung",
            float((SCHEDULE_HUNG, name) in present),
            "1 if a schedule skips its runs, because an earlier one does not finish",
            {"schedule": name},
        )
    critical = (each for each in alerting if each.severity == ClusterProblem.CRITICAL)
    at_risk = {each.about for each in critical if _alert(each) == VOLUME_AT_RISK}
    about = "volumes that are unavailable, were rolled back, or could not fail over"
    yield Figure("volumes_at_risk", len(at_risk), about)


def _alert(problem: ClusterProblem) -> str:
    return problem.alerts[0].name if problem.alerts else ""

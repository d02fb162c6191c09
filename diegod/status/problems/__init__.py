"""Computes the one list of the cluster's problems, and the verdict. Pure.

`status`, the dashboard, notifications, metrics and the API only filter and format the list. The
cluster is healthy unless a problem is critical: the platform is broken, a workload cannot serve, a
database does not accept writes, or data is not protected as it was set up to be.
"""

from collections.abc import Collection, Iterable, Iterator

from diegod.models.timestamps import NS_PER_S, set_stamp
from diegod.status.problems.facts import (
    CRITICAL,
    WARNING,
    Candidate,
    LrpFacts,
    ProblemFacts,
    ProblemStarts,
)
from diegod.status.problems.from_alarms import alarm_problems, unknown_alarms
from diegod.status.problems.ingress import ingress_problems, unknown_sites
from diegod.status.problems.jobs import job_problems, unknown_outcomes
from diegod.status.problems.machines import machine_problems
from diegod.status.problems.reminders import reminders
from diegod.status.problems.subjects import Subjects
from diegod.status.problems.workloads import workload_problems
from diegod.v1.problem_pb2 import AlertId, ClusterProblem, ListProblemsReply

__all__ = ["LrpFacts", "ProblemFacts", "ProblemStarts", "find_problems", "sorted_reply"]

PROBLEMS_MAX = 1000


def find_problems(
    facts: ProblemFacts,
    now: float,
    starts: ProblemStarts | None = None,
    domains: Collection[str] = (),
) -> tuple[ListProblemsReply, ProblemStarts]:
    """Return the problems, and the `starts` for the next call.

    Without `starts`, a problem whose start is unknown counts as old. `domains` limits the list to
    these domains and the platform.
    """
    subjects, found, new_starts = Subjects(facts), [], {}
    for problem, grace_s, alert_after_s, known in _candidates(facts, subjects, now):
        key = problem.kind, problem.subject, problem.about
        since = known if starts is None else min(known or now, starts.get(key, now))
        new_starts[key] = since
        subjects.complete(problem)
        if since:
            set_stamp(problem.since, round(since * NS_PER_S))
        if problem.is_of_preview:
            problem.severity, problem.blocks_restarts = WARNING, False
        age_s = max(0, now - since)
        if problem.is_of_preview or age_s < alert_after_s:
            del problem.alerts[:]
        if age_s >= grace_s and (not domains or problem.domain in ("", *domains)):
            found.append(problem)
    if domains:
        for each in (x for x in found if not x.domain):
            each.affected[:] = [x for x in each.affected if subjects.domain_of(x) in domains]
    reply = sorted_reply(found)
    if not domains:
        is_incomplete = reply.omitted or facts.read_errors
        reply.unknown.extend([AlertId()] if is_incomplete else _unknown(facts))
    return reply, new_starts


def sorted_reply(problems: Iterable[ClusterProblem]) -> ListProblemsReply:
    """Put the critical problems first, and those that block restarts first among them."""
    ordered = sorted(problems, key=lambda each: (-each.severity, not each.blocks_restarts))
    return ListProblemsReply(
        problems=ordered[:PROBLEMS_MAX],
        omitted=len(ordered[PROBLEMS_MAX:]),
        is_healthy=all(each.severity != CRITICAL for each in ordered),
    )


def _candidates(facts: ProblemFacts, subjects: Subjects, now: float) -> Iterator[Candidate]:
    yield from machine_problems(facts, now)
    yield from workload_problems(facts, subjects, now)
    yield from ingress_problems(facts, now)
    yield from alarm_problems(facts, now)
    yield from job_problems(facts)
    yield from reminders(facts)


def _unknown(facts: ProblemFacts) -> Iterator[AlertId]:
    yield from unknown_alarms(facts)
    yield from unknown_sites(facts)
    yield from unknown_outcomes(facts)

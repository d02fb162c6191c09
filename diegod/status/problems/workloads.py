"""Finds the LRPs and the databases that cannot serve, crash repeatedly, or lack instances."""

import shlex
from collections import defaultdict
from collections.abc import Iterator, Sequence

from diegod.models.cluster.alarms import DATABASE_ALERT
from diegod.models.databases.names import database_command
from diegod.models.hints.lists import listed
from diegod.models.lifecycle.crash_loops import crashes_of, is_looping
from diegod.models.lifecycle.instance_counts import wants_no_instances
from diegod.models.lifecycle.instance_health import has_crashed
from diegod.models.lifecycle.listening import is_loopback_only, listening_problem
from diegod.models.lifecycle.standbys import is_standby
from diegod.models.network.workload_names import name_of
from diegod.models.timestamps import seconds
from diegod.status.problems.facts import (
    CRITICAL,
    RESTART_S,
    WARNING,
    Candidate,
    LrpFacts,
    ProblemFacts,
    alert,
)
from diegod.status.problems.subjects import Subjects, database_subject, lrp_subject
from diegod.status.services import why_unreachable
from diegod.v1.database_pb2 import Database, DatabaseOperation
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import WAITS_FOR_DEPENDENCY, ActualLrp, DesiredLrp, Rollout

CRASH_LOOP, DOWN, SHORT = "crash_loop", "workload_down", "instances_missing"
#: An instance that crashes once is replaced within this time.
FAULT_GRACE_S = 15.0
#: The time for a start or an update during which nothing has failed.
START_GRACE_S = 300.0
_SHORT_ALERT_AFTER_S = 900.0


def is_untroubled(row: ActualLrp) -> bool:
    """Whether the instance serves and has not crashed, so that `LrpFacts` may omit it."""
    has_fault = row.crash_count or row.crashed_at or listening_problem(row.listening)
    is_ordinary = row.presence == ActualLrp.ORDINARY and not (row.stopping or has_fault)
    is_running = row.state == ActualLrp.RUNNING and row.routable
    return is_ordinary and is_running and row.health != ActualLrp.UNHEALTHY


def is_waiting(row: ActualLrp) -> bool:
    """Whether the instance is starting, and nothing has failed."""
    is_starting = row.state in (ActualLrp.UNCLAIMED, ActualLrp.CLAIMED)
    has_fault = row.crash_count or row.crashed_at or row.placement_obstacle or row.stopping
    return is_starting and row.presence == ActualLrp.ORDINARY and not has_fault


def workload_problems(facts: ProblemFacts, subjects: Subjects, now: float) -> Iterator[Candidate]:
    """Yield at most one problem for each LRP: its worst."""
    servers, users = set(), defaultdict[tuple[str, str], list[str]](list)
    for each in (x for x in facts.lrps if not wants_no_instances(x.lrp)):
        lrp, database = each.lrp, subjects.database_of(each.lrp)
        servers.add((lrp.domain, name_of(lrp)))
        for name in each.databases:
            users[lrp.domain, name].append(lrp.app or name_of(lrp))
        if not each.rows and each.omitted >= lrp.instances:
            continue
        if found := _of_crashes(each, now) or _of_instances(each, database, now):
            if database:
                _as_database(found.problem, database)
            yield found
    for database in facts.databases:
        key = database.domain, database.name
        if key in users and key not in servers and not _is_changing(database):
            yield _of_stopped(database, users[key])


def _is_changing(database: Database) -> bool:
    """An operation restarts the server on purpose. One that is stuck is no excuse."""
    return database.operation.state == DatabaseOperation.RUNNING


def _problem(lrp: DesiredLrp, kind: str, text: str, rows: Sequence[ActualLrp]) -> ClusterProblem:
    """`rows` are the affected instances. The first one that has a fault gives the cause."""
    guid = lrp.process_guid
    row = next((each for each in rows if _fault(each, lrp)), None)
    text = f"LRP {guid} {text}"
    why = _fault(row, lrp) if row else "it is still starting"
    quotes_output = row is not None and row.crash_summary and why == row.crash_reason
    return ClusterProblem(
        source="workload",
        kind=kind,
        severity=CRITICAL,
        subject=lrp_subject(lrp),
        about=guid,
        cause=f"{text}: {why}",
        short_cause=f"{text}: {row.crash_summary}" if row and quotes_output else "",
        count=len(rows),
        fix="find the cause",
        command=shlex.join(("diegod", "explain", guid)),
    )


def _fault(row: ActualLrp, lrp: DesiredLrp) -> str:
    if row.state == ActualLrp.UNCLAIMED and row.placement_error:
        return row.placement_error
    if row.state != ActualLrp.RUNNING:
        return row.crash_reason if row.crash_count else row.unready_reason
    return (
        row.unhealthy_reason
        or row.health_reason
        or why_unreachable(lrp, [row])
        or (row.crash_reason if row.routable else row.unready_reason or "it is not ready")
    )


def _serves(row: ActualLrp, lrp: DesiredLrp) -> bool:
    routed = {each.port for each in lrp.routes.http} | {each.port for each in lrp.routes.tcp}
    is_closed = routed & {*row.listening.closed_ports, *row.listening.loopback_ports}
    is_failing = is_closed or row.health == ActualLrp.UNHEALTHY or is_loopback_only(row.listening)
    return row.finished or (row.state == ActualLrp.RUNNING and row.routable and not is_failing)


def _of_crashes(facts: LrpFacts, now: float) -> Candidate | None:
    """The crashes of a new version are a warning while an old one serves."""
    lrp, looping = facts.lrp, [each for each in facts.rows if is_looping(each, now)]
    if not looping:
        return None
    text = f"is in a crash loop: {sum(map(crashes_of, looping))} crashes"
    problem = _problem(lrp, CRASH_LOOP, text, looping)
    problem.alerts.extend(alert("DiegodCrashLoop", lrp.process_guid))
    others = (x for x in facts.rows if not is_looping(x, now) and _serves(x, lrp))
    if lrp.rollout.state != Rollout.DONE and (facts.omitted or any(others)):
        problem.severity = WARNING
    return Candidate(problem, since=min(seconds((x.crashed_at or [x.since])[0]) for x in looping))


def _of_instances(facts: LrpFacts, database: Database | None, now: float) -> Candidate | None:
    lrp, rows, guid = facts.lrp, facts.rows, facts.lrp.process_guid
    if database and _is_changing(database):
        return None
    is_global = lrp.mode == LrpDefinition.GLOBAL
    ordinary = [each for each in rows if each.presence == ActualLrp.ORDINARY]
    wanted = facts.omitted + facts.waiting + len(ordinary) if is_global else lrp.instances
    serving = facts.omitted + sum(_serves(each, lrp) for each in rows)
    standbys = sum(is_standby(each, lrp) for each in rows)
    failing = [each for each in ordinary if not (_serves(each, lrp) or is_standby(each, lrp))]
    is_replicated = database is not None and database.replicas > 1  # it has alarms of its own
    if wanted and not serving and not is_replicated:
        problem = _problem(lrp, DOWN, "cannot serve", failing or ordinary)
        problem.alerts.extend(alert("DiegodWorkloadDown", guid))
        alert_after_s = RESTART_S
    elif serving + standbys < wanted:
        text = f"has {serving + standbys} of {wanted} instances"
        problem, alert_after_s = _problem(lrp, SHORT, text, failing), _SHORT_ALERT_AFTER_S
        problem.severity = WARNING
        problem.alerts.extend(alert("DiegodLrpShort", guid))
    elif closed := [each for each in rows if why_unreachable(lrp, [each])]:
        problem = _problem(lrp, "port_closed", "is unreachable", closed)
        problem.severity = WARNING
        return Candidate(problem, RESTART_S)
    else:
        return None
    is_planned = any(each.stopping and not each.unhealthy_reason for each in rows) or all(
        _is_starting(each, lrp, now) for each in failing
    )
    if is_planned:
        since = max((seconds(each.since) for each in failing), default=now)
        return Candidate(problem, START_GRACE_S, alert_after_s, since)
    times = [*map(_failing_since, failing)]
    return Candidate(problem, FAULT_GRACE_S, alert_after_s, max(times) if all(times) else 0.0)


def _is_starting(row: ActualLrp, lrp: DesiredLrp, now: float) -> bool:
    """Whether an instance that does not serve has had no failure yet."""
    if row.state == ActualLrp.RUNNING:
        is_new = lrp.rollout.state == Rollout.ROLLING or now - seconds(row.since) < RESTART_S
        return is_new and not (row.health == ActualLrp.UNHEALTHY or row.listening.loopback_ports)
    if row.state == ActualLrp.UNCLAIMED and row.placement_obstacle > WAITS_FOR_DEPENDENCY:
        return bool(row.placed_cell_id)
    return not (row.crash_count or has_crashed(row))


def _failing_since(row: ActualLrp) -> float:
    """Return when the instance stopped serving, or 0 if its record does not show that."""
    if row.state == ActualLrp.RUNNING:
        return 0.0
    consecutive = row.crashed_at[-row.crash_count :] if row.crash_count else []
    return seconds([*consecutive, row.since][0])


def _as_database(problem: ClusterProblem, database: Database) -> None:
    """Make the problem of a database's server a problem of that database."""
    about, server = f"{database.domain}/{database.name}", problem.subject
    problem.subject = database_subject(database.domain, database.name)
    problem.affected.append(server)
    problem.command = database_command(database, "logs")
    problem.cause = f"database {about}: {problem.cause}"
    problem.short_cause = problem.short_cause and f"database {about}: {problem.short_cause}"
    if problem.kind == DOWN:
        problem.kind = "database_down"
        problem.alerts[0].name, problem.alerts[0].about = DATABASE_ALERT, f"{about} {problem.kind}"


def _of_stopped(database: Database, users: Sequence[str]) -> Candidate:
    about, kind = f"{database.domain}/{database.name}", "database_stopped"
    state, verb = ("stopped", "lrp start") if database.has_server else ("removed", "db create")
    problem = ClusterProblem(
        source="workload",
        kind=kind,
        severity=CRITICAL,
        subject=database_subject(database.domain, database.name),
        about=about,
        cause=f"database {about} is {state}, but is bound to {listed(sorted({*users}))}",
        fix="stop what is bound to it, or start it",
        command=database_command(database, verb),
        alerts=alert(DATABASE_ALERT, f"{about} {kind}"),
    )
    return Candidate(problem, alert_after_s=RESTART_S)

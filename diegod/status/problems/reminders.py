"""Finds what waits for a user's decision, or was left in a temporary state. All are warnings."""

import shlex
from collections import defaultdict
from collections.abc import Iterator

from diegod.models.hints.lists import listed
from diegod.models.timestamps import seconds
from diegod.status.problems.facts import CLUSTER, WARNING, Candidate, ProblemFacts
from diegod.status.problems.subjects import lrp_subject
from diegod.v1.cluster_pb2 import NameCollision
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import DesiredLrp, Rollout


def reminders(facts: ProblemFacts) -> Iterator[Candidate]:
    status = facts.status
    for each in facts.lrps:
        if not (each.lrp.stopped or each.lrp.removing):
            yield from _of_rollout(each.lrp)
    undesired = defaultdict[str, list[str]](list)
    for row in facts.undesired:
        undesired[row.domain].append(f"{row.process_guid}/{row.index}")
    for domain, names in undesired.items():
        cause = f"domain {domain} is stale: {listed(names)} would be removed if it were fresh"
        found = _reminder("stale_domain", f"domain/{domain}", cause, "check them")
        found.problem.domain, found.problem.command = domain, f"diegod domain show {domain}"
        yield found
    for target in status.maintenance:
        command = shlex.join(("diegod", "route", "maintenance", target, "off"))
        cause = f"{target} is in maintenance mode"
        yield _reminder("maintenance", f"route/{target}", cause, "end it", command)
    for notice in status.notices:
        cell = notice.cell_id
        found = _reminder("cell_notice", f"cell/{cell}", f"cell {cell}: {notice.what}")
        found.problem.about += f" at {notice.at.seconds}"
        yield found._replace(since=seconds(notice.at))
    if status.open_lrps:
        cause = (
            "publish-all is true, so outsiders can reach the host ports or automatic host names of "
            f"{listed(status.open_lrps)}"
        )
        fix = "list them with `diegod doctor` on a machine, and close them"
        yield _reminder("publish_all", CLUSTER, cause, fix, "diegod config set publish-all false")
    yield from map(_of_collision, status.collisions)


def _reminder(kind: str, subject: str, cause: str, fix: str = "", command: str = "") -> Candidate:
    problem = ClusterProblem(
        source="bbs",
        kind=kind,
        severity=WARNING,
        subject=subject,
        about=subject.partition("/")[2],
        cause=cause,
        fix=fix,
        command=command,
    )
    return Candidate(problem)


def _of_rollout(lrp: DesiredLrp) -> Iterator[Candidate]:
    guid, rollout, subject = lrp.process_guid, lrp.rollout, lrp_subject(lrp)
    if rollout.state == Rollout.CANARIES:
        cause = f"LRP {guid}: the canaries of version {lrp.version} are healthy"
        yield _reminder("canaries", subject, cause, "promote them", f"diegod lrp promote {guid}")
    elif rollout.state == Rollout.PAUSED:
        why = f": {rollout.reason}" if rollout.reason else ""
        cause = f"LRP {guid}: the rollout of version {lrp.version} is paused{why}"
        fix = f"resume it with `diegod lrp resume {guid}`, unless its instances fail"
        yield _reminder("rollout_paused", subject, cause, fix, f"diegod explain {guid}")


def _of_collision(collision: NameCollision) -> Candidate:
    name, holders = collision.name, listed(collision.holders)
    if collision.kind == NameCollision.HOST_NAME:
        cause, fix = f"domains {holders} all serve {name}", "remove a route, or allow it"
        command = f"diegod domain hosts DOMAIN --add '{name}'"
        return _reminder("name_collision", f"route/{name}", cause, fix, command)
    cause = f"LRPs {holders} share the name {name}, which resolves to only one of them"
    found = _reminder("name_collision", f"lrp/{collision.holders[0]}", cause, "rename the others")
    found.problem.about = name
    return found

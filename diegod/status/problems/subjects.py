"""Relates the subjects of problems: their domains, what depends on them, and which are previews."""

import shlex
from collections import defaultdict
from collections.abc import Iterator

from diegod.models.databases.names import database_of, trial_name
from diegod.models.network.workload_names import name_of
from diegod.status.problems.facts import ProblemFacts
from diegod.v1.database_pb2 import Database
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import DesiredLrp

#: The next command for a problem that has none of its own, by the type of its subject.
_SHOW = {
    "app": "app show {1} -d {0}",
    "bbs": "bbs status",
    "cell": "cell show {0}",
    "database": "db show {1} -d {0}",
    "lrp": "lrp show {0}",
    "repository": "backup status",
    "router": "route ls",
    "volume": "volume show {0}",
}


def lrp_subject(lrp: DesiredLrp) -> str:
    return f"lrp/{lrp.process_guid}"


def app_subject(domain: str, name: str) -> str:
    return f"app/{domain}/{name}"


def database_subject(domain: str, name: str) -> str:
    return f"database/{domain}/{name}"


class Subjects:
    def __init__(self, facts: ProblemFacts) -> None:
        self._databases = {(each.domain, each.name): each for each in facts.databases}
        self._domains: dict[str, str] = {}
        self._dependents: defaultdict[str, list[str]] = defaultdict(list)
        self._with_data: list[str] = []
        self._previews = {*_previews(facts)}
        for each in facts.databases:
            self._add(database_subject(each.domain, each.name), each.domain)
            trial = f"schedule/{trial_name(each.domain, each.name)}"
            self._add(trial, each.domain, database_subject(each.domain, each.name))
        for volume in facts.volumes:
            name = database_of(volume)
            owner = name and database_subject(volume.domain, name)
            self._add(f"volume/{volume.name}", volume.domain, owner)
            self._with_data.append(f"volume/{volume.name}")
        for schedule in (x for x in facts.schedules if x.app):
            owner = app_subject(schedule.domain, schedule.app)
            self._add(f"schedule/{schedule.name}", schedule.domain, owner)
        for lrp, _, _, databases, _ in facts.lrps:
            self._add_lrp(lrp)
            for name in databases:
                self._dependents[database_subject(lrp.domain, name)].append(lrp_subject(lrp))
        used = (each for each in self._with_data if self._dependents.get(each))
        self._previews |= {x for x in used if self._previews.issuperset(self._dependents[x])}

    def database_of(self, lrp: DesiredLrp) -> Database | None:
        """Return the database whose server this is."""
        found = self._databases.get((lrp.domain, name_of(lrp)))
        return found if found and (found.has_server or found.operation.kind) else None

    def domain_of(self, subject: str) -> str:
        return self._domains.get(subject, "")

    def complete(self, problem: ClusterProblem) -> None:
        """Fill in what follows from the subject. A fault of the backups affects all data."""
        subject = problem.subject
        problem.domain = problem.domain or self.domain_of(subject)
        problem.is_of_preview |= subject in self._previews
        if not problem.command:
            problem.fix = problem.fix or "check the details"
            problem.command = "diegod doctor" if problem.node_id else _show_command(subject)
        is_of_backups = problem.risks_data and subject.startswith("repository/")
        pending = [*problem.affected, *(self._with_data if is_of_backups else ()), subject]
        affected: set[str] = set()
        while pending:
            if (each := pending.pop()) not in affected:
                affected.add(each)
                pending += self._dependents.get(each, ())
        problem.affected[:] = sorted(affected - {subject})

    def _add_lrp(self, lrp: DesiredLrp) -> None:
        subject, owner = lrp_subject(lrp), lrp.app and app_subject(lrp.domain, lrp.app)
        if self.database_of(lrp):
            owner = database_subject(lrp.domain, name_of(lrp))
        if f"service/{lrp.domain}/{name_of(lrp)}" in self._previews:
            self._previews.add(subject)
        self._add(subject, lrp.domain, owner)
        for each in lrp.needs.volumes:
            self._dependents[f"volume/{each.volume}"].append(subject)

    def _add(self, subject: str, domain: str, owner: str = "") -> None:
        self._domains[subject] = domain
        if owner:
            self._domains[owner] = domain
            self._dependents[subject].append(owner)
        if owner in self._previews:
            self._previews.add(subject)


def _show_command(subject: str) -> str:
    kind, _, name = subject.partition("/")
    names = (*name.rsplit("/", 1), "") if kind in ("app", "database") else (name,)
    return f"diegod {_SHOW.get(kind, 'doctor').format(*map(shlex.quote, names))}"


def _previews(facts: ProblemFacts) -> Iterator[str]:
    """An app that expires is a preview that a user has pushed."""
    yield from (app_subject(x.domain, x.name) for x in facts.apps if x.HasField("expires_at"))
    yield from (database_subject(x.domain, x.name) for x in facts.databases if x.is_preview)
    for branch in (each for x in facts.connections for each in x.preview_branches):
        yield app_subject(branch.domain, branch.app)
        for kind, _, name in (each.partition("/") for each in branch.owned):
            if kind in ("volume", "lrp"):
                yield f"volume/{name}" if kind == "volume" else f"service/{branch.domain}/{name}"

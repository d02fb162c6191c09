"""Finds the problems of routers, certificates and sites."""

import shlex
from collections.abc import Iterator

from diegod.models.history.failing import failing_text
from diegod.models.network.certificate_states import ALARMING
from diegod.models.timestamps import seconds
from diegod.status.certificate_texts import error_text, expiry_text
from diegod.status.problems.facts import (
    CLUSTER,
    CRITICAL,
    HOST_FAULT,
    WARNING,
    Candidate,
    ProblemFacts,
    alert,
)
from diegod.status.problems.machines import platform_problem
from diegod.v1.history_pb2 import FailingSite
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate, IngressRouter
from diegod.v1.problem_pb2 import AlertId, ClusterProblem

SITE_FAILING = "site_failing"
_CERTIFICATE_ALERT, _SITE_ALERT = "DiegodHttpsCertificateExpiring", "DiegodSiteFailing"
#: These parts of a router affect only single certificates.
_CERTIFICATE_PARTS = ("acme", "certificates")


def ingress_problems(facts: ProblemFacts, now: float) -> Iterator[Candidate]:
    ingress, status = facts.ingress, facts.status
    is_known = status.bbs.leader_id and not (facts.read_errors or ingress.is_partial)
    if is_known and status.routed_lrps and not ingress.routers:
        cause = "LRPs have routes, but the cluster has no router to serve them"
        problem = platform_problem("router", "no_router", "routes", CLUSTER, cause)
        problem.command = "diegod config set cell.router true"
        problem.alerts.extend(alert(HOST_FAULT, "router/routes no_router"))
        yield Candidate(problem)
    cells = {each.cell_id for each in facts.cells}
    for router in ingress.routers:
        yield from _of_router(router, ingress, "cell" if router.node_id in cells else "router")
    yield from (x for each in ingress.certificates for x in _of_certificate(each, now))
    yield from (_of_site(each, now) for each in ingress.failing_sites)


def unknown_sites(facts: ProblemFacts) -> Iterator[AlertId]:
    """Only the routers that report show whether a certificate or a site has recovered."""
    if facts.ingress.is_partial or not all(x.is_reporting for x in facts.ingress.routers):
        yield from (AlertId(name=_CERTIFICATE_ALERT), AlertId(name=_SITE_ALERT))
    if facts.ingress.is_partial:
        yield AlertId(name=HOST_FAULT, about="router/")


def _of_router(router: IngressRouter, ingress: GetIngressReply, role: str) -> Iterator[Candidate]:
    name, subject = router.node_id, f"router/{router.node_id}"
    if not router.is_reporting:
        fix = (
            "start its machine, or read `journalctl -u 'diegod-*'` there. If it is "
            f"permanently lost, remove it with `diegod machine rm {name}`"
        )
        cause = f"router {name} is not reporting"
        problem = platform_problem("router", "router_silent", name, subject, cause, fix)
        if not ingress.is_partial:
            problem.alerts.extend(alert(HOST_FAULT, f"{subject} router_silent"))
        yield Candidate(problem, since=seconds(router.reported_at))
        return
    for each in router.problems:
        cause = f"router {name}: {each.part}: {each.message}"
        problem = platform_problem("emitter", "router_failing", name, subject, cause)
        problem.command = "diegod route ls"
        if each.hostname or each.part in _CERTIFICATE_PARTS:
            problem.kind, problem.severity, problem.blocks_restarts = "route", WARNING, False
            problem.subject = f"route/{each.hostname}" if each.hostname else subject
        else:
            problem.alerts.extend(alert(HOST_FAULT, f"{role}/{name} emitter"))
        yield Candidate(problem)


def _of_certificate(certificate: IngressCertificate, now: float) -> Iterator[Candidate]:
    """An alert has the fingerprint instead of the host name, because every user can read it."""
    name, error = certificate.name, error_text(certificate, now)
    problem = ClusterProblem(
        source="router",
        kind="https_certificate",
        severity=WARNING,
        subject=f"certificate/{name}",
        about=certificate.fingerprint[:16],
        affected=(f"route/{each}" for each in certificate.hostnames),
        command="diegod route ls",
    )
    routers = ", ".join(certificate.router_ids)
    if certificate.state in ALARMING:
        problem.cause = f"the HTTPS certificate {name} {expiry_text(certificate, now)}"
        problem.cause += f": {error}" if error else ""
        is_file = certificate.source == IngressCertificate.FILE
        problem.fix = f"replace its file on {routers}" if is_file else f"read the log of {routers}"
        problem.alerts.extend(alert(_CERTIFICATE_ALERT, problem.about))
        if certificate.state != IngressCertificate.EXPIRING and certificate.hostnames:
            problem.severity = CRITICAL  # browsers reject the site
    elif error:
        result = "renewed" if certificate.HasField("not_after") else "issued"
        problem.cause = f"the HTTPS certificate {name} was not {result}: {error}"
    else:
        return
    yield Candidate(problem)


def _of_site(site: FailingSite, now: float) -> Candidate:
    """The command's period includes some time before the failure."""
    guid, hours = site.process_guid, int(max(0, now - seconds(site.since)) / 3600 + 1.5)
    problem = ClusterProblem(
        source="workload",
        kind=SITE_FAILING,
        severity=CRITICAL,
        subject=f"lrp/{guid}",
        about=guid,
        domain=site.domain,
        cause=f"site {guid}: {failing_text(site)}",
        fix="find the cause",
        command=shlex.join(("diegod", "stats", f"lrp:{guid}", "--since", f"{hours}h")),
        alerts=alert(_SITE_ALERT, guid),
    )
    return Candidate(problem, since=seconds(site.since))

"""The readiness and metrics that each role can report from memory, for /readyz and /metrics.

Metrics that must be measured are in `cell_metrics` and `cluster_metrics`.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from math import inf
from typing import TYPE_CHECKING

from diegod.config.schema import BackupSettings
from diegod.models.cluster.alarms import DEPLOYMENT_KIND, FAILED_OVER_KIND, REBOOT_KIND
from diegod.models.network.certificate_states import alarm_time
from diegod.security.credentials import IdentitySource
from diegod.security.expiry import ExpiryTracker
from diegod.telemetry.health import Figure, Health, Measured
from diegod.v1.ingress_pb2 import IngressCertificate

if TYPE_CHECKING:  # a process imports only the role that it runs
    from diegod.cellruntime.agent import AgentStatus
    from diegod.raftbbs.member import Member
    from diegod.router.service import RouterStatus
    from diegod.rpc.traffic import Counts
    from diegod.scheduler.brain import BrainStatus

#: A role calls this when it is ready, and passes a function that returns its health.
Ready = Callable[[Callable[[], Health]], None]
_HOUR_S = 3600.0
Measure = Callable[[], Awaitable[Sequence[Measured]]]


def of_certificates(
    source: IdentitySource, callers: ExpiryTracker | None = None
) -> Iterator[Figure]:
    """Yield the certificate expiry of this process, and of the cells and brains that call it."""
    own = source.current
    ends = {str(each): end for each, end in callers.known().items()} if callers else {}
    ends[str(own.principal)] = own.not_after_s
    if own.ca_not_after_s < inf:
        ends["ca"] = own.ca_not_after_s
    for whose, not_after_s in sorted(ends.items()):
        yield Figure(
            "certificate_expiry_timestamp_seconds",
            not_after_s,
            "Unix time at which a role's certificate or its CA expires",
            {"certificate": whose},
        )


def of_member(
    member: "Member",
    source: IdentitySource,
    callers: ExpiryTracker,
    backup: BackupSettings,
) -> Health:
    """Return a member's health.

    It is ready if it knows a leader, because only then can it serve reads and forward writes.
    """
    known, load = member.leadership, member.load
    return Health(
        "" if known.leader_id else "no BBS leader is known",
        (
            Figure("bbs_leader", float(known.leads), "1 on the Raft leader"),
            Figure("bbs_term", known.term, "current Raft term"),
            Figure("bbs_commit_index", known.commit_index, "index of the last committed log entry"),
            Figure("bbs_applied_index", known.applied_index, "index of the last applied log entry"),
            Figure("bbs_revision", member.feed.revision, "revision of the last published change"),
            Figure("bbs_watches", len(member.feed), "open watch streams"),
            Figure("bbs_queued_writes", load.queued_writes, "writes waiting to be committed"),
            Figure(
                "bbs_store_bytes", member.environment.used_bytes(), "size of the store's used pages"
            ),
            Figure("bbs_free_disk_bytes", member.free_disk_bytes, "free space on the store's disk"),
            *_of_host_alarms(member),
            Figure(
                "backup_damage_alarms",
                sum(each.kind == "backup_damaged" for each in member.own_alarms),
                "alarms about damaged backups and failed rehearsals",
            ),
            Figure(
                "database_alarms",
                sum(
                    bool(x.domain) and x.kind not in (DEPLOYMENT_KIND, FAILED_OVER_KIND)
                    for x in member.own_alarms
                ),
                "alarms about the databases of `diegod db`",
            ),
            Figure(
                "database_failovers",
                sum(each.kind == FAILED_OVER_KIND for each in member.own_alarms),
                "recent unplanned failovers of replicated databases, on the leader",
            ),
            Figure(
                "deployment_alarms",
                sum(each.kind == DEPLOYMENT_KIND for each in member.own_alarms),
                "alarms about deployments from Git, on the leader",
            ),
            Figure(
                "failing_sites",
                len(member.failing_sites),
                "LRPs with a sustained high share of 5xx responses, on the leader",
            ),
            Figure("bbs_alarms", len(member.alarms), "alarms of this member in `diegod status`"),
            Figure(
                "bbs_unapplied_entries",
                load.backlog_entries,
                "log entries not yet applied, committed or not",
            ),
            member.write_durations.histogram(
                "bbs_write_duration_seconds",
                "time from a write's arrival until a majority has stored it",
            ),
            *_lags(member),
            *_backups(member, backup),
            *of_certificates(source, callers),
        ),
    )


def _lags(member: "Member") -> Iterator[Figure]:
    """Yield each follower's replication lag, which only the leader knows."""
    known = member.leadership
    for other in member.members.members if known.leads else ():
        if other.member_id != member.identity.member_id:
            lag = max(0, known.log_last - known.matches.get(other.member_id, 0))
            yield Figure(
                "bbs_follower_lag_entries",
                lag,
                "log entries that a follower is behind, as seen by the leader",
                {"member": other.member_id},
            )


def _backups(member: "Member", backup: BackupSettings) -> Iterator[Figure]:
    local = (backup.every_h * _HOUR_S, member.backup_taken_at)
    if schedule := local if backup.directory else member.offsite_schedule():
        every_s, taken_at = schedule
        yield Figure("bbs_backup_interval_seconds", every_s, "interval between automatic backups")
        yield Figure(
            "bbs_backup_timestamp_seconds",
            taken_at,
            "Unix time of the last verified automatic backup, or 0 if there is none",
        )


def of_brain(status: "BrainStatus", source: IdentitySource, measure: Measure) -> Health:
    """Return a brain's health.

    A standby brain is ready too, because it takes over when the active brain's lock expires.
    """
    return Health(
        "",
        (
            Figure("brain_active", float(status.active), "1 on the brain that holds the lock"),
            Figure(
                "brain_revision", status.revision, "revision of the last change the brain received"
            ),
            Figure(
                "brain_decisions_in_flight",
                status.in_flight,
                "decisions sent but not yet confirmed",
            ),
            Figure("brain_waiting", status.waiting, "tasks and instances without a placement"),
            Figure("brain_present_cells", status.present_cells, "cells that hold their lease"),
            Figure("brain_missing_cells", status.missing_cells, "cells whose lease has expired"),
            Figure("brain_callbacks_in_flight", status.posting, "callbacks that are being posted"),
            Figure("brain_schedules", status.schedules, "task schedules"),
            Figure(
                "brain_lock_left_seconds",
                status.lease_left_s,
                "time until the brain's lock expires",
            ),
            Figure("brain_placements_total", status.placements, "placements that the BBS accepted"),
            Figure(
                "brain_mass_loss",
                float(status.mass_loss),
                "1 while a mass loss of cells pauses repairs",
            ),
            *of_certificates(source),
        ),
        measure,
    )


def _of_host_alarms(member: "Member") -> Iterator[Figure]:
    """Yield the host alarm counts.

    Without alarms there is one series with empty labels, so that the metric always exists.
    """
    faults = (each for each in member.own_alarms if each.is_host_fault and each.kind != REBOOT_KIND)
    counts = Counter((each.about, each.kind) for each in faults)
    for (about, kind), count in sorted(counts.items()) or [(("", ""), 0)]:
        labels = {"about": about, "kind": kind}
        yield Figure("host_alarms", count, "alarms about cells and routers", labels)


def of_cell(
    status: "AgentStatus",
    source: IdentitySource,
    measure: Measure,
    https: Sequence[IngressCertificate] = (),
) -> Health:
    """Return a cell's health.

    It is ready while it can accept new workloads. `https` has the certificates of its router.
    """
    problem = "" if status.registered else "the cell is not registered"
    if status.registered and not status.lease_held:
        problem = "the cell's lease has expired"
    states = Counter(str(container.state) for container in status.containers)
    return Health(
        problem,
        (
            Figure("cell_containers", len(status.containers), "containers in any state"),
            Figure("cell_running_containers", states["running"], "running containers"),
            Figure("cell_used_memory_mb", status.used.memory_mb, "memory reserved for containers"),
            Figure("cell_used_disk_mb", status.used.disk_mb, "disk space reserved for containers"),
            Figure(
                "cell_incarnation", status.incarnation, "number of times this cell has registered"
            ),
            Figure("cell_lease_held", float(status.lease_held), "1 while the cell holds its lease"),
            Figure("cell_starts_total", status.starts, "containers started"),
            Figure("cell_crashes_total", status.crashes, "LRP instances that crashed on this cell"),
            *_by_state(states),
            *_of_https(https),
            *of_certificates(source),
        ),
        measure,
    )


def _by_state(states: Counter[str]) -> Iterator[Figure]:
    for state, count in sorted(states.items()):
        yield Figure("cell_state_containers", count, "containers in each state", {"state": state})


def of_router(status: "RouterStatus", source: IdentitySource, traffic: "Counts") -> Health:
    """Return a router's health. It is ready when it has applied the cluster's routes."""
    problems = [f"{name}: {problem}" for name, problem in status.problems.items() if problem]
    if not status.knows_services:
        problems = ["the router has not received the list of services yet"]
    return Health(
        "; ".join(problems),
        (
            Figure("router_http_routes", status.http_routes, "active HTTP routes"),
            Figure("router_tcp_routes", status.tcp_routes, "active TCP routes"),
            Figure(
                "router_emitters_failing", len(problems), "route emitters that report a problem"
            ),
            *_of_requests(traffic),
            *_of_https(status.certificates),
            *of_certificates(source),
        ),
    )


def _of_https(certificates: Sequence[IngressCertificate]) -> Iterator[Figure]:
    """Yield the metrics of HTTPS certificates.

    Of certificates with the same name and source, the one that expires first is reported.
    """
    groups: dict[tuple[str, str], list[IngressCertificate]] = {}
    for each in certificates:
        source = IngressCertificate.Source.Name(each.source).lower()
        groups.setdefault((each.name, source), []).append(each)
    for (name, source), group in sorted(groups.items()):
        labels = {"certificate": name, "source": source}
        if source == "acme":
            yield Figure(
                "https_certificate_order_failing",
                float(any(each.last_error for each in group)),
                "1 if the last ACME order of a certificate failed",
                labels,
            )
        if issued := [(e.not_after.seconds, e.not_before.seconds) for e in group if e.fingerprint]:
            not_after_s, not_before_s = min(issued)
            yield Figure(
                "https_certificate_expiry_timestamp_seconds",
                not_after_s,
                "Unix time at which a served HTTPS certificate expires",
                labels,
            )
            yield Figure(
                "https_certificate_alarm_timestamp_seconds",
                alarm_time(not_before_s, not_after_s),
                "Unix time from which a served HTTPS certificate counts as expiring",
                labels,
            )


def _of_requests(traffic: "Counts") -> Iterator[Figure]:
    for guid, counts in sorted(traffic.items()):
        lrp = {"lrp": guid}
        answered_s = counts.answered_ms / 1000
        yield Figure(
            "route_requests_total", counts.requests, "external requests routed to an LRP", lrp
        )
        yield Figure(
            "route_failed_requests_total",
            counts.failed,
            "requests with a 5xx response or no response",
            lrp,
        )
        yield Figure(
            "route_answer_seconds_total",
            answered_s,
            "total time until an LRP's responses started",
            lrp,
        )

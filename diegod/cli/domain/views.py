"""Formats domains and their allow rules for output."""

from typing import TYPE_CHECKING

from diegod.models.network.allow_rules import rule_text
from diegod.models.timestamps import seconds
from diegod.specs.json_form import json_form
from diegod.v1.domain_pb2 import DomainStatus
from diegod.v1.record_pb2 import AllowRule, Domain
from diegod.views.records import since
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    pass


def freshness_text(status: DomainStatus, now: float) -> str:
    """Describe how long the domain stays fresh, or how long it has been stale."""
    domain = status.domain
    if not status.fresh:
        lapsed = since(domain.fresh_until, now)
        return f"stale for {lapsed}" if lapsed else "stale"
    if not domain.HasField("fresh_until"):
        return "always fresh"
    left = seconds(domain.fresh_until) - now
    return f"fresh for {max(0, round(left))} s more"


def domain_view(now: float) -> RecordView[DomainStatus]:
    return RecordView(
        columns=[
            Column("DOMAIN", lambda d: d.domain.domain),
            Column("FRESH", lambda d: freshness_text(d, now)),
            Column("TTL", lambda d: f"{d.domain.ttl_s} s" if d.domain.ttl_s else ""),
            Column("LRPS", lambda d: str(d.lrps)),
            Column("TASKS", lambda d: str(d.tasks)),
            Column("KEPT", lambda d: str(len(d.would_be_removed) or "")),
            Column("ISOLATED", _isolation_column),
            Column("BY", lambda d: d.domain.provenance.by, wide=True),
            Column("REVISION", lambda d: str(d.domain.provenance.revision or ""), wide=True),
        ],
        name=lambda d: d.domain.domain,
        form=json_form,
        nothing="no domains",
    )


def quota_text(status: DomainStatus) -> str:
    """Describe the usage of each limit that is set."""
    quota, used = status.quota, status.used
    parts = [
        f"{used.memory_mb} of {quota.memory_mb} MB" if quota.memory_mb else "",
        f"{used.instances} of {quota.instances} instances" if quota.instances else "",
        f"{used.tasks_pending} of {quota.tasks_pending} pending tasks"
        if quota.tasks_pending
        else "",
        f"priority up to {quota.max_priority}" if quota.HasField("max_priority") else "",
    ]
    return ", ".join(part for part in parts if part) or "no limit"


def _isolation_column(status: DomainStatus) -> str:
    if status.domain.confined:
        return "yes, confined" if status.isolated else "no, confined"
    return "yes" if status.isolated else ""


def isolation_text(status: DomainStatus) -> str:
    if status.domain.HasField("isolated"):
        return "yes" if status.isolated else "no"
    if status.isolated:
        return "yes, by default"
    if status.domain.open_since_upgrade:
        return "no, as before the upgrade"
    return "no, because not every node can enforce it"


def rule_view() -> RecordView[tuple[str, AllowRule]]:
    """The view of an allow rule, with the name of the domain that it opens."""
    return RecordView(
        columns=[
            Column("FROM", lambda r: r[1].from_domain),
            Column("TO", lambda r: r[0]),
            Column("SERVICE", lambda r: r[1].service or "all"),
            Column("PORT", lambda r: str(r[1].port or "declared")),
        ],
        name=lambda r: rule_text(*r),
        form=lambda r: {"to_domain": r[0], **json_form(r[1])},
        nothing="no allow rules",
    )


def row_view() -> RecordView[Domain]:
    return RecordView(columns=[], name=lambda d: d.domain, form=json_form)

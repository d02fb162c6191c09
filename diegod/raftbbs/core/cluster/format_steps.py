"""Raises the cluster format, and retains an earlier default for the workloads that rely on it."""

from collections.abc import Iterator

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.raftbbs.core.cluster.isolation_default import isolating_members
from diegod.raftbbs.core.decision import Decision, FormatRaised, Refused, RowChange
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.resources.domains import stored_domain
from diegod.raftbbs.core.view import CommandContext, View
from diegod.v1.record_pb2 import Domain


def raise_format(view: View, command: c.RaiseFormat, context: CommandContext) -> Decision:
    """Raise the format by one step, so that no step's migration is skipped."""
    now = view.cluster_format()
    if command.cluster_format != now + 1:
        return Refused(
            Reason.INVALID_REQUEST,
            f"the cluster has format {now}, so it can only be raised to {now + 1}, not to "
            f"{command.cluster_format}",
        )
    # For 0.6 only: its domains are open, and their workloads can rely on that.
    if command.cluster_format == FORMAT_8 and not isolating_members(view):
        return FormatRaised(FORMAT_8, tuple(_keep_domains_open(view, context)))
    return FormatRaised(command.cluster_format)


def _keep_domains_open(view: View, context: CommandContext) -> Iterator[RowChange]:
    """Exempt the existing domains from the default isolation. Most of them have no record yet."""
    for name in sorted(view.workload_domains().union(row.domain for row in view.scan(Domain))):
        old, domain = view.domain(name), view.domain(name) or Domain(domain=name)
        if not domain.HasField("isolated"):
            domain.open_since_upgrade = True
            yield from stored_domain(old, domain, context).changes

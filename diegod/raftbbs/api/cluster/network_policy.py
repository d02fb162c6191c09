"""Builds the `NetworkPolicy` from the replicated state.

The result can differ only after a change to a `Domain` or to the cluster format. A change of
`[network] isolate_domains` also changes the record of the default domain.
"""

from diegod.models.network.allow_rules import has_access_settings
from diegod.raftbbs.core.cluster.isolation_default import isolating_members
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.store.state import StateView
from diegod.v1.record_pb2 import Domain, NetworkPolicy


def network_policy(state: StateView) -> NetworkPolicy:
    """Build the policy from all domains. The service feed adds `closed_host_ports`."""
    policy = default_policy(state)
    for row in filter(has_access_settings, state.scan(Domain)):
        policy.domains.add(
            domain=row.domain,
            isolated=row.isolated if row.HasField("isolated") else None,
            allow_rules=row.allow_rules,
            confined=row.confined,
            open_since_upgrade=row.open_since_upgrade,
        )
    return policy


def default_policy(state: StateView) -> NetworkPolicy:
    """Return the policy for the domains that have no record."""
    return NetworkPolicy(
        isolate_by_default=bool(isolating_members(state)),
        # For 0.6 only: its members do not isolate new domains.
        isolate_new_domains=state.cluster_format() >= FORMAT_8,
    )

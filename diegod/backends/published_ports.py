"""Port checks, rules and conntrack cleanup for backends that publish ports with nftables."""

from diegod.oci.network.published_ports import (
    Published,
    Target,
    claim,
    forget_udp_flows,
    relays,
    require_free,
    rules,
)

__all__ = ["Published", "Target", "claim", "forget_udp_flows", "relays", "require_free", "rules"]

"""Decides whether members that run different releases are compatible. It does no I/O.

The cluster format defines what is written to the log. It is part of the state, and a command raises
it once every member can read the next format (`raftbbs.tick`). The first frame of a connection (the
hello) states the cluster format as the sender knows it (`store_format`), and the highest format
that the sender can read (`readable_format`).

A leader that runs diegod's first release reads the field `format_max` instead of `readable_format`.
Such a leader would raise the cluster format even beyond what it can read itself, and then fail. So
`format_max` never exceeds the format that the first release reads.

The file format of a store is independent of the cluster format (`store.migration`).
"""

from diegod.internal.v1.raft_pb2 import RaftHello
from diegod.raftbbs.store.counters import CLUSTER_FORMAT


def readable_format(hello: RaftHello) -> int:
    """Return the highest format that the sender of the hello can read."""
    return max(hello.store_format, hello.format_max, hello.readable_format)


def compatibility_error(hello: RaftHello, cluster_format: int) -> str:
    """Return why the peer's release is incompatible with this member's cluster, or ""."""
    if readable_format(hello) < cluster_format:
        return (
            f"it supports formats up to {readable_format(hello)}, but the cluster uses format "
            f"{cluster_format}: upgrade diegod on that member"
        )
    if hello.store_format > CLUSTER_FORMAT:
        return (
            f"it reports cluster format {hello.store_format}, but this version supports "
            f"formats up to {CLUSTER_FORMAT}: upgrade diegod on this member"
        )
    return ""

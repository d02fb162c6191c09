"""Decides whether members that run different releases are compatible. It does no I/O.

The cluster format defines what is written to the log. It is part of the state, and a command raises
it once every member can read the next format (`raftbbs.tick`). The first frame of a connection (the
hello) states the cluster format as the sender knows it (`store_format`), and the highest format
that the sender can read (`readable_format`).

The file format of a store is independent of the cluster format (`store.envelope`).
"""

from diegod.internal.v1.raft_pb2 import RaftHello
from diegod.models.cluster.oldest_release import OLDEST_FORMAT, OLDEST_RELEASE
from diegod.raftbbs.store.counters import CLUSTER_FORMAT


def compatibility_error(hello: RaftHello, cluster_format: int) -> str:
    """Return why the peer's release is incompatible with this member's cluster, or ""."""
    if hello.readable_format < OLDEST_FORMAT:
        return f"it is older than diegod {OLDEST_RELEASE}: install that release on it first"
    if hello.readable_format < cluster_format:
        return (
            f"it supports formats up to {hello.readable_format}, but the cluster uses format "
            f"{cluster_format}: upgrade diegod on that member"
        )
    if hello.store_format > CLUSTER_FORMAT:
        return (
            f"it reports cluster format {hello.store_format}, but this version supports "
            f"formats up to {CLUSTER_FORMAT}: upgrade diegod on this member"
        )
    return ""

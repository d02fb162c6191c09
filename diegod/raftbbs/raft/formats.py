"""Decides whether members of different releases are compatible. Pure.

The cluster format defines what is written to the log. It is part of the state, and a command raises
it once every member can read the next format (`raftbbs.tick`). A hello states the cluster format as
the sender knows it (`store_format`) and the highest format that it can read (`readable_format`). A
leader of the first release uses `format_max` instead. It does not check that it can read that
format itself, and would raise the format and then fail. So `format_max` never exceeds the format
that the first release reads.

Does not belong here: the format of a store's own file, which no other member reads.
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

"""Decides when a member may create the store, and whether a failover would work. Pure."""

from collections.abc import Collection, Mapping
from enum import StrEnum
from typing import Any, NamedTuple

from diegod.database_tools.layout import MEMBERS

#: A standby that has less WAL left to replay has caught up.
LAG_BYTES_MAX = 64 << 20


class MemberState(StrEnum):
    UNREACHABLE = "unreachable"
    EMPTY = "empty"  # it has never had data
    ALONE = "alone"  # it was converted, and would create a new store if it restarted now
    BEHIND = "behind"
    CURRENT = "current"  # it votes in the store, and is the primary or has caught up


class StreamingStandby(NamedTuple):
    is_synchronous: bool
    lag_bytes: int  # not replayed yet
    flushed: int = 0  # the WAL position that it has acknowledged


def member_name(index: int) -> str:
    return f"member{index}"


def may_create_store(index: int, others: Collection[MemberState]) -> bool:
    """Whether this member may create the store.

    An unreachable member could be the primary, so an empty directory alone proves nothing.
    """
    return index == 0 and {*others} == {MemberState.EMPTY}


def may_join_store(others: Collection[MemberState]) -> bool:
    return {*others} <= {MemberState.BEHIND, MemberState.CURRENT}


def has_caught_up(member: Mapping[str, Any]) -> bool:
    """Whether `member`, an entry of Patroni's /cluster, has caught up."""
    if member["role"] == "leader":
        return bool(member["state"] == "running")
    lag = member.get("lag")
    return member["state"] == "streaming" and isinstance(lag, int) and lag <= LAG_BYTES_MAX


def has_candidate(cluster: Mapping[str, Any]) -> bool:
    """Whether Patroni could promote a standby, according to its /cluster.

    A member is listed only while it can renew its lease in etcd.
    """
    standbys = [each for each in cluster["members"] if each["role"] != "leader"]
    is_up = sum(each["state"] in ("running", "streaming") for each in standbys) >= MEMBERS - 1
    return is_up and not cluster.get("pause") and "sync_standby" in {x["role"] for x in standbys}


def replication_report(
    primary: int,
    others: Mapping[int, MemberState],
    streaming: Mapping[str, StreamingStandby],
    candidates: Collection[str],
    config: Mapping[str, Any],
    slow: str = "",
) -> dict[str, Any]:
    """Return a `ReplicationReport`. `candidates` are the members that Patroni may promote.

    `slow` is the name of an excluded standby.
    """
    members: list[dict[str, Any]] = [{"index": primary, "role": "PRIMARY"}]
    obstacles = []
    for index, state in others.items():
        standby = streaming.get(member_name(index))
        if standby is None or state is MemberState.UNREACHABLE:
            members.append({"index": index})
        else:
            is_candidate = standby.is_synchronous and member_name(index) in candidates
            role = "SYNCHRONOUS" if is_candidate else "STANDBY"
            members.append({"index": index, "role": role, "lag_bytes": standby.lag_bytes})
        if member_name(index) == slow:
            members[-1]["is_slow"] = True
            obstacles.append(f"member {index} is too slow")
        elif state is MemberState.UNREACHABLE:
            obstacles.append(f"member {index} is unreachable")
        elif standby is None or state is not MemberState.CURRENT:
            obstacles.append(f"member {index} has not caught up")
    if config.get("pause"):
        obstacles.append("Patroni is paused")
    if not (config.get("synchronous_mode") and config.get("synchronous_mode_strict")):
        obstacles.append("strict synchronous mode is off")
    elif not slow and any(each.get("role") == "STANDBY" for each in members):
        obstacles.append("a standby is not synchronous")
    return {"members": members, "failover_obstacle": "; ".join(obstacles)}

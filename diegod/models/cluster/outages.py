"""Cluster outages, and how they extend the deadlines of tasks and LRPs.

Without a quorum, nothing can be started, moved or stopped, so the duration of an outage does not
count against a deadline. Events that follow the wall clock (scheduled runs, the expiry of records)
are not delayed.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from diegod.models.timestamps import NS_PER_S, seconds, stamp
from diegod.v1 import event_pb2 as api


@dataclass(frozen=True, slots=True)
class Standstill:
    """An outage of the cluster. The times are in seconds, on the BBS's replicated clock."""

    began_at: float
    ended_at: float


def deadline(since: float, after_s: float, standstills: Sequence[Standstill]) -> float:
    """Return the time `after_s` seconds after `since`, not counting the time of outages.

    `standstills` are the outages, and must be sorted oldest first.
    """
    at = since + after_s
    for each in standstills:
        began_at = max(each.began_at, since)
        if began_at < min(at, each.ended_at):
            at += each.ended_at - began_at
    return at


def to_messages(standstills: Iterable[Standstill]) -> list[api.Standstill]:
    """Convert outages to API messages."""
    return [
        api.Standstill(
            began_at=stamp(round(each.began_at * NS_PER_S)),
            ended_at=stamp(round(each.ended_at * NS_PER_S)),
        )
        for each in standstills
    ]


def from_messages(messages: Iterable[api.Standstill]) -> list[Standstill]:
    return [Standstill(seconds(each.began_at), seconds(each.ended_at)) for each in messages]

"""Detects whether rows of some kinds have changed, so that a caller can skip scanning them."""

from diegod.raftbbs.feed import Feed
from diegod.raftbbs.store.state import StateView


class ChangeDetector:
    def __init__(self, feed: Feed, *kinds: str) -> None:
        """`kinds` are names of fields in `Change.row`."""
        self._feed = feed
        self._kinds = kinds
        self._revision = -1

    def may_have_changed(self, state: StateView) -> bool:
        """Compare with the state of the previous call. The first call returns True."""
        counters, before = state.counters(), self._revision
        self._revision = counters.revision
        if self._feed.has_changed(self._kinds, before) or counters.revision < before:
            return True
        published = max(before, self._feed.revision)  # a state can be ahead of the feed
        recent = (each.WhichOneof("row") for each in state.changes_after(published))
        return published < counters.compacted or any(each in self._kinds for each in recent)

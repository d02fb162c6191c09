"""Detects whether rows of some kinds have changed, so that a caller can skip scanning them."""

from diegod.raftbbs.store.state import StateView

#: Reading a longer history would cost as much as the scan that it might save.
_REVISIONS_MAX = 1000


class ChangeDetector:
    def __init__(self, *kinds: str) -> None:
        """`kinds` are names of fields in `Change.row`."""
        self._kinds = kinds
        self._revision = -1

    def may_have_changed(self, state: StateView) -> bool:
        """Compare with the state of the previous call. The first call returns True."""
        counters, before = state.counters(), self._revision
        self._revision = counters.revision
        if before < counters.compacted or not 0 <= counters.revision - before <= _REVISIONS_MAX:
            return True
        return any(each.WhichOneof("row") in self._kinds for each in state.changes_after(before))

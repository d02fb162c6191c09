"""Each slot has at most one lease, also across `Leases` objects and crashes."""

import tempfile
from pathlib import Path

from diegod.oci.network.leases import Leases
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

SLOTS = st.integers(2, 5)
HANDLES = st.sampled_from(["t-a-1", "t-b-2", "l-c", "..", "x" * 128])


def test_leased_address_slot_is_still_leased_after_reloading_the_leases(tmp_path: Path) -> None:
    first = Leases(tmp_path / "leases")
    first.open()
    assert first.take(2, "t-a-1")
    again = Leases(tmp_path / "leases")
    again.open()
    assert again.all() == {2: "t-a-1"}
    assert not again.take(2, "t-b-2")


def test_no_slot_is_leased_before_the_lease_directory_exists(tmp_path: Path) -> None:
    leases = Leases(tmp_path / "leases")
    assert leases.all() == {}
    leases.clear()
    leases.release(3)


class LeasesAgainstADict(RuleBasedStateMachine):
    """The directory of symbolic links behaves like a dict from slot to handle."""

    def __init__(self) -> None:
        super().__init__()
        self._directory = tempfile.TemporaryDirectory()
        self.leases = Leases(Path(self._directory.name) / "leases")
        self.leases.open()
        self.model: dict[int, str] = {}

    @rule(slot=SLOTS, handle=HANDLES)
    def take(self, slot: int, handle: str) -> None:
        assert self.leases.take(slot, handle) == (slot not in self.model)
        self.model.setdefault(slot, handle)

    @rule(slot=SLOTS)
    def release(self, slot: int) -> None:
        self.leases.release(slot)
        self.model.pop(slot, None)

    @invariant()
    def same(self) -> None:
        assert self.leases.all() == self.model

    @rule(handle=HANDLES)
    def slots_of(self, handle: str) -> None:
        held = sorted(slot for slot, holder in self.model.items() if holder == handle)
        assert self.leases.slots_of(handle) == held

    def teardown(self) -> None:
        self._directory.cleanup()


TestLeasesAgainstADict = LeasesAgainstADict.TestCase

"""Tracks the elements of the cell's nftables sets, and what has changed since the last write. Pure.

Each service, task and container contributes some elements. Replacing one contribution costs only
its own size, however large the table is.
"""

from collections import Counter
from collections.abc import Hashable, Iterable
from typing import NamedTuple


class Element(NamedTuple):
    set_name: str
    key: str  # in the syntax of nft
    value: str = ""  # in a map


class Elements:
    def __init__(self) -> None:
        self._of_owner: dict[Hashable, frozenset[Element]] = {}
        self._owners: Counter[Element] = Counter()  # two owners may need the same element
        self._added: set[Element] = set()
        self._removed: set[Element] = set()

    def __contains__(self, element: Element) -> bool:
        return element in self._owners

    def all(self) -> Iterable[Element]:
        return self._owners.keys()

    def replace(self, owner: Hashable, elements: Iterable[Element]) -> None:
        before, after = self._of_owner.pop(owner, frozenset()), frozenset(elements)
        added, removed = after - before, before - after
        if after:  # unchanged elements retain their objects, which `_owners` has too
            self._of_owner[owner] = before - removed | added if before else after
        for element in added:
            self._owners[element] += 1
            if self._owners[element] == 1:
                _note(element, self._added, self._removed)
        for element in removed:
            self._owners[element] -= 1
            if not self._owners[element]:
                del self._owners[element]
                _note(element, self._removed, self._added)

    def take_changes(self) -> tuple[set[Element], set[Element]]:
        """Return the elements that were removed and those that were added since the last call."""
        changes = self._removed, self._added
        self._removed, self._added = set(), set()
        return changes


def _note(element: Element, changes: set[Element], opposite: set[Element]) -> None:
    if element in opposite:
        opposite.remove(element)
    else:
        changes.add(element)

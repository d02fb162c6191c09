"""Checks how the pages of a store's file fit together, before LMDB maps them.

LMDB trusts its file. Its pages have no checksums, and one wrong byte can make it abort, read past
the end, return another key's value, or reuse a page that is in use. So this module checks that:

* Both meta pages are from the last two transactions. LMDB uses the later one, so damage to it would
  silently restore the previous state and lose a vote or a log entry. This is detectable because a
  transaction's number is also the last key of its free list.
* Each page of a tree has the right number and type, its nodes fill it, its keys are sorted and
  within the range of its parent, and the counts match. So nothing is missing, and a lookup finds
  everything that a scan finds.
* No page is used twice, or is both used and free. So an intact earlier version of a page, which is
  free, cannot pass for the current one, and a page that is needed is never reused.

Values are not checked here: their envelopes do that (`verification`). Free pages are not read.
"""

import os
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from diegod.raftbbs.store.environment import DATA_FILE
from diegod.raftbbs.store.pages import (
    BIG_VALUE,
    BRANCH,
    INTEGER_KEYS,
    LEAF,
    NO_PAGE,
    TREE_VALUE,
    Meta,
    Page,
    PageFile,
    PagesDamaged,
    PageTree,
    freed_pages,
    in_order,
    number_of,
    parse_tree,
)

_DEPTH_MAX = 32
_META_PAGES = 2


@dataclass(frozen=True)
class Structure:
    """A summary of a valid file: its last transaction, its pages and its tables."""

    transaction: int
    pages: int
    free_pages: tuple[int, ...]
    entries: dict[str, int] = field(default_factory=dict)
    """The number of rows in each table."""


@dataclass(slots=True)
class _Counts:
    """The pages and entries that were found in a tree."""

    branch_pages: int = 0
    leaf_pages: int = 0
    overflow_pages: int = 0
    entries: int = 0


def check(directory: Path) -> Structure:
    """Check the store in a directory. Raise PagesDamaged, or OSError if it cannot be read."""
    descriptor = os.open(directory / DATA_FILE, os.O_RDONLY | os.O_CLOEXEC)
    try:
        file = PageFile(descriptor)
        return _Walk(file, newest(file)).check()
    finally:
        os.close(descriptor)


def newest(file: PageFile) -> Meta:
    """Return the later meta page, after checking that both are from the last two transactions."""
    first, second = file.metas
    if second.free.page_bytes != file.page_bytes:
        raise PagesDamaged("the meta pages specify different page sizes")
    numbers = first.transaction, second.transaction
    if abs(numbers[0] - numbers[1]) != 1 and numbers != (0, 0):
        raise PagesDamaged(
            f"the meta pages have non-consecutive transactions {numbers[0]} and {numbers[1]}"
        )
    for meta in file.metas:
        _check_transaction(file, meta)
    return max(first, second, key=lambda meta: meta.transaction)


def _check_transaction(file: PageFile, meta: Meta) -> None:
    """Check that the free list's last key equals the transaction number in the meta page.

    Each transaction adds the pages that it frees to the free list, with its number as the key. Only
    the first transaction of a file frees no pages.
    """
    if meta.transaction & 1 != meta.number and meta.transaction:
        raise PagesDamaged(f"meta page {meta.number} cannot hold transaction {meta.transaction}")
    freed_last = _last_key(file, meta)
    if freed_last != meta.transaction and not (freed_last == 0 and meta.transaction <= 1):
        raise PagesDamaged(
            f"meta page {meta.number} has transaction {meta.transaction}, but its free list has "
            f"{freed_last}"
        )


def _last_key(file: PageFile, meta: Meta) -> int:
    """Return the last transaction in a free list, or 0 if it is empty."""
    number, depth = meta.free.root, meta.free.depth
    if number == NO_PAGE:
        return 0
    if not 0 < depth <= _DEPTH_MAX:
        raise PagesDamaged(f"the free list has an invalid depth of {depth}")
    for _ in range(depth - 1):
        number = file.node_page(number, BRANCH).sizes[-1]
    return number_of(file.node_page(number, LEAF).keys[-1])


class _Walk:
    """A traversal of all trees in a file, which checks that no page is used twice."""

    def __init__(self, file: PageFile, meta: Meta) -> None:
        self._file = file
        self._meta = meta
        self._marked = bytearray(min(meta.last_page + 1, file.pages))
        self._unwritten: set[int] = set()  # pages that are free and were never written

    def check(self) -> Structure:
        meta = self._meta
        self._mark(0, _META_PAGES)
        freed: list[int] = []
        self._walk("free list", meta.free, lambda page: self._collect_freed(page, freed))
        tables: dict[str, PageTree] = {}
        self._walk("list of tables", meta.main, lambda page: self._collect_tables(page, tables))
        for name, tree in tables.items():
            self._walk(f"table {name}", tree, _reject_subtrees)
        for number in freed:
            self._mark_freed(number)
        if len(self._marked) + len(self._unwritten) != meta.last_page + 1:
            raise PagesDamaged(
                f"the file is truncated: it has {self._file.pages} pages, but its last page should "
                f"be {meta.last_page}"
            )
        entries = {name: tree.entries for name, tree in tables.items()}
        return Structure(meta.transaction, meta.last_page + 1, tuple(freed), entries)

    def _mark(self, number: int, count: int) -> None:
        """Mark pages as used. Raise PagesDamaged if they are out of range or already marked."""
        if number + count > len(self._marked):
            raise PagesDamaged(f"page {number} is beyond the last page of the file")
        if any(self._marked[number : number + count]):
            raise PagesDamaged(f"page {number} is used twice")
        self._marked[number : number + count] = b"\1" * count

    def _mark_freed(self, number: int) -> None:
        if not len(self._marked) <= number <= self._meta.last_page:
            self._mark(number, 1)
        elif number in self._unwritten:
            raise PagesDamaged(f"page {number} is in the free list twice")
        else:
            self._unwritten.add(number)

    def _walk(self, name: str, tree: PageTree, on_leaf: Callable[[Page], None]) -> None:
        """Traverse a tree, and check its recorded counts."""
        counts = _Counts()
        if tree.root != NO_PAGE:
            if not 0 < tree.depth <= _DEPTH_MAX:
                raise PagesDamaged(f"the {name} has an invalid depth of {tree.depth}")
            _TreeWalk(self, tree, counts, on_leaf).descend(tree.root, 1, b"", None)
        elif tree.depth:
            raise PagesDamaged(f"the {name} has no pages, but a depth of {tree.depth}")
        recorded = _Counts(tree.branch_pages, tree.leaf_pages, tree.overflow_pages, tree.entries)
        if counts != recorded:
            raise PagesDamaged(
                f"the {name} does not match its recorded counts ({counts.entries} entries found, "
                f"{recorded.entries} recorded)"
            )

    def _collect_freed(self, page: Page, freed: list[int]) -> None:
        _reject_subtrees(page)
        for position, flags in enumerate(page.flags):
            value = page.value(position)
            if flags & BIG_VALUE:
                value = self._file.big_value(page.value_page(position), page.sizes[position])
            freed.extend(freed_pages(value))

    def _collect_tables(self, page: Page, tables: dict[str, PageTree]) -> None:
        for position, key in enumerate(page.keys):
            name = key.decode(errors="replace")
            tree = parse_tree(page.value(position), name)
            if page.flags[position] != TREE_VALUE or tree.flags:
                raise PagesDamaged(f"the table {name} has an unsupported type")
            tables[name] = tree

    def node_page(self, number: int, kind: int) -> Page:
        self._mark(number, 1)
        return self._file.node_page(number, kind)

    def mark_big_value(self, number: int, size: int) -> int:
        """Mark the overflow pages of a value as used, and return their count."""
        if number >= len(self._marked):
            raise PagesDamaged(f"page {number} is beyond the last page")
        count = self._file.big_value_pages(number, size)
        self._mark(number, count)
        return count


@dataclass(frozen=True, slots=True)
class _TreeWalk:
    """A recursive traversal of one tree."""

    walk: _Walk
    tree: PageTree
    counts: _Counts
    on_leaf: Callable[[Page], None]

    def descend(self, number: int, level: int, low: bytes, high: bytes | None) -> None:
        """Check a page and its descendants, whose keys must be in the range [low, high)."""
        is_leaf = level == self.tree.depth
        page = self.walk.node_page(number, LEAF if is_leaf else BRANCH)
        keys = page.keys
        if self.tree.flags & INTEGER_KEYS:
            keys = [key[::-1] for key in keys]  # little-endian, so that they compare as numbers
        if not is_leaf:
            keys = [low, *keys[1:]]  # the first child holds all keys below the second key
        if not in_order(keys) or keys[0] < low or (high is not None and keys[-1] >= high):
            raise PagesDamaged(f"the keys of page {number} are not in order")
        if is_leaf:
            self._visit_leaf(page)
            return
        self.counts.branch_pages += 1
        for child, begin, end in zip(page.sizes, keys, [*keys[1:], high], strict=True):
            self.descend(child, level + 1, begin, end)

    def _visit_leaf(self, page: Page) -> None:
        self.counts.leaf_pages += 1
        self.counts.entries += len(page.keys)
        if any(page.flags):
            for position, flags in enumerate(page.flags):
                if flags & BIG_VALUE:
                    number, size = page.value_page(position), page.sizes[position]
                    self.counts.overflow_pages += self.walk.mark_big_value(number, size)
        self.on_leaf(page)


def _reject_subtrees(page: Page) -> None:
    if any(flags & ~BIG_VALUE for flags in page.flags):
        raise PagesDamaged(f"page {page.number} has values of an unknown kind")

"""Parses the pages of a store's file one by one, without using LMDB.

The layout is liblmdb's format version 1 on a 64-bit little-endian machine (`mdb.c`). A page starts
with its number, its type and the offsets of its nodes. A node in a leaf page is a key and a value.
A node in a branch page is a key and the child page whose keys start at that key. No byte is
trusted: anything inconsistent raises `PagesDamaged` and never causes an out-of-bounds read. The
references between pages are checked in `structure`.
"""

import os
import struct
from dataclasses import dataclass
from operator import lt

BRANCH, LEAF, OVERFLOW, META = 0x01, 0x02, 0x04, 0x08
BIG_VALUE, TREE_VALUE = 0x01, 0x02
INTEGER_KEYS = 0x08
NO_PAGE = (1 << 64) - 1

_MAGIC, _VERSION = 0xBEEFC0DE, 1
_PAGE = struct.Struct("<QHHHH")  # number, padding, kind, start and end of the free space
_PAGES = struct.Struct("<I")  # an overflow page has its page count instead of the free space
_NODE = struct.Struct("<HHHH")  # low and high half of a size; flags; size of the key
_META = struct.Struct("<IIQQ")  # magic, version, address, map size; two trees follow
_TREE = struct.Struct("<IHHQQQQQ")
_END = struct.Struct("<QQ")  # last page, transaction
_NUMBER = struct.Struct("<Q")
_META_PAGE_BYTES = _PAGE.size + _META.size + 2 * _TREE.size + _END.size
_PAGE_BYTES_MAX = 65536


class PagesDamaged(Exception):  # noqa: N818  # named for the condition
    """The file's pages are not in a state that LMDB can produce. The message names the fault."""


@dataclass(frozen=True, slots=True)
class PageTree:
    """The descriptor of a B-tree, which is stored in a meta page or under its table's name."""

    page_bytes: int  # the file's page size; set only in the descriptor of the free list
    flags: int
    depth: int
    branch_pages: int
    leaf_pages: int
    overflow_pages: int
    entries: int
    root: int


@dataclass(frozen=True, slots=True)
class Meta:
    """A meta page: the trees and the last page of the file after one transaction."""

    number: int
    free: PageTree
    main: PageTree
    last_page: int
    transaction: int


@dataclass(frozen=True, slots=True)
class Page:
    """A branch or leaf page. `sizes` holds value sizes in a leaf, and child pages in a branch."""

    number: int
    content: bytes
    offsets: tuple[int, ...]
    keys: list[bytes]
    flags: list[int]
    sizes: list[int]

    def value(self, position: int) -> bytes:
        """Return a node's value, or the page number of a value that is stored in overflow pages."""
        begin = self.offsets[position] + _NODE.size + len(self.keys[position])
        size = _NUMBER.size if self.flags[position] & BIG_VALUE else self.sizes[position]
        return self.content[begin : begin + size]

    def value_page(self, position: int) -> int:
        """Return the number of the first overflow page of a big value."""
        return int(_NUMBER.unpack(self.value(position))[0])


class PageFile:
    """An LMDB data file whose pages are read on demand."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._size = os.fstat(descriptor).st_size
        first = self._meta(0, 0)
        self.page_bytes = first.free.page_bytes
        self.metas = first, self._meta(1, self.page_bytes)
        self.pages = self._size // self.page_bytes
        """The number of pages in the file. It excludes trailing pages that were never written."""

    def read(self, begin: int, size: int) -> bytes:
        """Read exactly `size` bytes. Raise PagesDamaged if the file is too short."""
        if begin + size > self._size:
            raise PagesDamaged(
                f"the file is truncated or points past its end: it has {self._size} bytes, but "
                f"data is expected at byte {begin}"
            )
        return os.pread(self._descriptor, size, begin)

    def node_page(self, number: int, kind: int) -> Page:
        """Parse a branch or leaf page with its nodes."""
        content = self.read(number * self.page_bytes, self.page_bytes)
        own_number, _, own_kind, free_begin, free_end = _PAGE.unpack_from(content)
        count, odd = divmod(free_begin - _PAGE.size, 2)
        if (own_number, own_kind) != (number, kind) or odd:
            raise PagesDamaged(f"page {number} has an invalid header")
        if count < 1 or not free_begin <= free_end <= self.page_bytes:
            raise PagesDamaged(f"page {number} has no nodes")
        offsets = struct.unpack_from(f"<{count}H", content, _PAGE.size)
        if max(offsets) > self.page_bytes - _NODE.size:
            raise PagesDamaged(f"page {number} has a node beyond its end")
        nodes = [_NODE.unpack_from(content, offset) for offset in offsets]
        ends = [offset + _NODE.size + node[3] for offset, node in zip(offsets, nodes, strict=True)]
        keys = [
            content[offset + _NODE.size : end] for offset, end in zip(offsets, ends, strict=True)
        ]
        if kind == LEAF:
            sizes = [low | high << 16 for low, high, _, _ in nodes]
            flags = [flags for _, _, flags, _ in nodes]
            ends = [
                end + (_NUMBER.size if each & BIG_VALUE else size)
                for end, each, size in zip(ends, flags, sizes, strict=True)
            ]
        else:
            sizes = [low | high << 16 | third << 32 for low, high, third, _ in nodes]
            flags = [0] * count
        self._check_filled(number, offsets, ends, free_end)
        return Page(number, content, offsets, keys, flags, sizes)

    def _check_filled(
        self, number: int, offsets: tuple[int, ...], ends: list[int], free_end: int
    ) -> None:
        """Check that the nodes cover all bytes behind the page's free space, and do not overlap."""
        begins = {*offsets, self.page_bytes}
        rounded = {end + (end & 1) for end in ends}
        if len(begins) != len(offsets) + 1 or begins != rounded | {free_end}:
            raise PagesDamaged(f"page {number} has gaps or overlaps between its nodes")

    def big_value_pages(self, number: int, size: int) -> int:
        """Check the first overflow page of a value of this size, and return its page count."""
        content = self.read(number * self.page_bytes, _PAGE.size)
        own_number, _, kind, _, _ = _PAGE.unpack(content)
        (recorded,) = _PAGES.unpack_from(content, _PAGE.size - _PAGES.size)
        pages = (_PAGE.size - 1 + size) // self.page_bytes + 1
        if (own_number, kind, recorded) != (number, OVERFLOW, pages):
            raise PagesDamaged(f"page {number} is not the start of a value of {size} bytes")
        return pages

    def big_value(self, number: int, size: int) -> bytes:
        return self.read(number * self.page_bytes + _PAGE.size, size)

    def _meta(self, number: int, begin: int) -> Meta:
        content = self.read(begin, _META_PAGE_BYTES)
        own_number, _, kind, _, _ = _PAGE.unpack_from(content)
        magic, version, address, _ = _META.unpack_from(content, _PAGE.size)
        if (own_number, kind, magic, address) != (number, META, _MAGIC, 0):
            raise PagesDamaged(f"meta page {number} is invalid: this is not a diegod store")
        if version != _VERSION:
            raise PagesDamaged(f"meta page {number} has LMDB format {version}, not {_VERSION}")
        trees = _PAGE.size + _META.size
        free = PageTree(*_TREE.unpack_from(content, trees))
        main = PageTree(*_TREE.unpack_from(content, trees + _TREE.size))
        last_page, transaction = _END.unpack_from(content, trees + 2 * _TREE.size)
        size = free.page_bytes
        if size & (size - 1) or not _META_PAGE_BYTES < size <= _PAGE_BYTES_MAX:
            raise PagesDamaged(f"meta page {number} has an invalid page size of {size} bytes")
        if (free.flags, main.flags) != (INTEGER_KEYS, 0) or not 0 < last_page < 1 << 47:
            raise PagesDamaged(f"meta page {number} does not describe a diegod store")
        return Meta(number, free, main, last_page, transaction)


def parse_tree(value: bytes, name: str) -> PageTree:
    """Parse the tree descriptor that is stored under a table's name."""
    if len(value) != _TREE.size:
        raise PagesDamaged(f"the table {name} has an invalid descriptor of {len(value)} bytes")
    return PageTree(*_TREE.unpack(value))


def freed_pages(value: bytes) -> tuple[int, ...]:
    """Parse a value of the free list: the pages that one transaction freed."""
    count = _NUMBER.unpack_from(value)[0] if len(value) >= _NUMBER.size else 0
    if not count < len(value) // _NUMBER.size:
        raise PagesDamaged("the free list has a truncated entry")
    return struct.unpack_from(f"<{count}Q", value, _NUMBER.size)


def number_of(key: bytes) -> int:
    """Parse a key of the free list: the number of a transaction."""
    if len(key) != _NUMBER.size:
        raise PagesDamaged(f"the free list has an invalid key of {len(key)} bytes")
    return int(_NUMBER.unpack(key)[0])


def in_order(keys: list[bytes]) -> bool:
    """Return whether the keys are strictly ascending."""
    return all(map(lt, keys, keys[1:]))

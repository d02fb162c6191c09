"""The encoded rows that one audience of cells receives, in the order of their last change. Pure.

Each row is encoded once, as a `WatchServicesReply` with only that row. Protobuf messages can be
concatenated, so a cell's reply is a join of slices, and no Python code runs per row and cell.
"""

from bisect import bisect_right

_BLANKS_MIN = 64


class RowLog:
    """The latest version of each row. An earlier version is blanked, and compacted later."""

    def __init__(self) -> None:
        self._positions: dict[str, int] = {}  # by key, in ascending order
        self._revisions: list[int] = []
        self._rows: list[bytes] = []

    def __len__(self) -> int:
        return len(self._positions)

    def get(self, key: str) -> bytes | None:
        position = self._positions.get(key)
        return None if position is None else self._rows[position]

    def put(self, key: str, row: bytes, revision: int) -> None:
        self.discard(key)
        self._positions[key] = len(self._rows)
        self._rows.append(row)
        self._revisions.append(revision)

    def discard(self, key: str) -> None:
        if (position := self._positions.pop(key, None)) is not None:
            self._rows[position] = b""
            if len(self._rows) > 2 * len(self._positions) + _BLANKS_MIN:
                self._compact(0)

    def after(self, revision: int) -> list[bytes]:
        return self._rows[bisect_right(self._revisions, revision) :]

    def drop_until(self, revision: int) -> None:
        if first := bisect_right(self._revisions, revision):
            self._compact(first)

    def _compact(self, first: int) -> None:
        kept = {key: at for key, at in self._positions.items() if at >= first}
        self._rows = [self._rows[at] for at in kept.values()]
        self._revisions = [self._revisions[at] for at in kept.values()]
        self._positions = {key: at for at, key in enumerate(kept)}


class FeedTopic:
    def __init__(self) -> None:
        self.revision = 0
        self.rows = RowLog()
        self.removals = RowLog()
        #: For each current row, the encoded row that removes it.
        self.removal_of: dict[str, bytes] = {}

    def put(self, key: str, row: bytes, removal: bytes, revision: int) -> None:
        self.revision = revision
        self.removals.discard(key)
        self.rows.put(key, row, revision)
        self.removal_of[key] = removal

    def remove(self, key: str, revision: int) -> None:
        self.revision = revision
        self.rows.discard(key)
        self.removals.put(key, self.removal_of.pop(key), revision)

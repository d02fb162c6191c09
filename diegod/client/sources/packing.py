"""Packs a source tree into a file layer of several blobs, so that a push sends only changed ones.

Nothing is written to the local disk: the files of a missing blob are read again for the upload.
"""

import bisect
import itertools
import stat
from collections.abc import Iterator, Sequence
from functools import partial

from diegod.client.file_layers import (
    END_OF_ARCHIVE,
    FileLayer,
    LayerEntry,
    PackingError,
    entry_content,
    entry_header,
    layer_of,
    padding,
)
from diegod.client.sources.boundaries import cut_offsets
from diegod.client.sources.tree import SourceError, SourceTree
from diegod.models.definitions import file_layers

#: builders/scripts/hidden.sh reads these files.
_HIDDEN_LIST, _BUILD_ONLY_LIST = ".diegod-hidden", ".diegod-build-only"


def pack_source(tree: SourceTree, domain: str) -> FileLayer:
    """Read the files, and return their layer for `Client.imported_images.add_layer`.

    Raises SourceError. The upload raises PackingError if a file has changed since.
    """
    entries = [*tree.entries]
    for name, paths in ((_HIDDEN_LIST, tree.hidden), (_BUILD_ONLY_LIST, tree.build_only)):
        if listed := "".join(f"./{x}\n" for x in paths).encode("utf-8", "surrogateescape"):
            entries.append(LayerEntry(name, stat.S_IFREG | 0o644, size=len(listed), content=listed))
    try:
        archive = _Archive(entries, domain)
        offsets = (0, *cut_offsets(entries), archive.size)
        blobs = [partial(archive.blob, start, end) for start, end in itertools.pairwise(offsets)]
        return layer_of(blobs, domain)
    except PackingError as error:
        raise SourceError(str(error)) from None


class _Archive:
    """A tar archive of which any range can be read."""

    def __init__(self, entries: Sequence[LayerEntry], domain: str) -> None:
        self._entries = entries
        self._domain = domain
        sizes = (len(entry_header(each)) + each.size + len(padding(each)) for each in entries)
        self._starts = [0, *itertools.accumulate(sizes)]
        self.size = self._starts[-1] + len(END_OF_ARCHIVE)

    def blob(self, start: int, end: int) -> Iterator[bytes]:
        yield file_layers.header(self._domain)
        for number in range(bisect.bisect(self._starts, start) - 1, len(self._entries)):
            if (offset := self._starts[number]) >= end:
                break
            yield from _entry_range(self._entries[number], start - offset, end - offset)
        if end == self.size:
            yield END_OF_ARCHIVE


def _entry_range(entry: LayerEntry, start: int, end: int) -> Iterator[bytes]:
    """The offsets are relative to the entry. A blob never starts or ends in a header or padding."""
    header = entry_header(entry)
    if start <= 0:
        yield header
    start, end = max(0, start - len(header)), end - len(header)
    yield from entry_content(entry, min(end, entry.size), start)
    if end > entry.size:
        yield padding(entry)

"""Explains why a source directory is too large. Pure."""

from collections import Counter
from collections.abc import Callable, Sequence

from diegod.client.file_layers import LayerEntry
from diegod.client.sources.notes import printable
from diegod.models import limits

_SHOWN = 3
#: A subdirectory with this share of its parent is reported instead of the parent.
_DOMINANT_SHARE = 0.9


def too_many_files(entries: Sequence[LayerEntry]) -> str:
    largest = _largest(entries, lambda _: 1)
    shown = ", ".join(f"{path} ({count:,})" for path, count in largest)
    return (
        f"has more than the limit of {limits.SOURCE_FILES_MAX:,} files and directories. The scan "
        f"stopped there, and found the most in {shown}"
    )


def too_many_bytes(entries: Sequence[LayerEntry]) -> str:
    largest = _largest(entries, lambda entry: entry.size)
    shown = ", ".join(f"{path} ({_mib(size)})" for path, size in largest)
    total = _mib(sum(entry.size for entry in entries))
    return (
        f"has {total} to upload, and the limit is {limits.SOURCE_MIB_MAX:,} MiB. Largest: {shown}"
    )


def _mib(size: int) -> str:
    return f"{-(-size >> 20):,} MiB"


def _largest(
    entries: Sequence[LayerEntry], measure: Callable[[LayerEntry], int]
) -> list[tuple[str, int]]:
    totals: Counter[str] = Counter()
    children: dict[str, list[str]] = {}
    for entry in reversed(entries[1:]):  # contents before their directory
        parent = entry.name.rpartition("/")[0]
        totals[entry.name] += measure(entry)
        totals[parent] += totals[entry.name]
        children.setdefault(parent, []).append(entry.name)
    found: list[tuple[str, int]] = []
    for top in sorted(children[""], key=totals.__getitem__, reverse=True)[:_SHOWN]:
        path = top
        while path in children:
            child = max(children[path], key=totals.__getitem__)
            if totals[child] < _DOMINANT_SHARE * totals[top]:
                break
            path = child
        if not found or totals[path] * 100 >= totals[""]:
            found.append((printable(path) + "/" * (path in children), totals[path]))
    return found

"""The result of scanning a source directory. Builders read it as their `Source`."""

import posixpath
import stat
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from diegod.client.file_layers import LayerEntry, PackingError
from diegod.contracts.builder import BuildError
from diegod.models import limits
from diegod.world.text_files import TextError, plain_text, read_bytes

_LINKS_MAX = 40  # as in Linux


class SourceError(PackingError):
    """The directory cannot be uploaded. The message names the path, the cause and the fix."""


@dataclass(frozen=True)
class SourceTree:
    directory: Path
    entries: Sequence[LayerEntry]  # each directory precedes its contents
    notes: Sequence[str] = ()  # sentences for the user about what is not uploaded

    @property
    def size(self) -> int:
        """The total size of the files, in bytes."""
        return sum(entry.size for entry in self.entries)

    def paths(self) -> Collection[str]:
        """Return the paths of all files, and of the symbolic links to uploaded files."""
        return self._paths

    def read_text(self, path: str) -> str | None:
        """Return the text of an uploaded file, or None. Raises BuildError."""
        entry = self._file(path)
        if entry is None:
            return None
        try:
            return plain_text(read_bytes(Path(entry.source), limits.SOURCE_TEXT_MIB_MAX << 20))
        except TextError as error:
            raise BuildError(f"{path}:{error.line}: {error.message}") from None
        except OSError as error:
            raise BuildError(f"cannot read {path}: {error.strerror}") from None

    @cached_property
    def _by_name(self) -> Mapping[str, LayerEntry]:
        return {entry.name: entry for entry in self.entries}

    @cached_property
    def _paths(self) -> Collection[str]:
        files = (e.name for e in self.entries if stat.S_ISREG(e.mode) or self._file(e.name))
        return dict.fromkeys(files).keys()  # ordered, and fast to search

    def _file(self, path: str) -> LayerEntry | None:
        """Follow symbolic links, but only among the uploaded entries."""
        parts, name, links = path.split("/"), "", 0
        while parts:
            child = posixpath.normpath(posixpath.join(name, parts.pop(0)))
            entry = self._by_name.get(child)
            if entry is None:
                return None
            if not stat.S_ISLNK(entry.mode):
                name = child
            elif (links := links + 1) > _LINKS_MAX or entry.source.startswith("/"):
                return None
            else:
                parts[:0] = entry.source.split("/")
        entry = self._by_name[name]
        return entry if stat.S_ISREG(entry.mode) else None

"""The result of scanning a source directory. Builders read it as their `Source`."""

import posixpath
import stat
import zipfile
import zlib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path, PurePosixPath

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
    checkout_problems: Sequence[str] = ()  # sentences about files that git has not downloaded
    omitted: Sequence[str] = ()  # paths that are not uploaded, without the contents of directories
    hidden: Collection[str] = ()  # uploaded files that .dockerignore lists. No site serves them
    build_only: Collection[str] = ()  # those of them that git does not track. The image omits them
    private_data: Sequence[str] = ()  # uploaded env files, private keys and dumps

    @property
    def size(self) -> int:
        """The total size of the files, in bytes."""
        return sum(entry.size for entry in self.entries)

    def paths(self) -> Collection[str]:
        """Return the paths of all files, and of the symbolic links to uploaded files."""
        return self._paths

    def may_contain(self, path: str) -> bool:
        """Whether a file or directory is uploaded, or its path passes through a symbolic link."""
        parents = (self._by_name.get(str(each)) for each in PurePosixPath(path).parents)
        return not path or path in self._by_name or any(e and stat.S_ISLNK(e.mode) for e in parents)

    def read_text(self, path: str) -> str | None:
        """Return the text of an uploaded file, or None. Raises BuildError."""
        archive, _, member = path.partition("!/")
        entry = self._file(path) or (self._file(archive) if member else None)
        if entry is None:
            return None
        try:
            if path not in self._paths and member:
                return _archived_text(entry, member)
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


def is_java_archive(path: Path) -> bool:
    """Whether the path is a .jar or .war file, which can be pushed in place of a directory."""
    return path.suffix in (".jar", ".war") and path.is_file()


def _archived_text(entry: LayerEntry, member: str) -> str | None:
    try:
        with zipfile.ZipFile(entry.source) as archive, archive.open(member) as file:
            content = file.read(limits.SOURCE_TEXT_MIB_MAX << 20)
    except KeyError:
        return None
    except (zipfile.BadZipFile, zlib.error, EOFError, RuntimeError, ValueError) as error:
        raise BuildError(f"{entry.name} is not a valid archive ({error}). Build it again") from None
    return content.decode(errors="replace").replace("\r\n", "\n")

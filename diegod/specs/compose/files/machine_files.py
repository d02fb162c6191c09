"""Reads the local files and directories that a Compose file refers to.

Every method raises ComposeError with a message for the user. Nothing is written. Everything read
counts against the project's budget, which raises ExpansionError.
"""

import sys
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

from diegod.models import limits
from diegod.specs.compose.files.parts import ComposeError
from diegod.specs.expansion import ExpansionBudget
from diegod.specs.files import STDIN
from diegod.world.text_files import TextError, bounded, decoded, read_bytes

_INLINE_BYTES_MAX = 128 * limits.KIB


class SourceKind(StrEnum):
    """The file type of a local path."""

    MISSING = "missing"
    FILE = "file"
    FOLDER = "folder"
    OTHER = "other"  # a socket, a device


@dataclass(frozen=True)
class MachineFiles:
    """Reads local files. A relative path starts at the directory that is passed with it."""

    home: str = ""
    budget: ExpansionBudget = field(default_factory=ExpansionBudget)  # of the whole project

    def path(self, folder: str, name: str) -> Path:
        """Return the absolute path, with `~` and `..` resolved. Raises ComposeError."""
        if name == "~" or name.startswith("~/"):
            name = self.home + name[1:]
        if "\0" in name:
            raise ComposeError("a path must not contain a NUL character")
        parts: list[str] = []
        for part in (Path.cwd() / folder / name).parts[1:]:
            parts = parts[:-1] if part == ".." else [*parts, part]
        return Path("/", *parts)

    def kind(self, path: Path) -> SourceKind:
        try:
            if path.is_dir():
                return SourceKind.FOLDER
            if path.is_file():
                return SourceKind.FILE
            return SourceKind.OTHER if path.exists() else SourceKind.MISSING
        except OSError as error:
            raise ComposeError(_why(path, error)) from None

    def content(self, path: Path, bytes_max: int = limits.DEFINITION_BYTES_MAX) -> bytes:
        try:
            content = read_bytes(path, bytes_max)
        except TextError as error:
            raise ComposeError(f"{path} {error.message}") from None
        except OSError as error:
            raise ComposeError(_why(path, error)) from None
        self.budget.spend(len(content))
        return content

    def text(self, path: Path, bytes_max: int = limits.DEFINITION_BYTES_MAX) -> str:
        """Read a text file, accepting any byte order mark and line endings."""
        content = self.content(path, bytes_max)
        try:
            return decoded(content)
        except TextError as error:
            raise ComposeError(f"{path}:{error.line} {error.message}") from None

    def given(self, name: str) -> str:
        """Read the Compose file that the user named, or standard input for "-"."""
        if name != STDIN:
            return self.text(self.path(".", name), limits.SPEC_FILE_BYTES_MAX)
        try:
            allowed = limits.SPEC_FILE_BYTES_MAX
            return decoded(bounded(sys.stdin.buffer.read(allowed + 1), allowed))
        except TextError as error:
            raise ComposeError(f"line {error.line}: {error.message}") from None


def _why(path: Path, error: OSError) -> str:
    return f"{path}: {(error.strerror or str(error)).lower()}"


def small_text(path: Path) -> str | None:
    """Return the content of a file if a definition can contain it, or else None."""
    with suppress(OSError, UnicodeDecodeError):
        if path.is_file() and path.stat().st_size <= _INLINE_BYTES_MAX:
            text = path.read_bytes().decode()
            return None if "\0" in text else text
    return None

"""Reads and decodes the text files that users provide.

A file must be UTF-8, or UTF-16 with a byte-order mark. The mark is removed. The encoding is never
guessed: invalid bytes are rejected with their line number.
"""

import codecs
import re
from pathlib import Path

#: The start of a Markdown code block, or a code span around the whole text.
_MARKDOWN = re.compile(r"```|~~~|`[^`]+`$")


class TextError(Exception):
    """A file's content is not acceptable as text."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(message)
        self.line = line
        self.message = message


def read_text(path: Path, bytes_max: int) -> str:
    """Read and decode a text file. Raises TextError, OSError."""
    return decoded(read_bytes(path, bytes_max))


def read_bytes(path: Path, bytes_max: int) -> bytes:
    """Read a whole file, and reject one larger than `bytes_max`. Raises TextError, OSError."""
    with path.open("rb") as file:
        return bounded(file.read(bytes_max + 1), bytes_max)


def bounded(content: bytes, bytes_max: int) -> bytes:
    if len(content) > bytes_max:
        raise TextError(1, f"is larger than the limit of {bytes_max} bytes")
    return content


def decoded(content: bytes) -> str:
    """Decode text, remove its byte-order mark, and convert line breaks to \\n. Raises TextError."""
    text = plain_text(content)
    if _MARKDOWN.match(text.strip()):
        raise TextError(1, "starts with a Markdown code fence: remove the ` or ~ marks")
    return text


def is_blank(content: bytes) -> bool:
    """Whether a file has only a byte-order mark and line breaks, as after `echo "$UNSET"`."""
    try:
        return not plain_text(content).strip("\n")
    except TextError:
        return False


def encoding_of(content: bytes) -> str:
    """Return the codec that also removes the byte-order mark, or "utf-8" if there is none."""
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    return "utf-8-sig" if content.startswith(codecs.BOM_UTF8) else "utf-8"


def plain_text(content: bytes) -> str:
    """Like `decoded`, for a password, so backticks are preserved. Raises TextError."""
    encoding = encoding_of(content)
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        line = _breaks(error.object[: error.start].decode(encoding, "replace")) + 1
        name, byte = encoding.upper().removesuffix("-SIG"), error.object[error.start]
        raise TextError(line, f"not {name} (byte 0x{byte:02X}): save it as UTF-8") from None
    if "\0" in text:
        line = _breaks(text[: text.index("\0")]) + 1
        raise TextError(
            line, "contains a NUL byte (binary, or UTF-16 without a BOM): save it as UTF-8"
        )
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _breaks(text: str) -> int:
    return text.replace("\r\n", "\n").replace("\r", "\n").count("\n")


def optional_text(path: Path, bytes_max: int) -> str | None:
    """Return None unless the path is a readable text file within the limit."""
    try:
        return read_text(path, bytes_max) if path.is_file() else None
    except (TextError, OSError):
        return None

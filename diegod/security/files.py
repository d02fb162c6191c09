"""Reads and writes the files of a TLS directory.

Keys are never readable by other users, and creating a file never overwrites an existing one.
"""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from diegod.security.errors import SecurityError
from diegod.world.atomic_files import write_atomically
from diegod.world.text_files import encoding_of

CA_CERTIFICATE = "ca.crt"
CA_KEY = "ca.key"
#: A line after each private key, by which a push recognizes the file. PEM parsers ignore it.
KEY_MARK = b"# This key gives access to a diegod cluster."


PUBLIC = 0o644
SECRET = 0o600


def read_file(path: Path, what: str, what_to_do: str) -> bytes:
    """Read a file, and pass it through `normalize_text`.

    `what` describes the file in errors. `what_to_do` is the advice for a missing file.
    """
    try:
        return normalize_text(path.read_bytes())
    except FileNotFoundError as error:
        raise SecurityError(f"{what} {path} is missing ({_why(error)}). {what_to_do}") from error
    except OSError as error:
        raise SecurityError(
            f"{what} {path} cannot be read ({_why(error)}). Check its type, owner and permissions."
        ) from error


def normalize_text(data: bytes) -> bytes:
    """Remove the formatting that editors, mail programs and shells add to a text file.

    A byte-order mark, UTF-16, Windows line endings, indentation and trailing spaces mean nothing in
    PEM, hex or base64, but gRPC silently rejects most of them. Binary data is returned unchanged,
    because a certificate may be DER.
    """
    if (encoding := encoding_of(data)) != "utf-8":
        data = data.decode(encoding, errors="replace").encode()
    elif b"-----BEGIN" not in data:
        return data
    lines = data.replace("\N{NO-BREAK SPACE}".encode(), b" ").splitlines()
    return b"".join(line.strip() + b"\n" for line in lines)


def require_absent(paths: Iterable[Path]) -> None:
    """Raise SecurityError if one of the paths exists.

    Call this before writing a key and its certificate or CSR, so that both or neither are written.
    """
    for path in paths:
        if path.exists():
            raise SecurityError(
                f"{path} already exists (it is never overwritten). Choose another directory, and "
                "leave the files that are in use in place until you have all the new ones."
            )


def write_new(path: Path, content: bytes, mode: int) -> None:
    """Create a file and its parent directories. Raise SecurityError if the file exists."""
    require_absent([path])
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with os.fdopen(descriptor, "wb") as file:
            _set_mode(descriptor, mode)
            file.write(content)
    except OSError as error:
        raise SecurityError(
            f"{path} cannot be written ({_why(error)}). Choose another directory."
        ) from error


def write_over(path: Path, content: bytes, mode: int, owned_as: Path | None = None) -> None:
    """Replace a file atomically.

    When run as root, give the new file the owner of `owned_as`, or by default of the old file.
    """
    try:
        owner = None
        if hasattr(os, "geteuid") and os.geteuid() == 0:
            like = owned_as or path
            found = like.stat() if like.exists() else path.parent.stat()
            owner = found.st_uid, found.st_gid
        write_atomically(path, content, mode=mode, owner=owner, sync=True)
    except OSError as error:
        raise SecurityError(
            f"{path} cannot be written ({_why(error)}). Make it writable."
        ) from None


def _set_mode(descriptor: int, mode: int) -> None:
    """Set a file's mode regardless of the umask: a machine's roles run as different users."""
    if hasattr(os, "fchmod"):
        with suppress(OSError):  # some file systems have no modes
            os.fchmod(descriptor, mode)


def _why(error: OSError) -> str:
    return (error.strerror or str(error)).lower()

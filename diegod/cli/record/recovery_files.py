"""Reads and writes recovery files. The path `-` is standard input or output."""

import os
import sys
from pathlib import Path

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.backups.recovery_file import decode_recovery, encode_recovery
from diegod.v1.backup_pb2 import RecoveryData
from diegod.world.text_files import TextError, bounded, plain_text, read_bytes

STANDARD_STREAM = Path("-")
_BYTES_MAX = 1 << 20


def read_recovery(path: Path) -> RecoveryData:
    """Read a recovery file. This requires Linux, because every use needs the store's code."""
    if sys.platform != "linux":
        raise CliError("a recovery file can be used only on a Linux machine", USAGE)
    name = "standard input" if path == STANDARD_STREAM else str(path)
    try:
        if path == STANDARD_STREAM:
            content = bounded(sys.stdin.buffer.read(_BYTES_MAX + 1), _BYTES_MAX)
        else:
            content = read_bytes(path, _BYTES_MAX)
        return decode_recovery(plain_text(content))
    except OSError as error:
        raise CliError(f"cannot read {name}: {error.strerror}", USAGE) from None
    except TextError as error:
        raise CliError(f"{name} line {error.line}: {error.message}", USAGE) from None
    except ValueError as error:
        raise CliError(f"{name} {error}", USAGE) from None


def require_writable(path: Path) -> None:
    """Check that a new recovery file can be written.

    An existing one is never overwritten: it may be the only access to other backups.
    """
    if path == STANDARD_STREAM:
        return
    if os.path.lexists(path):
        raise CliError(f"{path} already exists. Move it away, or specify another file", USAGE)
    if not (path.parent.is_dir() and os.access(path.parent, os.W_OK)):
        raise CliError(f"cannot write {path}. Specify a file in a writable directory", USAGE)


def write_recovery(path: Path, recovery: RecoveryData) -> None:
    text = encode_recovery(recovery)
    if path == STANDARD_STREAM:
        print(text, end="", flush=True)
        return
    with open(path, "xb", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        file.write(text.encode())
        file.flush()
        os.fsync(file.fileno())

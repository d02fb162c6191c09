"""Reads the report in a database's volume. A container writes it, so it is untrusted. Blocking."""

import os
import shutil
import stat
from pathlib import Path

from google.protobuf import json_format
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from diegod.database_tools.layout import REPORT_NAME
from diegod.models.hints.printable import one_line
from diegod.v1.database_pb2 import DatabaseReport

REPORT_BYTES_MAX = 64 << 10
TEXT_CHARACTERS_MAX = 300
_WINDOWS_MAX = 50


def read_report(directory: Path) -> DatabaseReport:
    """Return only the disk's sizes if the file is missing or invalid. Raises OSError.

    The cell measures the disk itself, because a server cannot write its report to a full disk.
    """
    try:
        text = _read_regular_file(directory / REPORT_NAME).decode(errors="replace")
        report = json_format.Parse(text, DatabaseReport(), ignore_unknown_fields=True)
        _sanitize(report)
    except (OSError, ValueError, json_format.ParseError):
        report = DatabaseReport()
    disk = shutil.disk_usage(directory)
    report.disk_free_bytes, report.disk_total_bytes = disk.free, disk.total
    return report


def _read_regular_file(path: Path) -> bytes:
    """O_PATH does not open the file itself, so a FIFO or a device has no effect."""
    found = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    try:
        if not stat.S_ISREG(os.fstat(found).st_mode):
            raise ValueError("not a regular file")
        # Without O_NONBLOCK, a lease on the file would block this call.
        with open(os.open(f"/proc/self/fd/{found}", os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
            return file.read(REPORT_BYTES_MAX)
    finally:
        os.close(found)


def _sanitize(message: Message) -> None:
    """Raises ValueError for a time that clients could not print."""
    for field, value in message.ListFields():
        if isinstance(value, str):
            setattr(message, field.name, one_line(" ".join(value.split())[:TEXT_CHARACTERS_MAX]))
        elif isinstance(value, Timestamp):
            if not 0 <= value.seconds < 1 << 36 or not 0 <= value.nanos < 10**9:
                raise ValueError("a time is out of range")
        elif isinstance(value, Message):
            _sanitize(value)
        elif field.message_type is not None:
            del value[:-_WINDOWS_MAX]
            for each in value:
                _sanitize(each)

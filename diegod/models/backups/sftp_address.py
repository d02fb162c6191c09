"""Parses the two forms of restic's SFTP addresses."""

import re
from typing import NamedTuple

_USER = r"(?P<user>\w[\w.@-]*)@"
_NAME = r"\w[\w.-]*"
_FORMS = (
    rf"sftp://{_USER}(?P<host>{_NAME}|\[[0-9a-fA-F:.]+\])(:(?P<port>\d{{1,5}}))?/.+",
    rf"sftp:{_USER}(?P<host>{_NAME}):[^~].*",
)


class SftpServer(NamedTuple):
    user: str
    host: str
    port: int


def sftp_server(address: str) -> SftpServer | None:
    """Parse sftp:USER@HOST:PATH or sftp://USER@HOST[:PORT]/PATH. Return None for other text."""
    for form in _FORMS:
        if found := re.fullmatch(form, address, re.ASCII):
            port = int(found.groupdict().get("port") or 22)
            if 0 < port < 1 << 16:
                return SftpServer(found["user"], found["host"].strip("[]"), port)
    return None

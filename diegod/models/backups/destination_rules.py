"""Validates a backup destination. The error messages never contain credentials."""

import re
from collections.abc import Iterator

from diegod.models.backups.destinations import is_directory
from diegod.models.backups.sftp_address import sftp_server
from diegod.models.errors import Problem
from diegod.models.limits import BACKUP_DESTINATION_BYTES_MAX
from diegod.v1.backup_pb2 import BackupDestination

_S3_KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
#: Other variables could make restic read local files or run commands.
VARIABLES = (
    *(*_S3_KEYS, "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION", "AWS_REGION"),
    *("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"),
)
_HOST = r"(\w[\w.-]*|\[[0-9a-fA-F:.]+\])(:\d{1,5})?"
_S3 = re.compile(rf"s3:(https?://)?{_HOST}/[^/?#\s][^?#\s]*")
_REST = re.compile(rf"rest:https?://([^/?#\s]+@)?{_HOST}(/[^?#@\s]*)?")


def destination_problems(destination: BackupDestination) -> Iterator[Problem]:
    if destination.ByteSize() > BACKUP_DESTINATION_BYTES_MAX:
        yield Problem("destination", f"has more than {BACKUP_DESTINATION_BYTES_MAX} bytes")
        return
    if why := _address_problem(destination):
        yield Problem("repository", why)
    yield from _environment_problems(destination)
    if sftp_server(destination.address):
        if "PRIVATE KEY-----" not in destination.ssh_key:
            yield Problem("ssh_key", "SFTP needs a private key: use --ssh-key FILE")
        if not destination.ssh_known_hosts.strip():
            yield Problem("ssh_known_hosts", "SFTP needs the server's host key")
    elif destination.ssh_key and not why:
        yield Problem("ssh_key", "applies only to an SFTP repository")
    if destination.ca_certificate and "BEGIN CERTIFICATE" not in destination.ca_certificate:
        yield Problem("ca_certificate", "is not a certificate in PEM format")


def _address_problem(destination: BackupDestination) -> str:
    address = destination.address
    if not address.isprintable():
        return "contains a control character"
    if is_directory(destination):
        is_plain = address.strip("/") and ".." not in address.split("/")
        return "" if is_plain else "must be a directory other than /, without .."
    forms = {
        "sftp": (bool(sftp_server(address)), "sftp:USER@HOST:/PATH or sftp://USER@HOST:PORT//PATH"),
        "s3": (
            bool(_S3.fullmatch(address)),
            "s3:HOST/BUCKET[/PATH] or s3:https://HOST:PORT/BUCKET[/PATH]",
        ),
        "rest": (bool(_REST.fullmatch(address)), "rest:https://HOST[:PORT][/PATH]"),
    }
    if (scheme := address.partition(":")[0]) not in forms:
        return "must be an absolute directory, or start with sftp:, s3: or rest:"
    matches, form = forms[scheme]
    return "" if matches else f"must have the form {form}"


def _environment_problems(destination: BackupDestination) -> Iterator[Problem]:
    names = []
    for entry in destination.environment:
        name, _, value = entry.partition("=")
        names.append(name)
        if name not in VARIABLES:
            shown = name if re.fullmatch(r"[A-Z][A-Z\d]*_\w{1,40}", name) else "a variable"
            yield Problem("environment", f"{shown} is not one of {', '.join(VARIABLES)}")
        elif not value or not value.isprintable():
            yield Problem("environment", f"{name} is empty or contains a control character")
    # The identity of a cloud machine would be lost together with the machine.
    if destination.address.startswith("s3:") and not set(_S3_KEYS) <= set(names):
        yield Problem("environment", f"S3 needs {' and '.join(_S3_KEYS)}: use --env-file FILE")

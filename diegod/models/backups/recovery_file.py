"""Encodes and decodes the recovery file, which is needed to rebuild a cluster from its backups.

The data is JSON in base64, between a BEGIN line and an END line, followed by a checksum. Text
outside those lines and all white space are ignored, because password managers and editors change
both.
"""

import base64
import hashlib
import re
import textwrap

from google.protobuf import json_format

from diegod.models.backups.destination_rules import destination_problems
from diegod.models.backups.destinations import without_password
from diegod.v1.backup_pb2 import RecoveryData, StoreKey

_TEMPLATE = """\
# The recovery file of the diegod cluster {cluster}, whose backups are in {address}
# It gives access to all secrets and data of the cluster. Store it outside the cluster.
# To rebuild the cluster on a new machine: diegod init --restore FILE --host ADDRESS
BEGIN DIEGOD RECOVERY 1:
{data}
END DIEGOD RECOVERY: {checksum}
"""
#: Line breaks that an export has escaped, and everything that the format does not use.
_IGNORED = re.compile(r"\\[nr]|<br ?/?>|[^A-Za-z0-9+/=:]")
_BEGIN = re.compile(r"BEGINDIEGODRECOVERY(\d+):")
_END = "ENDDIEGODRECOVERY:"
_KEY_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def encode_recovery(recovery: RecoveryData) -> str:
    document = json_format.MessageToJson(recovery, preserving_proto_field_name=True, indent=None)
    data = base64.b64encode(document.encode()).decode()
    return _TEMPLATE.format(
        cluster=recovery.cluster_name,
        address=without_password(recovery.destination.address),
        data=textwrap.fill(data, 64),
        checksum=_digest(data.encode()),
    )


def decode_recovery(text: str) -> RecoveryData:
    """Parse a recovery file. Raise ValueError with a message to print after the file's name."""
    _, *parts = _BEGIN.split(_IGNORED.sub("", text))
    if not parts:
        raise ValueError("is not a recovery file: it has no line BEGIN DIEGOD RECOVERY")
    if len(parts) > 2:
        raise ValueError("contains several recovery files: remove all but the newest")
    if parts[0] != "1":
        raise ValueError("was written by a newer version of diegod: install that version")
    data, end, rest = parts[1].partition(_END)
    if not end:
        raise ValueError("is truncated: copy it again, including the line END DIEGOD RECOVERY")
    if not rest.startswith(_digest(data.encode())):
        raise ValueError("is damaged: its checksum does not match. Copy it again")
    return _parse(data)


def fingerprints_of(recovery: RecoveryData) -> list[str]:
    """Return the fingerprints of the backup destination and of each encryption key.

    A saved recovery file is outdated if it lacks one of the current fingerprints.
    """
    destination = _digest(recovery.destination.SerializeToString(deterministic=True))
    return [destination, *map(key_fingerprint, recovery.keys)]


def key_fingerprint(key: StoreKey) -> str:
    """Return NAME:DIGEST. The name alone is not enough, because a later key may reuse it."""
    return f"{key.name}:{_digest(b'diegod backup key ' + key.key)}"


def _parse(data: str) -> RecoveryData:
    try:
        document = base64.b64decode(data)
        recovery = json_format.Parse(document, RecoveryData(), ignore_unknown_fields=True)
    except (ValueError, TypeError, json_format.ParseError):
        raise ValueError("is damaged: its data cannot be decoded") from None
    if problem := next(destination_problems(recovery.destination), None):
        raise ValueError(f"is invalid: {problem}")
    if not all(_KEY_NAME.fullmatch(key.name) for key in recovery.keys):
        raise ValueError("is invalid: a key has an invalid name")
    return recovery


def _digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:16]

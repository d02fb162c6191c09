"""Only an error that shows damage counts against a backup. The others are retried."""

import pytest

from diegod.database_tools import pgbackrest

WAL = "ERROR: [042]: unable to get 000000010000000000000003:\n repo1: 17-1/0000000100000000/3.zst"


@pytest.mark.parametrize(
    ("address", "output", "is_transfer"),
    [
        ("s3:x", f"{WAL} [ProtocolError] HTTP request failed with 429 (Too Many Requests)", True),
        ("s3:x", f"{WAL} [FormatError] unexpected eof in compressed data", False),
        ("s3:x", "ERROR: [049]: unable to connect to 'store:9000'", True),
        ("s3:x", "ERROR: [026]: error restoring 'base/1/1259': actual checksum differs", False),
        ("s3:x", "FATAL:  could not locate required checkpoint record", False),
        ("", "ERROR: [042]: unable to read 'bundle/1': [5] Input/output error", False),
    ],
)
def test_an_error_is_classified_by_its_code(monkeypatch, address, output, is_transfer):
    monkeypatch.setattr(pgbackrest, "own_address", lambda: address)
    assert isinstance(pgbackrest.failure_of(output), pgbackrest.RemoteReadError) is is_transfer

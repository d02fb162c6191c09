"""API version negotiation with different engines."""

import pytest
from diegod.contracts.backend import BackendError

from diegod_docker.engine import negotiate_version


@pytest.mark.parametrize(
    ("newest", "oldest", "agreed"),
    [
        ("1.41", "1.12", "1.41"),  # Docker 20.10
        ("1.48", "1.24", "1.48"),
        ("1.52", "1.44", "1.52"),  # Docker 29
        ("1.60", "1.44", "1.52"),  # newer than this client
        ("1.99", "1.70", "1.70"),  # no longer supports the client's newest version
    ],
)
def test_newest_common_api_version_is_chosen(newest: str, oldest: str, agreed: str) -> None:
    assert negotiate_version(newest, oldest) == agreed


def test_engine_older_than_20_10_is_rejected() -> None:
    with pytest.raises(BackendError, match=r"API version 1\.40, .* Docker 20\.10"):
        negotiate_version("1.40", "1.12")

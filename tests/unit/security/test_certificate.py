"""Parsing certificates, and formatting their names and dates."""

import time

import pytest
from cryptography import x509

from diegod.models.quantities import duration_text
from diegod.security.certificate import (
    alternative_names,
    hosts_of,
    is_issued_by,
    parse_authorities,
    parse_certificate,
    utc_text,
)
from diegod.security.errors import SecurityError
from tests.unit.security import certificates


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (-1.0, "0 s"),
        (40.0, "40 s"),
        (60.0, "1 min"),
        (3 * 3600 + 59.0, "3 h"),
        (86_400.0, "1 day"),
        (2.9 * 86_400, "2 days"),
    ],
)
def test_duration_is_shown_in_its_largest_whole_unit(seconds: float, text: str) -> None:
    assert duration_text(seconds) == text


def test_dates_are_in_utc() -> None:
    assert utc_text(1_795_327_800.0) == "2026-11-22 06:10 UTC"


def test_control_characters_in_a_host_name_are_escaped() -> None:
    assert hosts_of([x509.DNSName("\x1b[2Jbbs-1")]) == ["'\\x1b[2Jbbs-1'"]


def test_bundle_contains_the_old_and_the_new_ca() -> None:
    now = time.time()
    old, new = certificates.careless_authority(now), certificates.careless_authority(now)
    bundle = parse_authorities(old.certificate_pem + new.certificate_pem, "ca.crt")
    assert bundle == [old.certificate, new.certificate]
    leaf = parse_certificate(new.sign(certificates.LOOPBACK, now).certificate_pem)
    # Both CAs have the same name, but only one has the signing key.
    assert [is_issued_by(leaf, authority) for authority in bundle] == [False, True]


def test_certificate_without_the_extension_has_no_alternative_names() -> None:
    assert alternative_names(certificates.careless_authority(time.time()).certificate) == []


def test_error_for_an_invalid_certificate_names_the_file() -> None:
    with pytest.raises(SecurityError, match=r"^/x/ca\.crt is not a CA certificate"):
        parse_authorities(b"rubbish", "/x/ca.crt")
    with pytest.raises(SecurityError, match=r"^/x/user\.crt is not a certificate"):
        parse_certificate(b"rubbish", "/x/user.crt")

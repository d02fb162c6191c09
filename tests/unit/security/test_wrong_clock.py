"""A CA that was created with a wrong clock gets correct dates, and revocations remain."""

from datetime import UTC, datetime

import pytest

from diegod.node.setup.stored_ca import extend_machine_certificates
from diegod.raftbbs.api.auth.issuer import Issuer
from diegod.security import authority
from diegod.security.authority import issue, new_authority, with_correct_dates
from diegod.security.credentials import load_identity
from diegod.security.errors import CertificateDateError, SecurityError
from diegod.security.identity import Role, with_certificate
from diegod.security.trust import trust, trust_only

NOW, YEAR_S = 1_800_000_000, 365 * 86_400


def ca_of_release_0_4(now):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(authority, "_CA_START", datetime.fromtimestamp(now, UTC))
        return new_authority("prod", now)


@pytest.mark.parametrize("error_s", [8 * 3600, YEAR_S, -YEAR_S, 60 - NOW])
def test_a_repair_never_advances_the_issue_time_that_revocation_compares(tmp_path, error_s):
    wrong = ca_of_release_0_4(NOW + error_s)
    issue(wrong, Role.BBS, "m1", ["m1"], tmp_path, NOW + error_s, 90)
    with pytest.raises(CertificateDateError, match="diegod machine renew"):
        load_identity(tmp_path, Role.BBS, NOW)
    ca = with_correct_dates(wrong, NOW)
    assert ca.certificate == with_correct_dates(wrong, NOW + 1).certificate
    extend_machine_certificates(tmp_path, Issuer(ca, ca.certificate_pem, YEAR_S, NOW))
    repaired = load_identity(tmp_path, Role.BBS, NOW)
    assert repaired.ca_pem == ca.certificate_pem
    assert with_certificate(repaired.principal, repaired.certificate_pem).issued_s <= NOW + error_s


def test_a_new_ca_needs_no_repair_and_an_old_one_still_expires():
    ca = new_authority("prod", NOW)
    for now in (NOW - 30 * YEAR_S, NOW + 11 * YEAR_S):
        assert with_correct_dates(ca, now) is ca


def test_a_revoked_ca_stays_revoked_with_new_dates(tmp_path):
    wrong, file = ca_of_release_0_4(NOW + YEAR_S), tmp_path / "ca.crt"
    trust(file, wrong.certificate_pem)
    trust_only(file, new_authority("prod", NOW).certificate_pem)
    with pytest.raises(SecurityError, match="revoked"):
        trust(file, with_correct_dates(wrong, NOW).certificate_pem)

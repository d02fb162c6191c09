"""A server's warnings about the expiring certificates of its callers."""

from diegod.security.expiry import SOON_S, ExpiryTracker
from diegod.security.identity import Principal, Role

DAY_S = 86_400
CELL = Principal("prod", Role.CELL, "cell-1")


def test_expiring_client_certificate_is_reported_from_a_week_ahead_until_renewal() -> None:
    tracker = ExpiryTracker()
    tracker.note(CELL, SOON_S + 60.0)
    assert list(tracker.soon(0.0)) == []
    [(caller, line)] = tracker.soon(2.0 * DAY_S)
    assert caller == CELL
    assert line.startswith(
        "the certificate of cell/cell-1 expires in 5 days (1970-01-08 00:01 UTC): "
    )
    assert "diegod ca csr --role cell" in line
    tracker.note(CELL, 365.0 * DAY_S)
    tracker.note(CELL, SOON_S + 60.0)  # a connection from before the renewal
    assert list(tracker.soon(2.0 * DAY_S)) == []


def test_expired_client_certificate_is_reported_for_one_more_day() -> None:
    tracker = ExpiryTracker()
    tracker.note(CELL, 60.0)
    [(_, line)] = tracker.soon(DAY_S / 2)
    assert "has expired" in line
    assert list(tracker.soon(2.0 * DAY_S)) == []
    assert list(tracker.soon(0.0)) == []


def test_user_certificates_are_not_tracked() -> None:
    tracker = ExpiryTracker()
    tracker.note(Principal("prod", Role.USER, "alice"), 60.0)
    assert list(tracker.soon(0.0)) == []

"""The timing of certificate renewal, and the consistency of its files after a crash."""

from pathlib import Path

import pytest

from diegod.process.renewal import renewal_s
from diegod.security.authority import create_authority, issue, load_authority, sign_request
from diegod.security.credentials import (
    IdentitySource,
    finish_replacement,
    load_identity,
    replace_identity,
)
from diegod.security.identity import Role
from diegod.security.request import new_request, parse_request
from diegod.world import SystemClock

DAY_S = 86_400.0


def _renew(directory: Path) -> tuple[bytes, bytes, bytes]:
    """Return a new key, certificate and CA, as after a renewal."""
    authority = load_authority(directory / "ca")
    key, csr = new_request(Role.CELL, "c1", ("10.0.0.1",))
    request = parse_request(csr, "prod")
    now = SystemClock().wall()
    return key, sign_request(authority, request, now, 60.0), authority.certificate_pem


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    now = SystemClock().wall()
    authority = create_authority("prod", tmp_path / "ca", now)
    issue(authority, Role.CELL, "c1", ["10.0.0.1"], tmp_path / "tls", now, 90)
    return tmp_path


def test_renewal_is_due_at_the_given_fraction_of_the_lifetime(directory: Path) -> None:
    now = SystemClock().wall()
    identity = load_identity(directory / "tls", Role.CELL, now)
    assert renewal_s(identity, 0.5) == pytest.approx(now + 45 * DAY_S, abs=5)
    assert renewal_s(identity, 0.8) == pytest.approx(now + 72 * DAY_S, abs=5)


def test_replaced_certificate_is_used_immediately(directory: Path) -> None:
    problems: list[str] = []
    now = SystemClock().wall()
    source = IdentitySource(
        load_identity(directory / "tls", Role.CELL, now), SystemClock(), problems.append
    )
    key, certificate, ca = _renew(directory)
    source.replace(certificate, key, ca)
    assert (source.current.certificate_pem, problems) == (certificate, [])
    assert (directory / "tls/cell.key").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("renames", [0, 1, 2, 3, 4])
def test_power_failure_during_renewal_leaves_a_matching_key_and_certificate(
    directory: Path, monkeypatch: pytest.MonkeyPatch, renames: int
) -> None:
    """Each file is installed by one rename. The power fails after `renames` of them."""
    identity = load_identity(directory / "tls", Role.CELL, SystemClock().wall())
    key, certificate, ca = _renew(directory)
    rename, left = Path.replace, [renames]

    def cut(path: Path, target: Path) -> Path:
        if not left[0]:
            raise KeyboardInterrupt
        left[0] -= 1
        return rename(path, target)

    with monkeypatch.context() as patched:
        patched.setattr(Path, "replace", cut)
        with pytest.raises(KeyboardInterrupt):
            replace_identity(identity.folder, certificate, key, ca)
    finish_replacement(identity.folder)
    found = load_identity(directory / "tls", Role.CELL, SystemClock().wall())
    assert found.certificate_pem == (certificate if renames == 4 else identity.certificate_pem)
    assert not (directory / "tls/cell.key.next").exists()


def test_renewal_retains_cas_that_an_operator_added(directory: Path) -> None:
    """A CA that the cluster stops sending is removed, even if an operator added it first."""
    now = SystemClock().wall()
    identity = load_identity(directory / "tls", Role.CELL, now)
    own, theirs, next_one = (
        create_authority("prod", directory / name, now).certificate_pem
        for name in ("own", "theirs", "next")
    )
    key, certificate, first = _renew(directory)
    ca_file = identity.folder.ca_file
    ca_file.write_bytes(first + theirs)
    for sent in (first, first + next_one, next_one + own):
        replace_identity(identity.folder, certificate, key, sent)
        assert ca_file.read_bytes() == sent + theirs

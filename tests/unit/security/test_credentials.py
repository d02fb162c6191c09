"""Validating a TLS directory, and replacing certificates while a server runs."""

import asyncio
import ssl
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace
from pathlib import Path

import grpc
import pytest
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    PrivateFormat,
    load_pem_private_key,
)

from diegod.security.authority import Authority, create_authority, issue
from diegod.security.certificate import fingerprint, parse_certificate
from diegod.security.credentials import (
    Identity,
    IdentitySource,
    channel_credentials,
    client_context,
    load_identity,
    server_credentials,
)
from diegod.security.errors import SecurityError
from diegod.security.identity import Principal, Role
from tests.unit.security import certificates
from tests.unit.security.echo import call, serving

NOW = time.time()
HOUR_S, DAY_S = 3600.0, 86_400.0


class FixedClock:
    """A clock that is stopped at `NOW`, when the certificates are issued and checked."""

    def wall(self) -> float:
        return NOW

    def monotonic(self) -> float:
        return NOW

    def boottime(self) -> float:
        return NOW


@dataclass
class MovingClock(FixedClock):
    now: float

    def wall(self) -> float:
        return self.now


@dataclass(frozen=True)
class UserDirectory:
    authority: Authority
    tls: Path

    def load(self, now: float = NOW, cluster: str | None = "prod") -> Identity:
        return load_identity(self.tls, Role.USER, now, cluster)

    def put(self, name: str, content: bytes) -> None:
        (self.tls / name).write_bytes(content)

    def put_signed_by_other_ca(self, *uris: str) -> None:
        other_ca = certificates.careless_authority(NOW)
        pair = other_ca.sign([certificates.uri(uri) for uri in uris], NOW)
        self.put("user.crt", pair.certificate_pem)
        self.put("user.key", pair.key_pem)


@pytest.fixture
def user(tmp_path: Path) -> UserDirectory:
    authority = create_authority("prod", tmp_path / "ca", NOW)
    issue(authority, Role.USER, "alice", [], tmp_path / "tls", NOW)
    return UserDirectory(authority, tmp_path / "tls")


def test_valid_directory_loads_an_identity_whose_repr_hides_the_key(user: UserDirectory) -> None:
    identity = user.load()
    assert identity.principal == Principal("prod", Role.USER, "alice")
    assert abs(identity.not_after_s - NOW - 365 * DAY_S) <= 1
    assert "PRIVATE" not in repr(identity)
    assert user.load(cluster=None).principal.cluster == "prod"


def encrypted(key_pem: bytes) -> bytes:
    key = load_pem_private_key(key_pem, password=None)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"secret"))


def replace_certificate_with_directory(user: UserDirectory) -> None:
    (user.tls / "user.crt").unlink()
    (user.tls / "user.crt").mkdir()


def other_key(user: UserDirectory) -> None:
    issue(user.authority, Role.USER, "bob", [], user.tls.parent / "bob", NOW)
    user.put("user.key", (user.tls.parent / "bob" / "user.key").read_bytes())


def other_role(user: UserDirectory) -> None:
    issue(user.authority, Role.CELL, "cell-1", ["localhost"], user.tls.parent / "cell", NOW)
    user.put("user.crt", (user.tls.parent / "cell" / "cell.crt").read_bytes())


Damage = Callable[[UserDirectory], None]
DAMAGES: dict[str, tuple[Damage, str]] = {
    "no certificate": (
        lambda user: (user.tls / "user.crt").unlink(),
        r"^your certificate .*user\.crt is missing \(no such file",
    ),
    "no key": (
        lambda user: (user.tls / "user.key").unlink(),
        r"^the key of your certificate .*user\.key is missing",
    ),
    "no CA": (
        lambda user: (user.tls / "ca.crt").unlink(),
        r"^the CA certificate .*ca\.crt is missing",
    ),
    "certificate is a folder": (
        replace_certificate_with_directory,
        r"^your certificate .*user\.crt cannot be read \(is a directory",
    ),
    "certificate is rubbish": (
        lambda user: user.put("user.crt", b"rubbish"),
        r"^your certificate .*user\.crt is not a certificate",
    ),
    "CA is rubbish": (
        lambda user: user.put("ca.crt", b"rubbish"),
        r"ca\.crt is not a CA certificate",
    ),
    "key is rubbish": (
        lambda user: user.put("user.key", b"rubbish"),
        r"user\.key is not a usable key",
    ),
    "key is encrypted": (
        lambda user: user.put("user.key", encrypted((user.tls / "user.key").read_bytes())),
        r"user\.key is not a usable key",
    ),
    "key of another certificate": (other_key, r"does not match your certificate .*user\.crt"),
    "another CA": (
        lambda user: user.put_signed_by_other_ca("spiffe://prod/user/alice"),
        r"^your certificate .*user\.crt was issued by a different CA \(not signed by .*ca\.crt\)",
    ),
    "another cluster": (
        lambda user: user.put_signed_by_other_ca("spiffe://staging/user/alice"),
        r'is for cluster "staging" \("prod" is expected\)',
    ),
    "another role": (
        other_role,
        r"is for the wrong role \(it is for cell/cell-1, but role user is",
    ),
    "two names": (
        lambda user: user.put_signed_by_other_ca("spiffe://prod/user/alice", "spiffe://prod/bbs/b"),
        r"user\.crt: the certificate has no valid identity",
    ),
}


@pytest.mark.parametrize(("damage", "line"), DAMAGES.values(), ids=DAMAGES.keys())
def test_invalid_tls_directory_is_rejected_with_a_one_line_error(
    user: UserDirectory, damage: Damage, line: str
) -> None:
    damage(user)
    with pytest.raises(SecurityError, match=line) as raised:
        user.load()
    assert raised.value.message.isprintable()


def test_error_for_an_expired_certificate_reports_the_expiry_time(user: UserDirectory) -> None:
    end_s = user.load().not_after_s
    user.load(now=end_s)
    with pytest.raises(SecurityError, match=r"expired 3 h ago \(20.* UTC\)\. .*diegod ca issue"):
        user.load(now=end_s + 3 * HOUR_S)


def test_error_for_a_future_certificate_mentions_the_clock(user: UserDirectory) -> None:
    with pytest.raises(SecurityError, match=r"is not valid for another 23 h .*clock"):
        user.load(now=NOW - DAY_S)


def test_certificate_is_accepted_while_its_ca_is_in_the_bundle(user: UserDirectory) -> None:
    new = create_authority("prod", user.tls.parent / "new", NOW)
    user.put("ca.crt", user.authority.certificate_pem + new.certificate_pem)
    user.load()
    user.put("ca.crt", new.certificate_pem + user.authority.certificate_pem)
    user.load()
    user.put("ca.crt", new.certificate_pem)
    with pytest.raises(SecurityError, match="issued by a different CA"):
        user.load()


def test_client_context_uses_the_loaded_identity_even_if_its_files_changed(
    user: UserDirectory,
) -> None:
    identity = user.load()
    other_key(user)
    assert client_context(identity).verify_mode == ssl.CERT_REQUIRED


class Cell:
    """A cell's TLS directory, its `IdentitySource`, and the problems that were reported."""

    def __init__(self, authority: Authority, directory: Path) -> None:
        self.authority = authority
        self.directory = directory
        self.problems: list[str] = []
        self.renew("cell-1")
        identity = load_identity(directory, Role.CELL, NOW, "prod")
        self.source = IdentitySource(identity, FixedClock(), self.problems.append)

    def renew(self, principal_id: str, names: tuple[str, ...] = ("cell.key", "cell.crt")) -> None:
        """Install a new certificate and key, or only the files in `names`."""
        issued = self.directory.parent / f"made-{len(list(self.directory.parent.iterdir()))}"
        issue(self.authority, Role.CELL, principal_id, ["localhost", "127.0.0.1"], issued, NOW)
        self.directory.mkdir(exist_ok=True)
        (issued / "ca.crt").replace(self.directory / "ca.crt")
        for name in names:
            (issued / name).replace(self.directory / name)

    @property
    def serial(self) -> str:
        """The fingerprint of the certificate on disk."""
        return fingerprint(parse_certificate((self.directory / "cell.crt").read_bytes()))


@pytest.fixture
def cell(user: UserDirectory) -> Cell:
    return Cell(user.authority, user.tls.parent / "cell")


def test_files_that_did_not_change_are_not_read(cell: Cell) -> None:
    before = cell.source.current
    assert not cell.source.refresh()
    assert cell.source.current is before


def test_renewed_certificate_is_reloaded_once(cell: Cell) -> None:
    before = cell.source.current
    cell.renew("cell-1")
    assert cell.source.refresh()
    assert not cell.source.refresh()
    assert cell.source.current.certificate_pem != before.certificate_pem
    assert cell.problems == []


def test_partly_replaced_key_pair_is_ignored_until_complete(cell: Cell) -> None:
    before = cell.source.current
    cell.renew("cell-1", names=("cell.key",))
    assert not cell.source.refresh()
    assert not cell.source.refresh()
    assert cell.source.current is before
    assert len(cell.problems) == 1
    assert "does not match" in cell.problems[0]
    cell.renew("cell-1")
    assert cell.source.refresh()


def test_missing_file_leaves_the_current_identity_in_use(cell: Cell) -> None:
    before = cell.source.current
    (cell.directory / "cell.crt").unlink()
    assert not cell.source.refresh()
    assert cell.source.current is before
    assert "is missing" in cell.problems[0]


def test_reload_rejects_a_certificate_for_another_principal(cell: Cell) -> None:
    before = cell.source.current
    cell.renew("cell-2")
    assert not cell.source.refresh()
    assert cell.source.current is before
    assert "is now for cell/cell-2 (this process runs as cell/cell-1)" in cell.problems[0]


@pytest.fixture
async def port(cell: Cell) -> AsyncIterator[int]:
    async with serving(server_credentials(cell.source)) as bound:
        yield bound


async def test_server_identifies_its_caller(user: UserDirectory, port: int) -> None:
    assert await call(port, channel_credentials(user.load())) == "user/alice"


async def test_server_certificate_also_authenticates_a_client(cell: Cell, port: int) -> None:
    assert await call(port, channel_credentials(cell.source.current)) == "cell/cell-1"


async def expect_rejection(port: int, credentials: grpc.ChannelCredentials) -> str:
    with pytest.raises(grpc.aio.AioRpcError) as error:
        await call(port, credentials)
    assert error.value.code() is grpc.StatusCode.UNAVAILABLE
    return error.value.details() or ""


async def test_client_without_a_certificate_is_rejected(user: UserDirectory, port: int) -> None:
    await expect_rejection(port, grpc.ssl_channel_credentials(user.authority.certificate_pem))


@pytest.mark.parametrize("uri", ["spiffe://prod/bbs/bbs-1", "spiffe://prod/user/alice"])
async def test_client_of_another_ca_is_rejected(user: UserDirectory, port: int, uri: str) -> None:
    pair = certificates.careless_authority(NOW).sign([certificates.uri(uri)], NOW)
    await expect_rejection(port, pair_credentials(user, pair))


@pytest.mark.parametrize("valid_s", [(-2 * HOUR_S, -HOUR_S), (HOUR_S, 2 * HOUR_S)])
async def test_expired_or_future_client_certificate_is_rejected(
    user: UserDirectory, port: int, valid_s: tuple[float, float]
) -> None:
    await expect_rejection(port, pair_credentials(user, sign_unchecked(user, valid_s=valid_s)))


async def test_client_with_a_server_only_certificate_is_rejected(
    user: UserDirectory, port: int
) -> None:
    pair = sign_unchecked(user, purposes=[certificates.SERVER])
    await expect_rejection(port, pair_credentials(user, pair))


async def test_client_of_another_cluster_is_rejected_even_if_our_ca_signed_its_certificate(
    user: UserDirectory, port: int
) -> None:
    pair = sign_unchecked(user, uri="spiffe://staging/bbs/bbs-1")
    await expect_rejection(port, pair_credentials(user, pair))


async def test_certificate_signed_by_a_user_is_rejected(user: UserDirectory, port: int) -> None:
    """A user's key signs a certificate for a member, and the client sends the chain."""
    identity = user.load()
    user_key = load_pem_private_key(identity.key_pem, password=None)
    certificate = parse_certificate(identity.certificate_pem)
    forger = certificates.CarelessAuthority(certificate, user_key)  # type: ignore[arg-type]
    pair = forger.sign([certificates.uri("spiffe://prod/bbs/bbs-1")], NOW)
    chain = replace(pair, certificate_pem=pair.certificate_pem + identity.certificate_pem)
    await expect_rejection(port, pair_credentials(user, chain))


async def test_a_user_can_not_pose_as_a_server(user: UserDirectory) -> None:
    names = [certificates.uri("spiffe://prod/user/alice"), *certificates.LOOPBACK]
    forger = certificates.CarelessAuthority(user.authority.certificate, user.authority.key)
    pair = forger.sign(names, NOW, purposes=[certificates.CLIENT])
    credentials = grpc.ssl_server_credentials(
        [(pair.key_pem, pair.certificate_pem)], user.authority.certificate_pem, True
    )
    async with serving(credentials) as port:
        details = await expect_rejection(port, channel_credentials(user.load()))
    assert "unsupported certificate purpose" in details


def sign_unchecked(
    user: UserDirectory,
    uri: str = "spiffe://prod/user/alice",
    **how: object,
) -> certificates.Pair:
    """Sign a certificate with the cluster's CA, without any validation."""
    forger = certificates.CarelessAuthority(user.authority.certificate, user.authority.key)
    return forger.sign([certificates.uri(uri)], NOW, **how)  # type: ignore[arg-type]


def pair_credentials(user: UserDirectory, pair: certificates.Pair) -> grpc.ChannelCredentials:
    return grpc.ssl_channel_credentials(
        user.authority.certificate_pem, pair.key_pem, pair.certificate_pem
    )


async def served_fingerprint(user: UserDirectory, port: int) -> str:
    """Return the fingerprint of the certificate that the server sends on a new connection."""
    _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=client_context(user.load()))
    certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.transport.abort()
    return fingerprint(parse_certificate(certificate))


async def test_running_server_uses_renewed_files_for_the_next_connection(
    user: UserDirectory, cell: Cell, port: int
) -> None:
    assert await served_fingerprint(user, port) == cell.serial
    old = cell.serial
    cell.renew("cell-1")
    assert await served_fingerprint(user, port) == cell.serial != old
    assert await call(port, channel_credentials(user.load())) == "user/alice"


async def test_server_uses_a_renewed_certificate_even_if_another_caller_loaded_it_first(
    user: UserDirectory, cell: Cell, port: int
) -> None:
    """The channels of the same process also reload the files."""
    cell.renew("cell-1")
    assert cell.source.refresh()
    assert await served_fingerprint(user, port) == cell.serial


SAVED: dict[str, Callable[[bytes], bytes]] = {
    "byte-order mark": lambda pem: b"\xef\xbb\xbf" + pem,
    "UTF-16": lambda pem: pem.decode().encode("utf-16"),
    "line ends of Windows": lambda pem: pem.replace(b"\n", b"\r\n"),
    "text before": lambda pem: b"Certificate:\n    Data: \xc3\xa4\n" + pem,
    "indented, blanks behind": lambda pem: pem.replace(b"\n", b" \t\n  ") + b"\n\n ",
    "no-break spaces": lambda pem: pem.replace(b"\n", b"\xc2\xa0\n"),
    "no line end": lambda pem: pem.rstrip(),
}


@pytest.mark.parametrize("saved", SAVED)
async def test_pem_files_are_read_despite_encoding_and_whitespace_changes(
    user: UserDirectory, cell: Cell, saved: str
) -> None:
    """Change all files of a client and a server. gRPC itself would reject most of them."""
    for directory in (user.tls, cell.directory):
        for file in directory.iterdir():
            file.write_bytes(SAVED[saved](file.read_bytes()))
    cell.source.refresh()
    assert cell.problems == []
    async with serving(server_credentials(cell.source)) as port:
        assert await call(port, channel_credentials(user.load())) == "user/alice"
        assert await served_fingerprint(user, port)


async def test_running_server_keeps_its_certificate_if_the_files_are_invalid(
    user: UserDirectory, cell: Cell, port: int
) -> None:
    old = cell.serial
    cell.renew("cell-1", names=("cell.crt",))
    assert await served_fingerprint(user, port) == old
    assert len(cell.problems) == 1
    assert await call(port, channel_credentials(user.load())) == "user/alice"


async def test_running_server_switches_to_a_new_ca(
    user: UserDirectory, cell: Cell, port: int
) -> None:
    """Both CAs are trusted for a while, then only the new one."""
    new = create_authority("prod", user.tls.parent / "new", NOW)
    issue(new, Role.USER, "bob", [], user.tls.parent / "bob", NOW)
    bob = load_identity(user.tls.parent / "bob", Role.USER, NOW)
    both = user.authority.certificate_pem + new.certificate_pem
    old_client = channel_credentials(replace(user.load(), ca_pem=both))
    new_client = channel_credentials(replace(bob, ca_pem=both))

    await expect_rejection(port, new_client)
    (cell.directory / "ca.crt").write_bytes(both)
    assert await call(port, old_client) == "user/alice"
    assert await call(port, new_client) == "user/bob"

    (cell.directory / "ca.crt").unlink()
    cell.authority = new
    cell.renew("cell-1")
    assert await call(port, new_client) == "user/bob"
    await expect_rejection(port, old_client)


def test_expiry_warning_starts_a_week_ahead_and_repeats_daily(user: UserDirectory) -> None:
    messages: list[str] = []
    clock = MovingClock(NOW + 357 * DAY_S)
    source = IdentitySource(user.load(), clock, messages.append, messages.append)
    source.refresh()
    assert messages == []
    for _ in range(4):
        clock.now += 0.6 * DAY_S
        source.refresh()
    assert [line.partition(" (")[0] for line in messages] == [
        "the certificate of user/alice expires in 6 days",
        "the certificate of user/alice expires in 5 days",
    ]

"""Loads an identity from a TLS directory, and builds gRPC credentials from it.

The directory holds `ca.crt`, `ROLE.crt` and `ROLE.key`. Every problem with these files is detected
here, before connecting, because a gRPC server that rejects a certificate closes the connection
without giving a reason.
"""

import ssl
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Self

import grpc
from cryptography import x509
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from diegod.security.certificate import (
    duration_text,
    is_issued_by,
    not_after_s,
    not_before_s,
    parse_authorities,
    parse_chain,
    pem_of,
    utc_text,
)
from diegod.security.errors import CertificateDateError, SecurityError
from diegod.security.expiry import authority_ends_soon, ending, ending_authority, ends_soon
from diegod.security.files import CA_CERTIFICATE, PUBLIC, SECRET, read_file, write_over
from diegod.security.identity import Principal, Role, principal_from_certificate
from diegod.security.trust import has_lost_ca, is_from, trust
from diegod.world import Clock
from diegod.world.client_tls import verifying_context

#: How often a process says that its certificate ends.
_REMIND_S = 86_400.0


@dataclass(frozen=True)
class TlsFolder:
    """Where the three files of one role lie."""

    role: Role
    ca_file: Path
    certificate_file: Path
    key_file: Path

    @classmethod
    def of(cls, directory: Path, role: Role) -> Self:
        """With their usual names."""
        certificate, key = directory / f"{role}.crt", directory / f"{role}.key"
        return cls(role, directory / CA_CERTIFICATE, certificate, key)

    @property
    def how_to_renew(self) -> str:
        if self.role is Role.USER:
            return "Request a new one: diegod ca issue user NAME"
        return (
            "To renew it on a BBS member, run as root: diegod machine renew. On another machine, "
            "run diegod join with a new token and --replace-certificates"
        )


@dataclass(frozen=True)
class Identity:
    """Who we are, with what proves it; checked when it was loaded.

    The PEM is made of what was read, not copied from the files: gRPC takes no other.
    """

    principal: Principal
    folder: TlsFolder
    ca_pem: bytes = field(repr=False)
    certificate_pem: bytes = field(repr=False)
    key_pem: bytes = field(repr=False)
    not_after_s: float  # wall time; for renewal and `diegod_cert_expiry_seconds`
    ca_not_after_s: float = inf  # of the last CA that is trusted
    not_before_s: float = -inf


@dataclass(frozen=True)
class MemoryIdentity:
    """The identity in DIEGOD_CREDENTIALS. Its key must never be written to a file."""

    principal: Principal
    ca_pem: bytes = field(repr=False)
    certificate_pem: bytes = field(repr=False)
    key_pem: bytes = field(repr=False)
    not_before_s: float
    not_after_s: float


def load_identity(
    directory: Path, role: Role, now: float, expected_cluster: str | None = None
) -> Identity:
    """The identity of `role` in a TLS folder; whatever a server would refuse, is refused here."""
    return load_from(TlsFolder.of(directory, role), now, expected_cluster)


def load_from(folder: TlsFolder, now: float, expected_cluster: str | None = None) -> Identity:
    """As `load_identity`, of files with any names."""
    ca_data, certificate_data, key_data = _read(folder)
    chain = parse_chain(certificate_data, f"your certificate {folder.certificate_file}")
    certificate = chain[0]
    principal = _check_principal(folder, certificate, expected_cluster)
    authorities = parse_authorities(ca_data, str(folder.ca_file))
    _check_issuer(folder, certificate, authorities)
    _check_dates(folder, certificate, now)
    key_pem = _check_key(folder, certificate, key_data)
    return Identity(
        principal,
        folder,
        pem_of(authorities),
        pem_of(chain),
        key_pem,
        not_after_s(certificate),
        max(map(not_after_s, authorities)),
        not_before_s(certificate),
    )


def channel_credentials(identity: Identity | MemoryIdentity) -> grpc.ChannelCredentials:
    """For a client. gRPC can't exchange them in a channel: after a renewal, open a new one
    (`rpc.channel` does)."""
    return grpc.ssl_channel_credentials(identity.ca_pem, identity.key_pem, identity.certificate_pem)


def server_credentials(source: "IdentitySource") -> grpc.ServerCredentials:
    """For a server: clients must show a certificate of our CA; each handshake takes the files as
    they are then. Open connections live on with what they began with: limit their age."""

    served = source.current

    def fetch() -> grpc.ServerCertificateConfiguration | None:
        nonlocal served
        latest = source.latest()  # others look at the files, too: the change may be theirs
        if latest is served:
            return None
        served = latest
        return _configuration(latest)

    return grpc.dynamic_ssl_server_credentials(
        _configuration(served),
        fetch,  # type: ignore[arg-type]  # None means unchanged, which the stubs do not know
        require_client_authentication=True,
    )


def client_context(identity: Identity | MemoryIdentity) -> ssl.SSLContext:
    """What gRPC does in a client, for Python's `ssl`. A `MemoryIdentity` sends no certificate."""
    context = verifying_context(identity.ca_pem.decode("ascii"))
    context.set_alpn_protocols(["h2"])
    if isinstance(identity, MemoryIdentity):
        return context
    # `ssl` reads files only, and ours may have changed since, or be such as it does not read.
    with TemporaryDirectory(prefix="diegod-tls-") as place:
        file = Path(place, "identity.pem")
        file.touch(mode=SECRET)
        file.write_bytes(identity.key_pem + identity.certificate_pem)
        context.load_cert_chain(file)
    return context


class IdentitySource:
    """The identity in a TLS folder, read again when a file changes.

    Files that are wrong, or half replaced, change nothing: the last good identity stays, and
    `on_problem` is told once. `on_ending` is told once a day when the end of the certificate is
    near. Servers ask from gRPC's threads, hence the lock.
    """

    def __init__(
        self,
        identity: Identity,
        clock: Clock,
        on_problem: Callable[[str], None],
        on_ending: Callable[[str], None] = lambda line: None,
    ) -> None:
        self._identity = identity
        self._clock = clock
        self._on_problem = on_problem
        self._on_ending = on_ending
        self._reminds_at = -inf
        self._lock = threading.Lock()
        self._seen = _fingerprints(identity.folder)
        #: How often a reload has removed a CA. Open connections must then be checked again.
        self.ca_removals = 0

    @property
    def current(self) -> Identity:
        return self._identity

    def latest(self) -> Identity:
        """The identity after a look at the files."""
        self.refresh()
        return self._identity

    def latest_ca_removals(self) -> int:
        self.refresh()
        return self.ca_removals

    def trusts(self, certificate_pem: bytes) -> bool:
        return is_from(self._identity.ca_pem, certificate_pem)

    def replace(self, certificate_pem: bytes, key_pem: bytes, ca_pem: bytes) -> None:
        """Put new files in place of ours. Raises SecurityError."""
        with self._lock:  # nobody reads half of them
            replace_identity(self._identity.folder, certificate_pem, key_pem, ca_pem)
        self.refresh()

    def refresh(self) -> bool:
        """Looks at the files; whether there is another identity than before."""
        with self._lock:
            self._remind()
            seen = _fingerprints(self._identity.folder)
            if seen == self._seen:
                return False
            # Taken before reading: what changes meanwhile is found the next time.
            self._seen = seen
            return self._reload()

    def _remind(self) -> None:
        now = self._clock.wall()
        if now < self._reminds_at:
            return
        self._reminds_at = now + _REMIND_S
        for line in endings_of(self._identity, now):
            self._on_ending(line)

    def _reload(self) -> bool:
        old = self._identity
        try:
            new = load_from(old.folder, self._clock.wall(), old.principal.cluster)
            if new.principal != old.principal:
                raise SecurityError(
                    f"your certificate {old.folder.certificate_file} is now for {new.principal} "
                    f"(this process runs as {old.principal}). Restart the process, or restore the "
                    "old certificate."
                )
        except SecurityError as error:
            self._on_problem(error.message)
            return False
        self._identity = new
        self.ca_removals += has_lost_ca(old.ca_pem, new.ca_pem)
        self._reminds_at = -inf
        return new != old


def replace_identity(
    folder: TlsFolder, certificate_pem: bytes, key_pem: bytes, ca_pem: bytes
) -> None:
    """Whole at any moment: where a power cut came between, `finish_replacement` goes on."""
    trust(folder.ca_file, ca_pem)
    replace_key_pair(folder, certificate_pem, key_pem)


def replace_key_pair(folder: TlsFolder, certificate_pem: bytes, key_pem: bytes) -> None:
    key_aside = _aside(folder)
    write_over(key_aside, key_pem, SECRET, owned_as=folder.key_file)
    write_over(folder.certificate_file, certificate_pem, PUBLIC)
    key_aside.replace(folder.key_file)


def finish_replacement(folder: TlsFolder) -> None:
    """A key that waits aside belongs to the certificate that is there, or to none."""
    key_aside = _aside(folder)
    if not key_aside.exists():
        return
    try:
        key = load_pem_private_key(key_aside.read_bytes(), password=None)
        certificate = parse_chain(folder.certificate_file.read_bytes())[0]
        fits = key.public_key() == certificate.public_key()
    except (OSError, ValueError, TypeError, SecurityError):
        fits = False
    if fits:
        key_aside.replace(folder.key_file)
    else:
        key_aside.unlink()


def _aside(folder: TlsFolder) -> Path:
    return folder.key_file.with_name(f"{folder.key_file.name}.next")


def endings_of(identity: Identity, now: float) -> list[str]:
    """One line for what will soon have ended: our certificate, or the CA behind it."""
    principal = identity.principal
    lines = []
    if ends_soon(identity.not_after_s, now):
        lines.append(ending(str(principal), principal.role, identity.not_after_s, now))
    if authority_ends_soon(identity.ca_not_after_s, now):
        lines.append(ending_authority(principal.cluster, identity.ca_not_after_s, now))
    return lines


def _fingerprints(folder: TlsFolder) -> list[tuple[int, int, int] | None]:
    """What changes when a file is replaced or written to."""
    return [
        _fingerprint(path) for path in (folder.ca_file, folder.certificate_file, folder.key_file)
    ]


def _fingerprint(path: Path) -> tuple[int, int, int] | None:
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns, status.st_size


def _configuration(identity: Identity) -> grpc.ServerCertificateConfiguration:
    return grpc.ssl_server_certificate_configuration(
        [(identity.key_pem, identity.certificate_pem)], identity.ca_pem
    )


def _read(folder: TlsFolder) -> tuple[bytes, bytes, bytes]:
    """CA, certificate, key. The certificate first: the one that a newcomer lacks."""
    certificate = read_file(
        folder.certificate_file, "your certificate", folder.how_to_renew.replace("a new one", "one")
    )
    key = read_file(
        folder.key_file,
        "the key of your certificate",
        "Copy it from the directory in which the certificate was requested.",
    )
    ca = read_file(folder.ca_file, "the CA certificate", "Copy it from your cluster's CA.")
    return ca, certificate, key


def _check_principal(
    folder: TlsFolder, certificate: x509.Certificate, expected_cluster: str | None
) -> Principal:
    try:
        principal = principal_from_certificate(certificate)
    except SecurityError as error:
        raise SecurityError(f"{folder.certificate_file}: {error.message}") from error
    if principal.role != folder.role:
        raise SecurityError(
            f"your certificate {folder.certificate_file} is for the wrong role (it is for "
            f"{principal}, but role {folder.role} is required). {folder.how_to_renew}"
        )
    if expected_cluster is not None and principal.cluster != expected_cluster:
        raise SecurityError(
            f'your certificate {folder.certificate_file} is for cluster "{principal.cluster}" '
            f'("{expected_cluster}" is expected). {folder.how_to_renew}'
        )
    return principal


def _check_issuer(
    folder: TlsFolder, certificate: x509.Certificate, authorities: Sequence[x509.Certificate]
) -> None:
    if any(is_issued_by(certificate, authority) for authority in authorities):
        return
    raise SecurityError(
        f"your certificate {folder.certificate_file} was issued by a different CA (not signed by "
        f"{folder.ca_file}). {folder.how_to_renew}"
    )


def _check_dates(folder: TlsFolder, certificate: x509.Certificate, now: float) -> None:
    start, end = not_before_s(certificate), not_after_s(certificate)
    if now > end:
        is_sign_in = principal_from_certificate(certificate).credential_id
        raise CertificateDateError(
            f"your certificate {folder.certificate_file} expired {duration_text(now - end)} ago "
            f"({utc_text(end)}). {'Run diegod login again' if is_sign_in else folder.how_to_renew}"
        )
    if now < start:
        raise CertificateDateError(
            f"your certificate {folder.certificate_file} is not valid for another "
            f"{duration_text(start - now)} (until {utc_text(start)}). Check this machine's clock."
        )


def _check_key(folder: TlsFolder, certificate: x509.Certificate, key_data: bytes) -> bytes:
    """The key as PEM."""
    try:
        key = load_pem_private_key(key_data, password=None)
    except (ValueError, TypeError) as error:
        raise SecurityError(
            f"{folder.key_file} is not a usable key (it is encrypted, or not in PEM format). "
            "Restore the key that your certificate was requested with."
        ) from error
    if key.public_key() != certificate.public_key():
        raise SecurityError(
            f"the key {folder.key_file} does not match your certificate "
            f"{folder.certificate_file} (they come from different requests). Restore the "
            "matching key."
        )
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())

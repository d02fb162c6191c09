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

from diegod.models.quantities import duration_text
from diegod.security.certificate import (
    is_issued_by,
    not_after_s,
    not_before_s,
    parse_authorities,
    parse_chain,
    pem_of,
    utc_text,
)
from diegod.security.errors import CertificateDateError, SecurityError
from diegod.security.expiry import (
    ca_expires_soon,
    ca_expiry_warning,
    certificate_expiry_warning,
    expires_soon,
)
from diegod.security.files import CA_CERTIFICATE, PUBLIC, SECRET, read_file, write_over
from diegod.security.identity import Principal, Role, principal_from_certificate
from diegod.security.trust import has_lost_ca, is_from, trust
from diegod.world import Clock
from diegod.world.client_tls import verifying_context

#: How often a process warns that its certificate expires soon.
_WARN_EVERY_S = 86_400.0


@dataclass(frozen=True)
class RoleTlsFiles:
    """The paths of a role's three TLS files."""

    role: Role
    ca_file: Path
    certificate_file: Path
    key_file: Path

    @classmethod
    def of(cls, directory: Path, role: Role) -> Self:
        """Return the default paths in `directory`."""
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

    @property
    def how_to_repair(self) -> str:
        if self.role is not Role.USER:
            return self.how_to_renew
        return (
            "Correct the clock of each BBS member, and run there as root: diegod machine renew. "
            "On another computer, then run diegod machine init again"
        )


@dataclass(frozen=True)
class Identity:
    """A principal with its certificate and key, validated when it was loaded.

    The PEM data is re-encoded, not copied from the files, because gRPC accepts only canonical PEM.
    """

    principal: Principal
    folder: RoleTlsFiles
    ca_pem: bytes = field(repr=False)
    certificate_pem: bytes = field(repr=False)
    key_pem: bytes = field(repr=False)
    not_after_s: float  # wall time; for renewal and `diegod_cert_expiry_seconds`
    ca_not_after_s: float = inf  # the latest expiry among the trusted CAs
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
    """Load a role's identity from a directory. Raise SecurityError if a server would reject it."""
    return load_from(RoleTlsFiles.of(directory, role), now, expected_cluster)


def load_from(files: RoleTlsFiles, now: float, expected_cluster: str | None = None) -> Identity:
    """Like `load_identity`, but for files with any names."""
    ca_data, certificate_data, key_data = _read(files)
    chain = parse_chain(certificate_data, f"your certificate {files.certificate_file}")
    certificate = chain[0]
    principal = _check_principal(files, certificate, expected_cluster)
    authorities = parse_authorities(ca_data, str(files.ca_file))
    _check_dates(files, certificate, _find_issuer(files, certificate, authorities), now)
    key_pem = _check_key(files, certificate, key_data)
    return Identity(
        principal,
        files,
        pem_of(authorities),
        pem_of(chain),
        key_pem,
        not_after_s(certificate),
        max(map(not_after_s, authorities)),
        not_before_s(certificate),
    )


def is_usable(files: RoleTlsFiles, now: float) -> bool:
    try:
        load_from(files, now)
    except SecurityError:
        return False
    return True


def channel_credentials(identity: Identity | MemoryIdentity) -> grpc.ChannelCredentials:
    """Return a client's credentials.

    gRPC cannot replace them in an open channel, so `rpc.channel` opens a new one after a renewal.
    """
    return grpc.ssl_channel_credentials(identity.ca_pem, identity.key_pem, identity.certificate_pem)


def server_credentials(source: "IdentitySource") -> grpc.ServerCredentials:
    """Return a server's credentials, which require a client certificate from the cluster's CA.

    Each handshake uses the current files. Open connections keep their original certificates, so the
    server must limit their age.
    """

    served = source.current

    def fetch() -> grpc.ServerCertificateConfiguration | None:
        nonlocal served
        latest = source.latest()  # not `refresh`: another caller may have reloaded the files
        if latest is served:
            return None
        served = latest
        return _configuration(latest)

    return grpc.dynamic_ssl_server_credentials(
        _configuration(served),
        fetch,  # type: ignore[arg-type]  # None means unchanged, which the stubs do not allow
        require_client_authentication=True,
    )


def client_context(identity: Identity | MemoryIdentity) -> ssl.SSLContext:
    """Return an `ssl` context with the TLS settings of a gRPC client.

    For a `MemoryIdentity`, the context sends no client certificate.
    """
    context = verifying_context(identity.ca_pem.decode("ascii"))
    context.set_alpn_protocols(["h2"])
    if isinstance(identity, MemoryIdentity):
        return context
    # `ssl` can only load files. The original ones may have changed, or have a format that it cannot
    # read.
    with TemporaryDirectory(prefix="diegod-tls-") as directory:
        file = Path(directory, "identity.pem")
        file.touch(mode=SECRET)
        file.write_bytes(identity.key_pem + identity.certificate_pem)
        context.load_cert_chain(file)
    return context


class IdentitySource:
    """The identity in a TLS directory, reloaded when a file changes.

    If the files are invalid or partly replaced, the last valid identity stays in use and
    `on_problem` is called once. `on_expiry` is called once a day when the certificate expires
    soon. The lock is needed because servers call this from gRPC's threads.
    """

    def __init__(
        self,
        identity: Identity,
        clock: Clock,
        on_problem: Callable[[str], None],
        on_expiry: Callable[[str], None] = lambda line: None,
    ) -> None:
        self._identity = identity
        self._clock = clock
        self._on_problem = on_problem
        self._on_ending = on_expiry
        self._next_warning_at = -inf
        self._lock = threading.Lock()
        self._seen = _fingerprints(identity.folder)
        #: How often a reload has removed a CA. Open connections must then be checked again.
        self.ca_removals = 0

    @property
    def current(self) -> Identity:
        return self._identity

    def latest(self) -> Identity:
        """Reload the files if they changed, and return the identity."""
        self.refresh()
        return self._identity

    def latest_ca_removals(self) -> int:
        self.refresh()
        return self.ca_removals

    def trusts(self, certificate_pem: bytes) -> bool:
        return is_from(self._identity.ca_pem, certificate_pem)

    def replace(self, certificate_pem: bytes, key_pem: bytes, ca_pem: bytes) -> None:
        """Replace the files and reload them. Raises SecurityError."""
        with self._lock:  # so that no thread reads a partly replaced set
            replace_identity(self._identity.folder, certificate_pem, key_pem, ca_pem)
        self.refresh()

    def refresh(self) -> bool:
        """Reload the files if they changed. Return whether the identity changed."""
        with self._lock:
            self._warn_of_expiry()
            seen = _fingerprints(self._identity.folder)
            if seen == self._seen:
                return False
            # Recorded before reading, so that the next call detects a concurrent change.
            self._seen = seen
            return self._reload()

    def _warn_of_expiry(self) -> None:
        now = self._clock.wall()
        if now < self._next_warning_at:
            return
        self._next_warning_at = now + _WARN_EVERY_S
        for line in certificate_warnings(self._identity, now):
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
        self._next_warning_at = -inf
        return new != old


def replace_identity(
    files: RoleTlsFiles, certificate_pem: bytes, key_pem: bytes, ca_pem: bytes
) -> None:
    """Replace the CA, certificate and key files.

    After a crash, `finish_replacement` ensures that the key matches the certificate.
    """
    trust(files.ca_file, ca_pem)
    replace_key_pair(files, certificate_pem, key_pem)


def replace_key_pair(files: RoleTlsFiles, certificate_pem: bytes, key_pem: bytes) -> None:
    staged_key = _staged_key_file(files)
    write_over(staged_key, key_pem, SECRET, owned_as=files.key_file)
    write_over(files.certificate_file, certificate_pem, PUBLIC)
    staged_key.replace(files.key_file)


def finish_replacement(files: RoleTlsFiles) -> None:
    """Finish or undo an interrupted `replace_identity`.

    If a new key file is left over, install it if it matches the current certificate, and otherwise
    delete it.
    """
    staged_key = _staged_key_file(files)
    if not staged_key.exists():
        return
    try:
        key = load_pem_private_key(staged_key.read_bytes(), password=None)
        certificate = parse_chain(files.certificate_file.read_bytes())[0]
        fits = key.public_key() == certificate.public_key()
    except (OSError, ValueError, TypeError, SecurityError):
        fits = False
    if fits:
        staged_key.replace(files.key_file)
    else:
        staged_key.unlink()


def _staged_key_file(files: RoleTlsFiles) -> Path:
    return files.key_file.with_name(f"{files.key_file.name}.next")


def certificate_warnings(identity: Identity, now: float) -> list[str]:
    """Return a warning for the certificate and one for its CA, if they expire soon."""
    principal = identity.principal
    lines = []
    if expires_soon(identity.not_after_s, now):
        lines.append(
            certificate_expiry_warning(str(principal), principal.role, identity.not_after_s, now)
        )
    if ca_expires_soon(identity.ca_not_after_s, now):
        lines.append(ca_expiry_warning(principal.cluster, identity.ca_not_after_s, now))
    return lines


def _fingerprints(files: RoleTlsFiles) -> list[tuple[int, int, int] | None]:
    """Return values that change when one of the files is replaced or modified."""
    return [_fingerprint(path) for path in (files.ca_file, files.certificate_file, files.key_file)]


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


def _read(files: RoleTlsFiles) -> tuple[bytes, bytes, bytes]:
    """Return the contents of the CA, certificate and key files.

    The certificate is read first, so that a new user's error explains how to get a certificate.
    """
    certificate = read_file(
        files.certificate_file, "your certificate", files.how_to_renew.replace("a new one", "one")
    )
    key = read_file(
        files.key_file,
        "the key of your certificate",
        "Copy it from the directory in which the certificate was requested.",
    )
    ca = read_file(files.ca_file, "the CA certificate", "Copy it from your cluster's CA.")
    return ca, certificate, key


def _check_principal(
    files: RoleTlsFiles, certificate: x509.Certificate, expected_cluster: str | None
) -> Principal:
    try:
        principal = principal_from_certificate(certificate)
    except SecurityError as error:
        raise SecurityError(f"{files.certificate_file}: {error.message}") from error
    if principal.role != files.role:
        raise SecurityError(
            f"your certificate {files.certificate_file} is for the wrong role (it is for "
            f"{principal}, but role {files.role} is required). {files.how_to_renew}"
        )
    if expected_cluster is not None and principal.cluster != expected_cluster:
        raise SecurityError(
            f'your certificate {files.certificate_file} is for cluster "{principal.cluster}" '
            f'("{expected_cluster}" is expected). {files.how_to_renew}'
        )
    return principal


def _find_issuer(
    files: RoleTlsFiles, certificate: x509.Certificate, authorities: Sequence[x509.Certificate]
) -> x509.Certificate:
    if issuers := [each for each in authorities if is_issued_by(certificate, each)]:
        return min(issuers, key=not_before_s)
    raise SecurityError(
        f"your certificate {files.certificate_file} was issued by a different CA (not signed by "
        f"{files.ca_file}). {files.how_to_renew}"
    )


def _check_dates(
    files: RoleTlsFiles, certificate: x509.Certificate, issuer: x509.Certificate, now: float
) -> None:
    start, end = max(not_before_s(certificate), not_before_s(issuer)), not_after_s(certificate)
    if now > end:
        is_sign_in = principal_from_certificate(certificate).credential_id
        fix = "Run diegod login again" if is_sign_in else files.how_to_renew
        if files.role is Role.USER and not is_sign_in:
            fix += f". If it is new, the issuer's clock was behind. {files.how_to_repair}"
        raise CertificateDateError(
            f"your certificate {files.certificate_file} expired {duration_text(now - end)} ago "
            f"({utc_text(end)}). {fix}"
        )
    if now < start:
        raise CertificateDateError(
            f"your certificate {files.certificate_file} is not valid for another "
            f"{duration_text(start - now)} (until {utc_text(start)}). If this machine's clock is "
            f"correct, the issuer's clock was ahead. {files.how_to_repair}"
        )


def _check_key(files: RoleTlsFiles, certificate: x509.Certificate, key_data: bytes) -> bytes:
    """Check that the key matches the certificate, and return it as PEM."""
    try:
        key = load_pem_private_key(key_data, password=None)
    except (ValueError, TypeError) as error:
        raise SecurityError(
            f"{files.key_file} is not a usable key (it is encrypted, or not in PEM format). "
            "Restore the key that your certificate was requested with."
        ) from error
    if key.public_key() != certificate.public_key():
        raise SecurityError(
            f"the key {files.key_file} does not match your certificate "
            f"{files.certificate_file} (they come from different requests). Restore the "
            "matching key."
        )
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())

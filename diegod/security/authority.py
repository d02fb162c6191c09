"""The certificate authority behind `diegod ca`: one per cluster, in a directory, used offline.

The CA can sign only identities of its own cluster. Its name constraints, which every client and
server checks, limit it to URIs whose host is the cluster's name. It cannot sign other CAs.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from diegod.security.certificate import (
    CLOCK_SKEW_S,
    fingerprint,
    parse_authorities,
    parse_certificate,
    utc_text,
)
from diegod.security.errors import SecurityError
from diegod.security.files import (
    CA_CERTIFICATE,
    CA_KEY,
    PUBLIC,
    SECRET,
    read_file,
    require_absent,
    write_new,
)
from diegod.security.hosts import MEMBER_NAME
from diegod.security.identity import SERVER_ROLES, Role, check_cluster
from diegod.security.request import PublicKey, Request, key_file_content, new_request, parse_request

AUTHORITY_DAYS = 3650
CERTIFICATE_DAYS = 365
DAY_S = 86_400.0
#: Every CA is valid from this time, so a clock that was ahead at its creation does not affect it.
_CA_START = datetime(1970, 1, 1, 0, 5, 1, tzinfo=UTC)
#: A CA that expires earlier seems older than diegod, so the clock was behind at its creation.
_CA_END_MIN = datetime(2036, 1, 1, tzinfo=UTC)

_CLIENT = ExtendedKeyUsageOID.CLIENT_AUTH
_SERVER = ExtendedKeyUsageOID.SERVER_AUTH


@dataclass(frozen=True)
class Authority:
    cluster: str
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @property
    def certificate_pem(self) -> bytes:
        return self.certificate.public_bytes(Encoding.PEM)

    @property
    def sha256(self) -> str:
        """The fingerprint that users compare to confirm that they have the same CA."""
        return fingerprint(self.certificate)


def new_authority(cluster: str, now: float) -> Authority:
    """Create a CA in memory."""
    key = ec.generate_private_key(ec.SECP256R1())
    end = _to_datetime(now) + timedelta(days=AUTHORITY_DAYS)
    return Authority(cluster, _self_signed_certificate(cluster, key, end), key)


def with_correct_dates(authority: Authority, now: float) -> Authority:
    """Return the CA, with a new certificate for the same key if a wrong clock made it invalid.

    Every member derives the same certificate. Certificates that the CA has issued are unaffected.
    """
    old, at = authority.certificate, _to_datetime(now)
    if not (at < old.not_valid_before_utc or old.not_valid_after_utc < at < _CA_END_MIN):
        return authority
    end = max(old.not_valid_after_utc, _CA_END_MIN)
    new = _self_signed_certificate(authority.cluster, authority.key, end, old.serial_number ^ 1)
    return replace(authority, certificate=new)


def create_authority(cluster: str, directory: Path, now: float) -> Authority:
    """Create a CA, and write `ca.crt` and `ca.key` to `directory`."""
    check_cluster(cluster)
    certificate_file, key_file = directory / CA_CERTIFICATE, directory / CA_KEY
    require_absent([certificate_file, key_file])
    authority = new_authority(cluster, now)
    write_new(key_file, key_file_content(authority.key), SECRET)
    write_new(certificate_file, authority.certificate_pem, PUBLIC)
    return authority


def load_authority(directory: Path) -> Authority:
    """Load the CA that `create_authority` wrote to `directory`."""
    hint = (
        "Pass the directory of your cluster's CA with --dir. For a new cluster, create a CA: "
        "diegod ca init"
    )
    certificate_pem = read_file(directory / CA_CERTIFICATE, "the CA certificate", hint)
    key_pem = read_file(directory / CA_KEY, "the CA key", hint)
    return parse_authority(certificate_pem, key_pem, directory)


def parse_authority(certificate_pem: bytes, key_pem: bytes, directory: Path = Path()) -> Authority:
    """Parse a CA's certificate and key. `directory` is used only in error messages."""
    certificate = parse_certificate(certificate_pem, str(directory / CA_CERTIFICATE))
    try:
        key = load_pem_private_key(key_pem, password=None)
    except (ValueError, TypeError) as error:
        raise SecurityError(
            f"{directory / CA_KEY} is not a usable key (it is encrypted, or not in PEM format). "
            "Use the CA's original key file."
        ) from error
    if not isinstance(key, ec.EllipticCurvePrivateKey) or (
        key.public_key() != certificate.public_key()
    ):
        raise SecurityError(
            f"{directory / CA_KEY} does not match {CA_CERTIFICATE} in the same directory (their "
            "public keys differ). Restore both files from a backup."
        )
    return Authority(_cluster_of(certificate), certificate, key)


def sign(
    authority: Authority, csr_pem: bytes, now: float, validity_days: int = CERTIFICATE_DAYS
) -> bytes:
    """Sign a CSR, and return a PEM certificate with its names and the key usages of its role."""
    if validity_days < 1:
        raise SecurityError(f"a validity of {validity_days} days is too short. Use 1 or more.")
    request = parse_request(csr_pem, authority.cluster)
    return sign_request(authority, request, now, validity_days * DAY_S)


def sign_request(authority: Authority, request: Request, now: float, life_s: float) -> bytes:
    """Like `sign`, but for a parsed request and any lifetime."""
    start, end = _validity(authority, now, life_s)
    purposes = [_SERVER, _CLIENT] if request.principal.role in SERVER_ROLES else [_CLIENT]
    builder = (
        _builder(authority.certificate.subject, request.public_key, start, end)
        .subject_name(x509.Name([]))  # empty on purpose: only the URI holds the identity
        .add_extension(_names(request), critical=True)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(signs_certificates=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
        .add_extension(_issuer_key(authority), critical=False)
    )
    return builder.sign(authority.key, SHA256()).public_bytes(Encoding.PEM)


def sign_file(
    authority: Authority, csr_file: Path, now: float, validity_days: int = CERTIFICATE_DAYS
) -> Path:
    """Sign `ROLE.csr`, write `ROLE.crt` next to it, and return the certificate's path."""
    certificate_file = csr_file.with_suffix(".crt")
    require_absent([certificate_file])
    csr_pem = read_file(
        csr_file, "the certificate request", "Create one on the node that needs it: diegod ca csr"
    )
    try:
        certificate_pem = sign(authority, csr_pem, now, validity_days)
    except SecurityError as error:
        raise SecurityError(f"{csr_file}: {error.message}") from error
    write_new(certificate_file, certificate_pem, PUBLIC)
    return certificate_file


def issue(
    authority: Authority,
    role: Role,
    principal_id: str,
    hosts: Sequence[str],
    directory: Path,
    now: float,
    validity_days: int = CERTIFICATE_DAYS,
) -> Path:
    """Create a key and certificate in one step. Write `ca.crt`, `ROLE.crt` and `ROLE.key`."""
    ca_file = directory / CA_CERTIFICATE
    certificate_file, key_file = directory / f"{role}.crt", directory / f"{role}.key"
    require_absent([certificate_file, key_file])
    has_ca_file = _holds_authority(ca_file, authority)
    key_pem, csr_pem = new_request(role, principal_id, hosts)
    certificate_pem = sign(authority, csr_pem, now, validity_days)
    if not has_ca_file:
        write_new(ca_file, authority.certificate_pem, PUBLIC)
    write_new(key_file, key_pem, SECRET)
    write_new(certificate_file, certificate_pem, PUBLIC)
    return certificate_file


def _holds_authority(ca_file: Path, authority: Authority) -> bool:
    """Return whether `ca.crt` already exists, for example from another role of the same machine.

    Raise SecurityError if it does not contain this CA.
    """
    if not ca_file.exists():
        return False
    pem = read_file(ca_file, "the CA certificate", "Choose another directory.")
    if authority.certificate not in parse_authorities(pem, str(ca_file)):
        raise SecurityError(
            f"{ca_file} belongs to a different CA (not the CA of cluster "
            f'"{authority.cluster}"). Choose another directory.'
        )
    return True


def _self_signed_certificate(
    cluster: str, key: ec.EllipticCurvePrivateKey, end: datetime, serial: int = 0
) -> x509.Certificate:
    name = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, cluster),
            x509.NameAttribute(NameOID.COMMON_NAME, "diegod CA"),
        ]
    )
    constraints = x509.NameConstraints([x509.UniformResourceIdentifier(cluster)], None)
    builder = (
        _builder(name, key.public_key(), _CA_START, end, serial)
        .subject_name(name)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(signs_certificates=True), critical=True)
        .add_extension(constraints, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )
    return builder.sign(key, SHA256(), ecdsa_deterministic=bool(serial) or None)


def _builder(
    issuer: x509.Name,
    public_key: PublicKey,
    start: datetime,
    end: datetime,
    serial: int = 0,
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .issuer_name(issuer)
        .public_key(public_key)
        .serial_number(serial or x509.random_serial_number())
        .not_valid_before(start - timedelta(seconds=CLOCK_SKEW_S))
        .not_valid_after(end)
    )


def _validity(authority: Authority, now: float, life_s: float) -> tuple[datetime, datetime]:
    """Return a validity period that starts now and does not outlast the CA."""
    start, ca_end = _to_datetime(now), authority.certificate.not_valid_after_utc
    if start >= ca_end:
        raise SecurityError(
            f'the CA of cluster "{authority.cluster}" expired ({utc_text(ca_end.timestamp())}). '
            "Create a new CA in a new directory (diegod ca init), and append its ca.crt to every "
            "existing ca.crt before you use its certificates"
        )
    return start, min(start + timedelta(seconds=life_s), ca_end)


def _names(request: Request) -> x509.SubjectAlternativeName:
    uri = x509.UniformResourceIdentifier(request.principal.uri)
    common = [x509.DNSName(MEMBER_NAME)] if request.principal.role is Role.BBS else []
    return x509.SubjectAlternativeName([uri, *dict.fromkeys([*request.hosts, *common])])


def _issuer_key(authority: Authority) -> x509.AuthorityKeyIdentifier:
    """Return the extension that identifies the CA by its key, and not only by its name.

    If two CAs have the same name, verification then reports an unknown CA, not a bad signature.
    """
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key())


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _cluster_of(certificate: x509.Certificate) -> str:
    try:
        constraints = certificate.extensions.get_extension_for_class(x509.NameConstraints).value
    except (x509.ExtensionNotFound, ValueError):
        permitted = []
    else:
        permitted = [str(name.value) for name in constraints.permitted_subtrees or ()]
    if len(permitted) != 1:
        raise SecurityError(
            "this CA is not bound to one cluster (it was not created by diegod ca init). Pass the "
            "directory of your cluster's CA with --dir"
        )
    check_cluster(permitted[0])
    return permitted[0]


def _to_datetime(now: float) -> datetime:
    return datetime.fromtimestamp(now, UTC)

"""Creates and parses certificate signing requests (CSRs). The private key stays on its host.

A request states its role and id as `spiffe:///ROLE/ID`, and the signing CA supplies the cluster. A
request from another tool may contain the full URI. Its cluster must then match the CA's.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from diegod.security.certificate import alternative_names
from diegod.security.errors import SecurityError
from diegod.security.files import KEY_MARK, PUBLIC, SECRET, require_absent, write_new
from diegod.security.hosts import MEMBER_NAME, parse_host
from diegod.security.identity import SERVER_ROLES, Principal, Role, parse_uri

PublicKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey

_NO_CLUSTER = "spiffe:///"
_PLACEHOLDER = "x"  # a valid cluster name, used to validate a principal that has no cluster yet
_MIN_RSA_BITS = 2048


@dataclass(frozen=True)
class Request:
    """A parsed CSR whose signature, names and key have been validated."""

    principal: Principal
    hosts: tuple[x509.GeneralName, ...]
    public_key: PublicKey

    def for_credential(self, credential_id: str) -> "Request":
        return replace(self, principal=replace(self.principal, credential_id=credential_id))


def request_certificate(
    role: Role, principal_id: str, hosts: Sequence[str], directory: Path
) -> Path:
    """Write `ROLE.key` and `ROLE.csr` to `directory`, and return the path of the CSR."""
    key_file, csr_file = directory / f"{role}.key", directory / f"{role}.csr"
    require_absent([key_file, csr_file, directory / f"{role}.crt"])
    key_pem, csr_pem = new_request(role, principal_id, hosts)
    write_new(key_file, key_pem, SECRET)
    write_new(csr_file, csr_pem, PUBLIC)
    return csr_file


def new_request(role: Role, principal_id: str, hosts: Sequence[str]) -> tuple[bytes, bytes]:
    """Return a new private key and its CSR, both as PEM."""
    principal = Principal(_PLACEHOLDER, role, principal_id)
    names = [parse_host(host) for host in hosts]
    _check_hosts(principal, names)
    uri = x509.UniformResourceIdentifier(f"{_NO_CLUSTER}{principal}")
    key = ec.generate_private_key(ec.SECP256R1())
    csr = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(x509.Name([]))
        .add_extension(x509.SubjectAlternativeName([uri, *names]), critical=True)
        .sign(key, SHA256())
    )
    return key_file_content(key), csr.public_bytes(Encoding.PEM)


def key_file_content(key: ec.EllipticCurvePrivateKey) -> bytes:
    return private_pem(key) + KEY_MARK + b"\n"


def private_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def parse_request(csr_pem: bytes, cluster: str) -> Request:
    """Parse and validate a CSR for the CA of `cluster`. Only its names and key are used."""
    try:
        csr = x509.load_pem_x509_csr(csr_pem)
        genuine = csr.is_signature_valid
    except (ValueError, UnsupportedAlgorithm) as error:
        raise SecurityError(
            "this is not a certificate request (expected a PEM CSR). Create one: diegod ca csr"
        ) from error
    if not genuine:
        raise SecurityError(
            "the request was modified or damaged (its signature is invalid). Copy it again."
        )
    principal, hosts = _requested_names(alternative_names(csr), cluster)
    return Request(principal, hosts, _require_strong_key(csr))


def _requested_names(
    names: Sequence[x509.GeneralName], cluster: str
) -> tuple[Principal, tuple[x509.GeneralName, ...]]:
    hosts = [name for name in names if isinstance(name, (x509.DNSName, x509.IPAddress))]
    others = [str(name.value) for name in names if name not in hosts]
    if len(others) != 1:
        raise SecurityError(
            f"the request has no valid identity (it has {len(others)} URIs, but needs exactly "
            "one). Create a new request: diegod ca csr"
        )
    principal = _requested_principal(others[0], cluster)
    # A "DNS name" in a request can be any text, so sign only valid hosts.
    hosts = [parse_host(str(host.value)) for host in hosts]
    _check_hosts(principal, hosts)
    return principal, tuple(hosts)


def _requested_principal(uri: str, cluster: str) -> Principal:
    if uri.startswith(_NO_CLUSTER):
        uri = f"spiffe://{cluster}/{uri.removeprefix(_NO_CLUSTER)}"
    principal = parse_uri(uri)
    if principal.cluster != cluster:
        raise SecurityError(
            f'this CA belongs to cluster "{cluster}" (the request is for {principal.uri}). '
            f'Use the CA of "{principal.cluster}".'
        )
    if principal.credential_id:
        raise SecurityError(
            f"a request cannot name a credential (it is for {principal.uri}). "
            "Create a new credential: diegod user credentials NAME"
        )
    return principal


def _check_hosts(principal: Principal, hosts: Sequence[x509.GeneralName]) -> None:
    if principal.role in SERVER_ROLES and not hosts:
        raise SecurityError(
            f"{principal} needs at least one host (clients check that the certificate lists the "
            "host that they connect to). Add --host NAME-OR-IP."
        )
    if principal.role not in SERVER_ROLES and hosts:
        raise SecurityError(
            f"{principal} cannot have a host (this role is not a server). Remove --host."
        )
    if principal.role is not Role.BBS and x509.DNSName(MEMBER_NAME) in hosts:
        raise SecurityError(
            f"{principal} cannot have the host {MEMBER_NAME} (clients recognize BBS members by "
            "it). Remove that --host."
        )


def _require_strong_key(csr: x509.CertificateSigningRequest) -> PublicKey:
    key = csr.public_key()
    if isinstance(key, ec.EllipticCurvePublicKey) and isinstance(
        key.curve, (ec.SECP256R1, ec.SECP384R1)
    ):
        return key
    if isinstance(key, rsa.RSAPublicKey) and key.key_size >= _MIN_RSA_BITS:
        return key
    raise SecurityError(
        "the request's key is not supported (it must be ECDSA P-256, ECDSA P-384, or RSA with at "
        "least 2048 bits). Create a new request: diegod ca csr"
    )

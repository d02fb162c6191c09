"""Creating certificate signing requests, and validating them before signing."""

import stat
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from diegod.security.errors import SecurityError
from diegod.security.identity import Principal, Role
from diegod.security.request import parse_request, request_certificate
from tests.unit.security.certificates import LOOPBACK, common_name, csr, uri

BBS_URI = uri("spiffe:///bbs/bbs-1")


def test_csr_has_the_names_and_public_key_but_not_the_private_key(tmp_path: Path) -> None:
    csr_file = request_certificate(Role.BBS, "bbs-1", ["bbs-1", "10.0.0.11"], tmp_path / "tls")
    key_file = tmp_path / "tls" / "bbs.key"
    assert stat.S_IMODE(key_file.stat().st_mode) == 0o600
    assert b"PRIVATE" not in csr_file.read_bytes()
    key = load_pem_private_key(key_file.read_bytes(), password=None)
    request = parse_request(csr_file.read_bytes(), "prod")
    assert request.public_key == key.public_key()
    assert request.principal == Principal("prod", Role.BBS, "bbs-1")
    assert [str(host.value) for host in request.hosts] == ["bbs-1", "10.0.0.11"]


@pytest.mark.parametrize("name", ["bbs.key", "bbs.csr", "bbs.crt"])
def test_request_never_overwrites_existing_files(tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_text("precious")
    with pytest.raises(SecurityError, match=f"{name} already exists"):
        request_certificate(Role.BBS, "bbs-1", ["bbs-1"], tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == [name]
    assert (tmp_path / name).read_text() == "precious"


@pytest.mark.parametrize(
    ("role", "hosts", "why"),
    [
        (Role.BBS, [], "needs at least one host"),
        (Role.BRAIN, [], "needs at least one host"),
        (Role.CELL, [], "needs at least one host"),
        (Role.USER, ["localhost"], "cannot have a host"),
        (Role.CELL, ["*.example.com"], "is not a valid host"),
        (Role.TASK, ["localhost"], "reserved"),
    ],
)
def test_invalid_request_creates_no_files(
    tmp_path: Path, role: Role, hosts: list[str], why: str
) -> None:
    with pytest.raises(SecurityError, match=why):
        request_certificate(role, "x-1", hosts, tmp_path)
    assert list(tmp_path.iterdir()) == []


def test_error_for_an_unwritable_directory_names_the_path(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(SecurityError, match=r"file/tls/user\.key cannot be written \(not a dir"):
        request_certificate(Role.USER, "alice", [], tmp_path / "file" / "tls")


def test_csr_created_by_another_tool_may_include_the_cluster_name() -> None:
    request = parse_request(csr([uri("spiffe://prod/bbs/bbs-1"), *LOOPBACK]), "prod")
    assert request.principal == Principal("prod", Role.BBS, "bbs-1")


def test_subject_of_a_request_is_ignored() -> None:
    request = parse_request(csr([uri("spiffe:///user/eve")], subject=common_name("bbs-1")), "prod")
    assert request.principal == Principal("prod", Role.USER, "eve")


@pytest.mark.parametrize(
    ("names", "why"),
    [
        ([], "has no valid identity"),
        (LOOPBACK, "has no valid identity"),
        ([BBS_URI, uri("spiffe:///user/eve"), *LOOPBACK], "it has 2 URIs"),
        ([BBS_URI, x509.RFC822Name("eve@example.com"), *LOOPBACK], "it has 2 URIs"),
        ([uri("spiffe://staging/bbs/bbs-1"), *LOOPBACK], 'this CA belongs to cluster "prod"'),
        ([uri("spiffe:///bbs/../user/eve"), *LOOPBACK], "is not a valid identity"),
        ([uri("spiffe:////bbs/bbs-1"), *LOOPBACK], "is not a valid identity"),
        ([uri("spiffe:///root/eve")], "unknown role 'root'"),
        ([uri("spiffe:///task/5d1b")], "reserved"),
        ([BBS_URI, x509.DNSName("spiffe://prod/bbs/bbs-2")], "is not a valid host"),
        ([BBS_URI, x509.DNSName("*.example.com")], "is not a valid host"),
        ([BBS_URI], "needs at least one host"),
        ([uri("spiffe:///user/eve"), *LOOPBACK], "cannot have a host"),
    ],
)
def test_request_with_invalid_names_is_rejected(names: list[x509.GeneralName], why: str) -> None:
    with pytest.raises(SecurityError, match=why):
        parse_request(csr(names), "prod")


@pytest.mark.parametrize(
    "key",
    [
        rsa.generate_private_key(65537, 1024),
        ec.generate_private_key(ec.SECP192R1()),
        ec.generate_private_key(ec.SECP256K1()),
    ],
    ids=["RSA 1024", "P-192", "secp256k1"],
)
def test_weak_and_unusual_keys_are_rejected(key: object) -> None:
    with pytest.raises(SecurityError, match="the request's key is not supported"):
        parse_request(csr([BBS_URI, *LOOPBACK], key), "prod")


@pytest.mark.parametrize(
    "key",
    [rsa.generate_private_key(65537, 2048), ec.generate_private_key(ec.SECP384R1())],
    ids=["RSA 2048", "P-384"],
)
def test_strong_keys_of_other_tools_are_accepted(key: object) -> None:
    assert parse_request(csr([BBS_URI, *LOOPBACK], key), "prod").public_key is not None


def test_ed25519_key_is_rejected() -> None:
    key = ed25519.Ed25519PrivateKey.generate()
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    builder = builder.add_extension(x509.SubjectAlternativeName([BBS_URI, *LOOPBACK]), False)
    with pytest.raises(SecurityError, match="the request's key is not supported"):
        parse_request(builder.sign(key, None).public_bytes(Encoding.PEM), "prod")


def test_modified_request_is_rejected() -> None:
    der = x509.load_pem_x509_csr(csr([BBS_URI, *LOOPBACK])).public_bytes(Encoding.DER)
    changed = x509.load_der_x509_csr(der.replace(b"/bbs/bbs-1", b"/bbs/bbs-2"))
    with pytest.raises(SecurityError, match="modified or damaged"):
        parse_request(changed.public_bytes(Encoding.PEM), "prod")


@pytest.mark.parametrize("rubbish", [b"", b"hello", b"-----BEGIN CERTIFICATE REQUEST-----\nMII\n"])
def test_unparsable_request_is_rejected(rubbish: bytes) -> None:
    with pytest.raises(SecurityError, match="this is not a certificate request"):
        parse_request(rubbish, "prod")

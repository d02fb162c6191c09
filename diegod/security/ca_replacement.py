"""The steps of an emergency CA rotation in one TLS directory.

Every machine completes a step before any starts the next one. So all machines accept each other's
certificates at every moment, even if a rotation is interrupted and another one starts. All
functions raise SecurityError.
"""

from dataclasses import replace
from pathlib import Path

from diegod.security.certificate import (
    alternative_names,
    hosts_of,
    parse_certificate,
)
from diegod.security.credentials import RoleTlsFiles, load_from, replace_key_pair
from diegod.security.errors import SecurityError
from diegod.security.files import PUBLIC, SECRET, read_file, write_over
from diegod.security.identity import SERVER_ROLES, Role, principal_from_certificate
from diegod.security.request import new_request
from diegod.security.trust import is_from, trust_also, trust_only


def machine_identities(directory: Path) -> list[RoleTlsFiles]:
    """Return the TLS files of each role that has a certificate on this machine."""
    found = (RoleTlsFiles.of(directory, role) for role in (*SERVER_ROLES, Role.ROUTER))
    return [files for files in found if files.certificate_file.exists()]


def create_request(files: RoleTlsFiles) -> bytes:
    """Write a new key to a staging file, and return a CSR with the current certificate's names."""
    current = parse_certificate(_read(files.certificate_file))
    hosts = hosts_of(alternative_names(current))
    key, csr = new_request(files.role, principal_from_certificate(current).id, hosts)
    write_over(_staged(files).key_file, key, SECRET)
    return csr


def trust_new_ca(files: RoleTlsFiles, ca_pem: bytes, certificate_pem: bytes, now: float) -> None:
    """Add the new CA to the trusted CAs, and write the new certificate to a staging file.

    The staged certificate and key are then validated.
    """
    trust_also(files.ca_file, ca_pem)
    write_over(_staged(files).certificate_file, certificate_pem, PUBLIC)
    load_from(_staged(files), now)


def use_new_certificate(files: RoleTlsFiles, ca_pem: bytes, now: float) -> None:
    staged = _staged(files)
    _require_issuer(staged, ca_pem)
    identity = load_from(staged, now)
    replace_key_pair(files, identity.certificate_pem, identity.key_pem)
    staged.key_file.unlink()
    staged.certificate_file.unlink()


def revoke_other_cas(files: RoleTlsFiles, ca_pem: bytes) -> None:
    _require_issuer(files, ca_pem)
    trust_only(files.ca_file, ca_pem)


def _require_issuer(files: RoleTlsFiles, ca_pem: bytes) -> None:
    if not is_from(ca_pem, _read(files.certificate_file)):
        raise SecurityError(
            f"{files.certificate_file} is not from the new CA (a renewal or another rotation has "
            "replaced it). Start the rotation again."
        )


def _staged(files: RoleTlsFiles) -> RoleTlsFiles:
    return replace(
        files,
        certificate_file=Path(f"{files.certificate_file}.rotation"),
        key_file=Path(f"{files.key_file}.rotation"),
    )


def _read(file: Path) -> bytes:
    return read_file(file, "the certificate", "Start the rotation again.")

"""Signs certificates without a running cluster, with the CA in a stopped member's store."""

from collections.abc import Iterator, Mapping
from pathlib import Path

from diegod.config.contexts import contexts_file, own_by_person, read_contexts
from diegod.config.schema import Settings
from diegod.internal.v1.command_pb2 import StoredAuthority
from diegod.process import directory_lock
from diegod.process.encryption_keys import load_configured_keyring
from diegod.process.statuses import StartError
from diegod.raftbbs.api.auth.issuer import Issuer
from diegod.raftbbs.core.cluster.machines import LIFE_OF_PEOPLE_S, authorities
from diegod.raftbbs.store.environment import STORE_DIRECTORY, StoreFailed
from diegod.raftbbs.store.identity import StoreRefused
from diegod.raftbbs.store.opening import open_verified
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.security import ca_replacement
from diegod.security.authority import parse_authority, sign_request
from diegod.security.certificate import (
    CLOCK_SKEW_S,
    is_issued_by,
    not_after_s,
    not_before_s,
    parse_certificate,
    parse_chain,
)
from diegod.security.credentials import RoleTlsFiles
from diegod.security.identity import Role
from diegod.security.request import parse_request


def stored_issuer(settings: Settings, now: float) -> Issuer | None:
    """Return None if the cluster does not store its CA key. Raises StartError."""
    stored = _stored_authority(settings)
    if stored is None:
        return None
    current = authorities(stored, int(now * 1e9))
    authority = parse_authority(current.certificate, current.key)
    return Issuer(authority, b"".join(current.trusted), stored.certificate_life_s, now)


def extend_machine_certificates(settings: Settings, issuer: Issuer) -> list[str]:
    """Return the roles. The start dates stay, so a removed machine's certificates stay revoked."""
    identities = ca_replacement.machine_identities(Path(settings.tls.dir))
    for files in identities:
        old = parse_certificate(files.certificate_file.read_bytes())
        issued_s = min(issuer.now, not_before_s(old) + CLOCK_SKEW_S)
        _replace(files, issuer, issued_s, issuer.now + issuer.life_s - issued_s)
    return [str(each.role) for each in identities]


def renew_expired_contexts(issuer: Issuer, environ: Mapping[str, str]) -> Iterator[str]:
    """Yield the name of each context of this cluster that gets a new certificate."""
    for name, context in read_contexts(contexts_file(environ)).contexts.items():
        tls = context.tls
        files = RoleTlsFiles(Role.USER, tls.ca_cert, tls.client_cert, tls.client_key)
        if context.cluster != issuer.authority.cluster or not files.certificate_file.is_file():
            continue
        old = parse_certificate(files.certificate_file.read_bytes())
        is_ours = any(is_issued_by(old, each) for each in parse_chain(issuer.trusted))
        if is_ours and not_after_s(old) < issuer.now:
            _replace(files, issuer, issuer.now, LIFE_OF_PEOPLE_S)
            own_by_person([files.ca_file, files.certificate_file, files.key_file], environ)
            yield name


def _replace(files: RoleTlsFiles, issuer: Issuer, issued_s: float, life_s: float) -> None:
    request = parse_request(ca_replacement.create_request(files), issuer.authority.cluster)
    certificate = sign_request(issuer.authority, request, issued_s, life_s)
    ca_replacement.trust_new_ca(files, issuer.trusted, certificate, issuer.now)
    ca_replacement.use_new_certificate(files, issuer.authority.certificate_pem, issuer.now)


def _stored_authority(settings: Settings) -> StoredAuthority | None:
    held = directory_lock.hold(Path(settings.node.data_dir))
    try:
        environment, _ = open_verified(
            held.path / STORE_DIRECTORY,
            member_id=settings.node.id,
            keyring=load_configured_keyring(settings),
            map_size=settings.bbs.max_store_mb << 20,
        )
        try:
            tables = Tables.open(environment)
            with environment.begin_read() as transaction:
                return StateView(tables, transaction).authority()
        finally:
            environment.close()
    except (StoreRefused, StoreFailed) as error:
        raise StartError(str(error)) from None
    finally:
        held.release()

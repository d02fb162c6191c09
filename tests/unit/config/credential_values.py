"""Builds a real value of DIEGOD_CREDENTIALS without a cluster."""

from pathlib import Path

from diegod.config.credentials_variable import Credentials, InlineTls, encode_credentials
from diegod.security.authority import create_authority, sign_request
from diegod.security.credential_identity import to_der_parts
from diegod.security.identity import Role
from diegod.security.request import new_request, parse_request

DAY_S = 86_400


def credential_value(
    ca_dir: Path, now: float, ttl_s: float = 90 * DAY_S, address: str = "bbs.test:8889"
) -> str:
    ca = create_authority("prod", ca_dir, now)
    key, csr = new_request(Role.USER, "ci", ())
    certificate = sign_request(ca, parse_request(csr, "prod").for_credential("1" * 16), now, ttl_s)
    tls = InlineTls(to_der_parts(key, certificate, ca.certificate_pem))
    return encode_credentials(Credentials((address,), "shop", tls))

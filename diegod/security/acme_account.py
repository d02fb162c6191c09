"""Creates the ACME account key and computes its thumbprint, which answers challenges (RFC 8555)."""

import json
from base64 import urlsafe_b64encode
from hashlib import sha256

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from diegod.security.errors import SecurityError

_COORDINATE_BYTES = 32


def new_account_key() -> bytes:
    """Return a new private key in the PEM format that lego reads."""
    key = ec.generate_private_key(ec.SECP256R1())
    return key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())


def thumbprint(account_key: bytes) -> str:
    """Return the JWK thumbprint (RFC 7638) of the public key. Raises SecurityError."""
    try:
        key = load_pem_private_key(account_key, None)
    except (ValueError, TypeError) as error:
        raise SecurityError("the ACME account key cannot be read. Remove it.") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise SecurityError("the ACME account key is not an elliptic curve key. Remove it.")
    point = key.public_key().public_numbers()
    x, y = (_base64url(each.to_bytes(_COORDINATE_BYTES, "big")) for each in (point.x, point.y))
    jwk = json.dumps({"crv": "P-256", "kty": "EC", "x": x, "y": y}, separators=(",", ":"))
    return _base64url(sha256(jwk.encode()).digest())


def _base64url(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()

"""The digest of an LRP definition, by which a cell reports to the BBS which definition it runs."""

import hashlib

from diegod.v1.definition_pb2 import LrpDefinition

_DIGEST_BYTES = 16


def digest_of(definition: LrpDefinition) -> bytes:
    """Return the digest of a decoded definition."""
    return digest_of_encoded(definition.SerializeToString(deterministic=True))


def digest_of_encoded(definition: bytes) -> bytes:
    """Return the digest of a definition in its stored, deterministically serialized form."""
    return hashlib.blake2b(definition, digest_size=_DIGEST_BYTES).digest()

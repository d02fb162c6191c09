"""Maps build secrets to the IDs that `RUN --mount=type=secret,id=ID` uses. Pure."""

import posixpath
import re

from diegod.contracts.builder import BuildError
from diegod.v1.app_pb2 import BuildConfig
from diegod.v1.definition_pb2 import SecretReference

_ID = re.compile(r"[A-Za-z0-9_.-]+")


def secrets_by_id(build: BuildConfig) -> dict[str, SecretReference]:
    """The ID is the name of the secret's variable, or of its file. Raises BuildError."""
    found: dict[str, SecretReference] = {}
    for secret in build.secrets:
        secret_id = secret.environment_variable or posixpath.basename(secret.path)
        if not secret.key:
            raise BuildError(
                f"the build secret {secret.name} has no key, and a Dockerfile can mount only "
                "single values. Specify one of its keys"
            )
        if not _ID.fullmatch(secret_id):
            raise BuildError(
                f"{secret_id!r} cannot be the ID of a build secret: use only letters, digits, "
                "'_', '.' and '-' in its file name"
            )
        if secret_id in found:
            raise BuildError(f"two build secrets have the ID {secret_id}. Rename one of them")
        found[secret_id] = secret
    return found

"""Parses the short form of a reference to a secret, which flags and manifests share. Pure."""

from diegod.v1.definition_pb2 import SecretReference


def reference(text: str) -> SecretReference:
    """Parse `NAME/KEY=VARIABLE`, `NAME/KEY=/FILE` or `NAME=/DIRECTORY`. Raises ValueError."""
    source, equals, target = text.partition("=")
    name, _, key = source.partition("/")
    if not (name and equals and target):
        raise ValueError(
            f'"{text}" is not NAME/KEY=VARIABLE or NAME/KEY=/PATH. To store a value, '
            "run diegod secret set"
        )
    if target.startswith("/"):
        return SecretReference(name=name, key=key, path=target)
    return SecretReference(name=name, key=key, environment_variable=target)

"""Parses a `--vars-file`, which has the values for the `((variables))` of a manifest. Pure."""

from diegod.specs.files import documents
from diegod.specs.nodes import DocumentError, Scalar, Sequence


def read_variables(text: str) -> dict[str, str]:
    """Return each value as it is written. Raises DocumentError."""
    root = next(documents(text), None)
    if root is None:
        return {}
    if isinstance(root, Scalar | Sequence):
        raise DocumentError(root.line, "expected one NAME: VALUE on each line")
    variables = {}
    for entry in root.entries:
        if not isinstance(value := entry.node, Scalar):
            why = "a value cannot be a list or a mapping: write it in the manifest"
            raise DocumentError(entry.key.line, why)
        variables[entry.key.source] = value.value if isinstance(value.value, str) else value.source
    return variables

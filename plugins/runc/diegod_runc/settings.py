"""The settings under `[backends.runc]`: those of every OCI backend, and `runtime`."""

from collections.abc import Mapping

from diegod.contracts.backend import BackendError
from diegod.oci import settings

RUNTIMES = ("runc", "crun")

SCHEMA: Mapping[str, object] = {
    **settings.SCHEMA,
    "properties": {
        **settings.SCHEMA["properties"],
        "runtime": {
            "type": "string",
            "default": "runc",
            "description": (
                "the OCI runtime for new containers: runc, crun, or the absolute path of either"
            ),
        },
    },
}


def runtime_setting(given: Mapping[str, object]) -> str:
    """Return the OCI runtime for new containers: one of `RUNTIMES`, or the path of one."""
    value = given.get("runtime", "runc")
    if not isinstance(value, str) or not (value in RUNTIMES or value.startswith("/")):
        expected = 'expected "runc", "crun" or an absolute path'
        raise BackendError(f"runc: invalid setting runtime = {value!r}: {expected}")
    return value

"""The settings under `[backends.windows_hcs]`, and their validation.

This module does no I/O.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from diegod.contracts.backend import BackendError

SCHEMA: Mapping[str, object] = {
    "type": "object",
    "additionalProperties": False,
    "properties": {
        "preloaded": {
            "type": "object",
            "additionalProperties": {"type": "string"},
            "description": "images for `preloaded:NAME`, as NAME = directory of the top layer",
        },
        "network": {
            "type": "string",
            "default": "nat",
            "description": "the host's NAT network that containers join",
        },
        "timeout_s": {
            "type": "number",
            "default": 120,
            "description": "the timeout of each container operation, in seconds",
        },
    },
}


@dataclass(frozen=True)
class HcsSettings:
    preloaded: Mapping[str, str] = field(default_factory=dict)
    network: str = "nat"
    timeout_s: float = 120.0

    @classmethod
    def parse(cls, given: Mapping[str, object]) -> "HcsSettings":
        """Parse the settings. Raise BackendError, naming the setting, if one is invalid."""
        if unknown := sorted({*given} - {"preloaded", "network", "timeout_s"}):
            raise BackendError(f"unknown setting backends.windows_hcs.{unknown[0]}")
        preloaded, network = given.get("preloaded", {}), given.get("network", "nat")
        timeout_s = given.get("timeout_s", 120.0)
        if not isinstance(preloaded, Mapping):
            raise BackendError("backends.windows_hcs.preloaded must map names to directories")
        if not isinstance(network, str) or not network:
            raise BackendError("backends.windows_hcs.network must be the name of a network")
        if not isinstance(timeout_s, int | float) or isinstance(timeout_s, bool) or timeout_s <= 0:
            raise BackendError("backends.windows_hcs.timeout_s must be a number above 0")
        directories = {str(name): str(directory) for name, directory in preloaded.items()}
        return cls(directories, network, float(timeout_s))

"""The host's own files for container tools: the signature policy and registries.conf.

Only skopeo interprets them. This module finds them, and reports whether they apply to a registry.
"""

import json
import os
import tomllib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from diegod.models.network.host_port import host_of


@dataclass(frozen=True)
class HostConfig:
    directories: Sequence[Path]  # the first one that has a file wins

    def find(self, name: str) -> Path | None:
        return next(
            (path for each in self.directories if os.path.exists(path := each / name)), None
        )

    def has_rules_for(self, host: str) -> bool:
        """Whether a pull from HOST[:PORT] may be checked, blocked or redirected. Blocking."""
        try:
            return self._has_policy(host) or any(_covers(each, host) for each in self._prefixes())
        except (OSError, ValueError, KeyError, TypeError, AttributeError):
            return True  # skopeo reports what is wrong with the file

    def _has_policy(self, host: str) -> bool:
        path = self.find("policy.json")
        if path is None:
            return False
        policy = json.loads(path.read_bytes())
        scopes = policy.get("transports", {}).get("docker", {})
        applying = [scopes.get("", policy["default"])]
        applying += [rules for scope, rules in scopes.items() if _covers(scope, host)]
        return any(rules != [{"type": "insecureAcceptAnything"}] for rules in applying)

    def _prefixes(self) -> Iterator[str]:
        for directory in self.directories:
            for path in (
                directory / "registries.conf",
                *directory.glob("registries.conf.d/*.conf"),
            ):
                if os.path.exists(path):
                    yield from _prefixes_in(tomllib.loads(path.read_text()))


def of_this_host() -> HostConfig:
    return HostConfig([Path(os.path.expanduser("~/.config/containers")), Path("/etc/containers")])


def _prefixes_in(conf: dict[str, Any]) -> Iterator[str]:
    for entry in conf.get("registry", ()):
        yield entry.get("prefix") or entry["location"]
    for kind in ("block", "insecure"):  # version 1 of the format
        yield from conf.get("registries", {}).get(kind, {}).get("registries", ())


def _covers(scope: str, host: str) -> bool:
    """Ports and paths are ignored: a rule that might apply counts as one that does."""
    name, wanted = (host_of(each.partition("/")[0]).lower() for each in (scope, host))
    return wanted.endswith(name[1:]) if name.startswith("*.") else name == wanted

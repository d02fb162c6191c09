"""The settings under `[backends.NAME]` that all OCI backends have, and their defaults."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from pathlib import Path
from typing import Any

from diegod.contracts.backend import BackendError
from diegod.oci.capabilities import ALL, CAPABILITIES, ULIMITS
from diegod.oci.seccomp_profile import DEFAULT, UNCONFINED

_LINK = re.compile(r"[\w.@-]{1,15}")


#: The range in which cloud metadata services give credentials to any client on the machine.
METADATA = IPv4Network("169.254.0.0/16")


@dataclass(frozen=True)
class OciSettings:
    #: The directory or tar file for each `preloaded:NAME`.
    preloaded: Mapping[str, Path] = field(default_factory=dict)
    #: The directory for state that must not survive a reboot. All cells on a host may share it.
    run_dir: Path = Path("/run/diegod")
    #: The container subnet. If None, a free /23 is chosen once and stored.
    subnet: IPv4Network | None = None
    #: The number of network namespaces that are created in advance, so that containers start
    #: faster.
    spare_networks: int = 4
    #: Networks that containers can never reach, regardless of their definitions. `METADATA` is
    #: also blocked, except for addresses that a container's egress rules name.
    deny: tuple[IPv4Network | IPv6Network, ...] = ()
    #: Whether containers can reach services on this host. DNS and mapped ports are always open.
    host_access: bool = False
    #: The DNS servers for containers. If empty, the host's are used.
    name_servers: tuple[str, ...] = ()
    #: The default limit on a process's open files.
    nofile: int = 16384
    #: The highest ulimits that a definition may request. Those not listed have no maximum.
    max_ulimits: Mapping[str, int] = field(default_factory=dict)
    #: Capabilities that a definition may request in addition to the defaults.
    allow_capabilities: tuple[str, ...] = ()
    #: Allowed system calls: "default", "unconfined", or a profile's file.
    seccomp: str = DEFAULT
    #: The interfaces for outbound container traffic. If empty, they are detected; "*" allows all.
    uplinks: tuple[str, ...] = ()
    #: The address at which other machines reach this host.
    address: str = ""
    #: Whether containers and host ports also have IPv6. None: if the host depends on IPv6.
    ipv6: bool | None = None
    #: "default", "unconfined", or the name of a loaded AppArmor profile.
    apparmor: str = DEFAULT
    #: Not a setting: the table that holds the settings, for messages.
    table: str = field(default="[backends.NAME]", compare=False)

    @classmethod
    def parse(
        cls, given: Mapping[str, object], name: str, own_keys: Sequence[str] = ()
    ) -> "OciSettings":
        """Parse the settings of the backend `name`, except for its `own_keys`.

        Raise BackendError for an invalid setting.
        """
        known = [*_READERS, *own_keys]
        values: dict[str, object] = {"table": f"[backends.{name}]"}
        for key, value in given.items():
            if key in own_keys:
                continue
            if key not in known:
                near = get_close_matches(key, known, 1)
                hint = (
                    f"; did you mean {near[0]}?"
                    if near
                    else f"; valid settings: {', '.join(known)}"
                )
                raise BackendError(f"{name}: unknown setting {key!r}{hint}")
            try:
                values[key] = _READERS[key](value)
            except (TypeError, ValueError, AttributeError) as invalid:
                why = f"{name}: invalid setting {key} = {value!r}: {invalid}"
                raise BackendError(why) from None
        return cls(**values)  # type: ignore[arg-type]  # each reader returns its field's type


#: The JSON Schema of the settings, for `diegod plugin show` and editors.
SCHEMA: Mapping[str, Any] = {
    "type": "object",
    "additionalProperties": False,
    "properties": {
        "preloaded": {
            "type": "object",
            "additionalProperties": {"type": "string", "format": "path"},
            "description": (
                "root file systems for `preloaded:NAME`, as NAME = directory or tar file"
            ),
        },
        "run_dir": {
            "type": "string",
            "default": "/run/diegod",
            "description": "the directory for runtime state, which must not survive a reboot",
        },
        "subnet": {
            "type": "string",
            "default": "auto",
            "description": "the container subnet, /16 to /29; with auto, the cluster allots it",
        },
        "spare_networks": {
            "type": "integer",
            "minimum": 0,
            "default": 4,
            "description": (
                "the number of network namespaces that are created in advance for new containers"
            ),
        },
        "deny": {
            "type": "array",
            "items": {"type": "string"},
            "description": (
                "networks that containers can never reach, regardless of their definitions."
                " 169.254.0.0/16 (cloud metadata and credentials) is also blocked, except for"
                " addresses that a container's egress_rules list"
            ),
        },
        "host_access": {
            "type": "boolean",
            "default": False,
            "description": "whether containers can connect to services that listen on this host",
        },
        "name_servers": {
            "type": "array",
            "items": {"type": "string"},
            "default": [],
            "description": (
                "the IP addresses of the DNS servers for containers; if empty, the host's DNS"
                " servers"
            ),
        },
        "nofile": {
            "type": "integer",
            "minimum": 0,
            "default": 16384,
            "description": "the open file limit of a process whose definition does not set one",
        },
        "max_ulimits": {
            "type": "object",
            "additionalProperties": {"type": "integer", "minimum": 0},
            "default": {},
            "description": "the maximum allowed values of `container.ulimits`, as NAME = number",
        },
        "allow_capabilities": {
            "type": "array",
            "items": {"type": "string"},
            "default": [],
            "description": (
                "capabilities beyond the default set that `container.add_capabilities` may"
                " request, such as NET_ADMIN; ALL allows every capability"
            ),
        },
        "seccomp": {
            "type": "string",
            "default": "default",
            "description": (
                "the seccomp profile: default (Docker's profile), unconfined, or the path of a"
                " profile"
            ),
        },
        "uplinks": {
            "type": "array",
            "items": {"type": "string"},
            "default": [],
            "description": (
                "the host interfaces that outbound container traffic may use; if empty, those"
                ' of the default route and of `address`; "*" allows all'
            ),
        },
        "address": {
            "type": "string",
            "default": "the node's address",
            "description": "the address at which other machines reach this host",
        },
        "ipv6": {
            "type": "boolean",
            "description": (
                "whether containers can connect to IPv6 servers, and host ports accept IPv6"
                " clients; if unset, true where `address` or the only default route is IPv6"
            ),
        },
        "apparmor": {
            "type": "string",
            "default": "default",
            "description": (
                "the AppArmor profile: default (diegod's, if the host has AppArmor), unconfined,"
                " or the name of a loaded profile"
            ),
        },
    },
}


def _preloaded(value: object) -> Mapping[str, Path]:
    if not isinstance(value, Mapping):
        raise TypeError("expected a table of NAME = directory")
    return {str(name): _absolute(path) for name, path in value.items()}


def _absolute(value: object) -> Path:
    path = Path(str(value))
    if not path.is_absolute():
        raise ValueError(f"{path} is not an absolute path")
    return path


def _subnet(value: object) -> IPv4Network | None:
    if value in ("", "auto", None):
        return None
    return parse_subnet(str(value))


def parse_subnet(text: str) -> IPv4Network:
    """Parse a subnet from /16 to /29. Raise ValueError for anything else."""
    subnet = IPv4Network(text)
    if not 16 <= subnet.prefixlen <= 29:
        raise ValueError("expected a network between /16 and /29")
    return subnet


def _deny(value: object) -> tuple[IPv4Network | IPv6Network, ...]:
    if isinstance(value, str) or not isinstance(value, list | tuple):
        raise TypeError("expected a list of networks")
    return tuple(ip_network(str(one)) for one in value)


def _servers(value: object) -> tuple[str, ...]:
    if isinstance(value, str) or not isinstance(value, list | tuple):
        raise TypeError("expected a list of addresses")
    return tuple(str(ip_address(str(one))) for one in value)


def _links(value: object) -> tuple[str, ...]:
    if isinstance(value, str) or not isinstance(value, list | tuple):
        raise TypeError("expected a list of interfaces")
    invalid = [name for name in value if name != "*" and not _LINK.fullmatch(str(name))]
    if invalid:
        raise ValueError(f"{invalid[0]!r} is not a valid interface name")
    return tuple(map(str, value))


def _ulimits(value: object) -> Mapping[str, int]:
    if not isinstance(value, Mapping):
        raise TypeError("expected a table of NAME = number")
    return {_known(str(name).lower(), ULIMITS): _count(each) for name, each in value.items()}


def _capabilities(value: object) -> tuple[str, ...]:
    if isinstance(value, str) or not isinstance(value, list | tuple):
        raise TypeError("expected a list of capabilities")
    names = (str(one).upper().removeprefix("CAP_") for one in value)
    return tuple(_known(name, (*CAPABILITIES, ALL)) for name in names)


def _known(name: str, known: Sequence[str]) -> str:
    if name not in known:
        near = get_close_matches(name, known, 1)
        raise ValueError(f"{name} is unknown" + (f"; did you mean {near[0]}?" if near else ""))
    return name


def _seccomp(value: object) -> str:
    return str(value) if value in (DEFAULT, UNCONFINED) else str(_absolute(value))


def _apparmor(value: object) -> str:
    if not isinstance(value, str) or not value:
        raise ValueError('expected "default", "unconfined" or the name of a loaded profile')
    return value


def _count(value: object) -> int:
    if not isinstance(value, int) or isinstance(value, bool) or value < 0:
        raise ValueError("expected an integer, 0 or more")
    return value


def _boolean(value: object) -> bool:
    if not isinstance(value, bool):
        raise TypeError("expected true or false")
    return value


_READERS: Mapping[str, Callable[[object], object]] = {
    "preloaded": _preloaded,
    "run_dir": _absolute,
    "subnet": _subnet,
    "spare_networks": _count,
    "deny": _deny,
    "host_access": _boolean,
    "name_servers": _servers,
    "nofile": _count,
    "max_ulimits": _ulimits,
    "allow_capabilities": _capabilities,
    "seccomp": _seccomp,
    "apparmor": _apparmor,
    "uplinks": _links,
    "address": str,
    "ipv6": _boolean,
}

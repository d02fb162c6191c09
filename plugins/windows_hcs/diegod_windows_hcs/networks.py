"""Builds and parses the JSON documents of the Host Compute Network service.

Each container has its own namespace with one endpoint in a NAT network of the host. The requested
GUIDs derive from the container's ID, so they can be found after a crash without a record. hcsshim
never relies on a requested GUID, so this backend also uses and records the GUIDs that Windows
reports. This module does no I/O.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from diegod.contracts.backend import PortSpec

Document = dict[str, Any]

_VERSION = {"Major": 2, "Minor": 0}
_TCP = 6


class NetworkIds(NamedTuple):
    namespace: str
    endpoint: str


def requested_ids(system_id: str) -> NetworkIds:
    return NetworkIds(_guid(f"namespace {system_id}"), _guid(f"endpoint {system_id}"))


def _guid(name: str) -> str:
    """Return a GUID that is derived deterministically from a name."""
    digits = hashlib.sha256(f"diegod {name}".encode()).hexdigest()
    return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:32]))


def query(**wanted: str) -> Document:
    """Return an HCN query for the objects whose fields equal `wanted`, or for all objects."""
    return {"SchemaVersion": _VERSION, "Flags": 0, "Filter": json.dumps(wanted) if wanted else ""}


def namespace() -> Document:
    return {"SchemaVersion": _VERSION, "Type": "Host"}


def endpoint(system_id: str, network: str, ports: Sequence[PortSpec]) -> Document:
    return {
        "SchemaVersion": _VERSION,
        "Name": system_id,
        "HostComputeNetwork": network,
        "Policies": [
            {
                "Type": "PortMapping",
                "Settings": {
                    "Protocol": _TCP,
                    "InternalPort": port.container_port,
                    "ExternalPort": port.host_port,
                },
            }
            for port in ports
        ],
    }


def joining(endpoint_id: str) -> Document:
    """Return the request that adds an endpoint to a namespace."""
    return {
        "ResourceType": "Endpoint",
        "RequestType": "Add",
        "Settings": {"EndpointId": endpoint_id},
    }


def reported_id(properties: Mapping[str, Any], requested: str) -> str:
    """Return the GUID that Windows reports for a namespace or endpoint, or the requested one."""
    return str(properties.get("ID") or requested).strip("{}").lower()


def address(properties: Mapping[str, Any]) -> str:
    """Return an endpoint's IP address, or "" if it has none."""
    found = properties.get("IpConfigurations") or [{}]
    return str(found[0].get("IpAddress", ""))

"""Builds and parses the JSON documents of the Host Compute Service (schema version 2).

Each function handles one document. Microsoft defines the field names and types; this module decides
how a container's definition maps to them. This module does no I/O.
"""

import subprocess
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from diegod.contracts.backend import DEFAULT_PATH, ContainerSpec
from diegod.contracts.exec import Usage
from diegod_windows_hcs.paths import in_container

Document = dict[str, Any]

#: The version of Windows Server 2019, which all later releases accept.
SCHEMA_VERSION = {"Major": 2, "Minor": 1}
#: CPU limits and weights are expressed in ten-thousandths.
_SCALE = 10_000


class Layer(NamedTuple):
    """A read-only directory of an image."""

    id: str
    path: str


class Storage(NamedTuple):
    """The layers of a container's drive."""

    volume: str  # the mount path of its writable layer
    layers: Sequence[Layer]  # the topmost first


def system(
    spec: ContainerSpec, owner: str, storage: Storage, namespace: str, cpu_count: int
) -> Document:
    """Return the HCS document that creates a container without any process.

    The container keeps running after the process that created it has exited.
    """
    container: Document = {
        "GuestOs": {"HostName": spec.hostname},
        "Storage": {
            "Layers": [{"Id": layer.id, "Path": layer.path} for layer in storage.layers],
            "Path": storage.volume,
        },
        "Memory": {"SizeInMB": spec.limits.memory_mb},
        "Processor": _processor(spec, cpu_count),
        "Networking": {"Namespace": namespace},
    }
    if spec.options.mounts:
        container["MappedDirectories"] = [
            {
                "HostPath": str(mount.source),
                "ContainerPath": in_container(mount.path),
                "ReadOnly": mount.read_only,
            }
            for mount in spec.options.mounts
        ]
    return {
        "Owner": owner,
        "SchemaVersion": SCHEMA_VERSION,
        "ShouldTerminateOnLastHandleClosed": False,
        "Container": container,
    }


def _processor(spec: ContainerSpec, cpu_count: int) -> Document:
    """Return a CPU limit or a CPU weight: the service accepts only one of them."""
    if spec.options.cpu_percent:  # relative to one CPU; Windows' limit is relative to all
        return {"Maximum": min(_SCALE, max(1, spec.options.cpu_percent * 100 // cpu_count))}
    return {"Weight": spec.limits.cpu_weight * _SCALE // 100}


def process(argv: Sequence[str], env: Mapping[str, str], working_dir: str, user: str) -> Document:
    """Return the document for a process in a container, with pipes for its output."""
    document: Document = {
        "CommandLine": subprocess.list2cmdline(argv),
        "WorkingDirectory": in_container(working_dir),
        "Environment": _environment(env),
        "CreateStdInPipe": False,
        "CreateStdOutPipe": True,
        "CreateStdErrPipe": True,
    }
    return {**document, "User": user} if user else document


def _environment(env: Mapping[str, str]) -> dict[str, str]:
    """Return the process's environment without diegod's default PATH, which is for Linux.

    The container's own PATH then applies.
    """
    return {name: value for name, value in env.items() if (name, value) != ("PATH", DEFAULT_PATH)}


def owned_by(owner: str) -> Document:
    """Return the HCS query for the containers of one cell."""
    return {"Owners": [owner]}


def ids(systems: Sequence[Mapping[str, Any]]) -> list[str]:
    return sorted(str(system["Id"]) for system in systems)


def signal(name: str) -> Document:
    return {"Signal": name}


#: The query for a container's resource usage.
USAGE_QUERY: Document = {"PropertyTypes": ["Statistics", "ProcessList"]}


def usage(properties: Mapping[str, Any]) -> Usage:
    statistics = properties.get("Statistics") or {}
    memory = statistics.get("Memory") or {}
    storage = statistics.get("Storage") or {}
    return Usage(
        memory_bytes=memory.get("MemoryUsagePrivateWorkingSetBytes", 0),
        cpu_ns=(statistics.get("Processor") or {}).get("TotalRuntime100ns", 0) * 100,
        processes=len(properties.get("ProcessList") or ()),
        read_bytes=storage.get("ReadSizeBytes"),
        written_bytes=storage.get("WriteSizeBytes"),
    )

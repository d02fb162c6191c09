"""Microsoft's published schema for the documents that this plugin sends and reads.

It is the relevant part of the HCS schema of the Windows SDK 21H2 (version 2.4) and of the HCN
version 2 reference. `problems` finds the fields that a service would reject.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

_GUID = re.compile(r"[0-9A-Fa-f]{8}-([0-9A-Fa-f]{4}-){3}[0-9A-Fa-f]{12}")

#: Field types: `[X]` is a list of X, `{X}` a map to X, and `a|b` an enum. Any other name is a
#: scalar type or a document.
DOCUMENTS: Mapping[str, Mapping[str, str]] = {
    "ComputeSystem": {
        "Owner": "string",
        "SchemaVersion": "Version",
        "HostingSystemId": "string",
        "Container": "Container",
        "ShouldTerminateOnLastHandleClosed": "boolean",
    },
    "Version": {"Major": "uint32", "Minor": "uint32"},
    "Container": {
        "GuestOs": "GuestOs",
        "Storage": "Storage",
        "MappedDirectories": "[MappedDirectory]",
        "Memory": "Container_Memory",
        "Processor": "Container_Processor",
        "Networking": "Networking",
    },
    "GuestOs": {"HostName": "string"},
    "Storage": {"Layers": "[Layer]", "Path": "string"},
    "Layer": {"Id": "guid", "Path": "string", "PathType": "AbsolutePath|VirtualSmbShareName"},
    "MappedDirectory": {
        "HostPath": "string",
        "HostPathType": "AbsolutePath|VirtualSmbShareName",
        "ContainerPath": "string",
        "ReadOnly": "boolean",
        "SupportCloudFiles": "boolean",
    },
    "Container_Memory": {"SizeInMB": "uint64"},
    "Container_Processor": {"Count": "uint32", "Weight": "int64", "Maximum": "int64"},
    "Networking": {
        "AllowUnqualifiedDnsQuery": "boolean",
        "DnsSearchList": "string",
        "NetworkSharedContainerName": "string",
        "Namespace": "guid",
        "NetworkAdapters": "[guid]",
    },
    "ProcessParameters": {
        "ApplicationName": "string",
        "CommandLine": "string",
        "CommandArgs": "[string]",
        "User": "string",
        "WorkingDirectory": "string",
        "Environment": "{string}",
        "RestrictedToken": "boolean",
        "EmulateConsole": "boolean",
        "CreateStdInPipe": "boolean",
        "CreateStdOutPipe": "boolean",
        "CreateStdErrPipe": "boolean",
        "ConsoleSize": "[uint16]",
        "UseExistingLogin": "boolean",
        "UseLegacyConsole": "boolean",
    },
    "SignalProcessOptions": {"Signal": "CtrlC|CtrlBreak|CtrlClose|CtrlLogOff|CtrlShutdown"},
    "SystemQuery": {
        "Ids": "[string]",
        "Names": "[string]",
        "Types": "[Container|VirtualMachine]",
        "Owners": "[string]",
    },
    "System_PropertyQuery": {
        "PropertyTypes": "[Memory|Statistics|ProcessList|TerminateOnLastHandleClosed"
        "|SharedMemoryRegion|GuestConnection]",
    },
    "HostComputeQuery": {"SchemaVersion": "Version", "Flags": "uint32", "Filter": "string"},
    "HostComputeNamespace": {
        "ID": "guid",
        "NamespaceId": "uint32",
        "Type": "Host|HostDefault|Guest|GuestDefault",
        "SchemaVersion": "Version",
    },
    "HostComputeEndpoint": {
        "ID": "guid",
        "Name": "string",
        "HostComputeNetwork": "guid",
        "Policies": "[EndpointPolicy]",
        "MacAddress": "string",
        "Flags": "uint32",
        "SchemaVersion": "Version",
    },
    "EndpointPolicy": {"Type": "PortMapping", "Settings": "PortMappingPolicySetting"},
    "PortMappingPolicySetting": {
        "Protocol": "uint32",
        "InternalPort": "uint16",
        "ExternalPort": "uint16",
        "VIP": "string",
        "Flags": "uint32",
    },
    "ModifyNamespaceSettingRequest": {
        "ResourceType": "Container|Endpoint",
        "RequestType": "Add|Remove|Update|Refresh",
        "Settings": "NamespaceEndpoint",
    },
    "NamespaceEndpoint": {"EndpointId": "guid"},
}

_INTEGER_RANGES = {
    "uint16": range(1 << 16),
    "uint32": range(1 << 32),
    "uint64": range(1 << 64),
    "int64": range(-(1 << 63), 1 << 63),
}


def problems(kind: str, value: Any, where: str = "") -> Iterator[str]:
    """Yield each schema violation in a value, with its path."""
    if kind.startswith("["):
        if not isinstance(value, list):
            yield f"{where}: no list"
            return
        for number, each in enumerate(value):
            yield from problems(kind[1:-1], each, f"{where}[{number}]")
    elif kind.startswith("{"):
        for name, each in value.items():
            yield from problems(kind[1:-1], each, f"{where}.{name}")
    elif kind in DOCUMENTS:
        if not isinstance(value, dict):
            yield f"{where}: no document"
            return
        for name, each in value.items():
            if name not in DOCUMENTS[kind]:
                yield f"{where}.{name}: {kind} has no such field"
            else:
                yield from problems(DOCUMENTS[kind][name], each, f"{where}.{name}")
    elif not _matches(kind, value):
        yield f"{where}: {value!r} is no {kind}"


def _matches(kind: str, value: Any) -> bool:
    if kind == "boolean":
        return isinstance(value, bool)
    if kind in _INTEGER_RANGES:
        return (
            isinstance(value, int)
            and not isinstance(value, bool)
            and value in _INTEGER_RANGES[kind]
        )
    if not isinstance(value, str):
        return False
    if kind == "guid":
        return _GUID.fullmatch(value) is not None
    return kind == "string" or value in kind.split("|")

"""The documents that are sent to Windows, each validated against Microsoft's published schema."""

from pathlib import Path
from typing import Any

import pytest
from diegod_windows_hcs import documents, exits, networks

from diegod.contracts.backend import (
    DEFAULT_PATH,
    ContainerOptions,
    ContainerSpec,
    Limits,
    Mount,
    Owner,
    PortSpec,
)
from diegod.contracts.exec import Usage

from .hcs_schema import problems

STORAGE = documents.Storage(
    "\\\\?\\Volume{7a5c1e0f-0000-0000-0000-100000000000}\\",
    [documents.Layer("7a5c1e0f-1234-4567-89ab-000000000001", "C:\\images\\top")],
)
NAMESPACE = networks.requested_ids("t-a-1.0123456789ab").namespace


def a_spec(**changes: Any) -> ContainerSpec:
    fields: dict[str, Any] = {
        "handle": "t-a-1",
        "owner": Owner("cluster", "cell"),
        "directory": Path("/cell/t-a-1"),
        "rootfs": "preloaded:nano",
        "argv": ["cmd", "/c", "echo hello"],
        "env": {"A": "b"},
        "working_dir": "",
        "user": "",
        "hostname": "a",
        "limits": Limits(memory_mb=256, cpu_weight=50, max_pids=10, disk_mb=100),
    }
    return ContainerSpec(**{**fields, **changes})


def a_system(**changes: Any) -> dict[str, Any]:
    document = documents.system(a_spec(**changes), "diegod-1", STORAGE, NAMESPACE, cpu_count=4)
    assert list(problems("ComputeSystem", document)) == []
    return document


def test_spec_is_converted_to_a_compute_system_document() -> None:
    assert a_system() == {
        "Owner": "diegod-1",
        "SchemaVersion": {"Major": 2, "Minor": 1},
        "ShouldTerminateOnLastHandleClosed": False,
        "Container": {
            "GuestOs": {"HostName": "a"},
            "Storage": {
                "Layers": [{"Id": STORAGE.layers[0].id, "Path": "C:\\images\\top"}],
                "Path": STORAGE.volume,
            },
            "Memory": {"SizeInMB": 256},
            "Processor": {"Weight": 5000},
            "Networking": {"Namespace": NAMESPACE},
        },
    }


@pytest.mark.parametrize(
    ("percent", "processor"),
    [
        (0, {"Weight": 5000}),
        (100, {"Maximum": 2500}),  # one of four CPUs
        (250, {"Maximum": 6250}),
        (1, {"Maximum": 25}),
        (900, {"Maximum": 10_000}),
    ],
)
def test_cpu_limit_replaces_the_cpu_weight(percent: int, processor: object) -> None:
    options = ContainerOptions(cpu_percent=percent)
    assert a_system(options=options)["Container"]["Processor"] == processor


def test_mounts_become_mapped_directories() -> None:
    mounts = [Mount("/data", Path("/host/x")), Mount("C:\\in", Path("/y"), read_only=True)]
    document = a_system(options=ContainerOptions(mounts=mounts))
    assert document["Container"]["MappedDirectories"] == [
        {"HostPath": str(Path("/host/x")), "ContainerPath": "C:\\data", "ReadOnly": False},
        {"HostPath": str(Path("/y")), "ContainerPath": "C:\\in", "ReadOnly": True},
    ]


def test_process_document_quotes_arguments_and_converts_paths() -> None:
    document = documents.process(
        ["prog.exe", "two words", 'a "quote"', ""], {"A": "b"}, "/tmp/x", "ContainerUser"
    )
    assert list(problems("ProcessParameters", document)) == []
    assert document == {
        "CommandLine": 'prog.exe "two words" "a \\"quote\\"" ""',
        "WorkingDirectory": "C:\\tmp\\x",
        "Environment": {"A": "b"},
        "User": "ContainerUser",
        "CreateStdInPipe": False,
        "CreateStdOutPipe": True,
        "CreateStdErrPipe": True,
    }


def test_empty_user_is_omitted_from_the_process_document() -> None:
    assert "User" not in documents.process(["x"], {}, "", "")


def test_default_linux_path_is_omitted_from_the_environment() -> None:
    assert documents.process(["x"], {"PATH": DEFAULT_PATH}, "", "")["Environment"] == {}
    own = {"PATH": "C:\\tools"}
    assert documents.process(["x"], own, "", "")["Environment"] == own


def test_queries_and_signals_match_the_schema() -> None:
    assert list(problems("SystemQuery", documents.owned_by("diegod-1"))) == []
    assert list(problems("System_PropertyQuery", documents.USAGE_QUERY)) == []
    for name in exits.SIGNALS.values():
        assert list(problems("SignalProcessOptions", documents.signal(name))) == []


def test_statistics_are_converted_to_usage() -> None:
    properties = {
        "Statistics": {
            "Processor": {"TotalRuntime100ns": 15},
            "Memory": {"MemoryUsagePrivateWorkingSetBytes": 4096},
            "Storage": {"ReadSizeBytes": 1, "WriteSizeBytes": 2},
        },
        "ProcessList": [{"ProcessId": 4}, {"ProcessId": 8}],
    }
    assert documents.usage(properties) == Usage(4096, 1500, 2, 1, 2)
    assert documents.usage({}) == Usage(0, 0, 0)


def test_network_documents_match_the_schema_and_map_ports() -> None:
    ports = [PortSpec("web", 8080, 61001)]
    network = "6f1f7b1e-6c0e-4a39-9a41-0c8e57c1a001"
    endpoint = networks.endpoint("t-a-1.0123456789ab", network, ports)
    ids = networks.requested_ids("t-a-1.0123456789ab")
    for kind, document in (
        ("HostComputeNamespace", networks.namespace()),
        ("HostComputeEndpoint", endpoint),
        ("ModifyNamespaceSettingRequest", networks.joining(ids.endpoint)),
        ("HostComputeQuery", networks.query()),
        ("HostComputeQuery", networks.query(Name="nat")),
    ):
        assert list(problems(kind, document)) == [], kind
    assert endpoint["Policies"] == [
        {
            "Type": "PortMapping",
            "Settings": {"Protocol": 6, "InternalPort": 8080, "ExternalPort": 61001},
        }
    ]
    assert networks.address({"IpConfigurations": [{"IpAddress": "172.20.0.5"}]}) == "172.20.0.5"
    assert networks.address({}) == ""


def test_network_ids_are_deterministic_and_unique() -> None:
    mine, again, other = (networks.requested_ids(name) for name in ("a", "a", "b"))
    assert mine == again
    assert len({*mine, *other}) == 4


def test_schema_check_reports_invalid_fields() -> None:
    document = a_system()
    document["Container"]["Memory"] = {"SizeInMb": 1}
    document["Container"]["Processor"] = {"Weight": "5"}
    document["Container"]["Networking"]["Namespace"] = "none"
    assert list(problems("ComputeSystem", document)) == [
        ".Container.Memory.SizeInMb: Container_Memory has no such field",
        ".Container.Processor.Weight: '5' is no int64",
        ".Container.Networking.Namespace: 'none' is no guid",
    ]

"""Conversion of container specs to the Docker Engine's configuration."""

from pathlib import Path
from typing import Any

import pytest
from diegod.contracts.backend import (
    BackendError,
    ContainerOptions,
    ContainerSpec,
    Limits,
    Mount,
    Owner,
    PortSpec,
)

from diegod_docker import description
from diegod_docker.names import DockerNames
from diegod_docker.settings import DockerSettings

_OWNER = Owner("prod", "cell-1")


def _config(
    settings: DockerSettings | None = None, options: ContainerOptions | None = None, **changes: Any
) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "handle": "l-web-0",
        "owner": _OWNER,
        "directory": Path("/var/lib/diegod/l-web-0"),
        "rootfs": "preloaded:busybox",
        "argv": ("httpd", "-f"),
        "env": {"PORT": "8080"},
        "working_dir": "",
        "user": "web",
        "hostname": "web-0",
        "limits": Limits(memory_mb=64, cpu_weight=50, max_pids=32, disk_mb=64),
        "ports": (PortSpec("web", 8080, 61001), PortSpec("also", 8080, 61002)),
        "labels": {"kind": "lrp", "guid": "web"},
        "options": options or ContainerOptions(),
    }
    spec = ContainerSpec(**{**fields, **changes})
    parts = description.ContainerParts("diegod/x:1", "10.0.0.2", True)
    names = DockerNames.of(_OWNER, Path("/var/lib/diegod"))
    return description.container(spec, parts, names, settings or DockerSettings())


def test_spec_is_converted_to_a_container_config(tmp_path: Path) -> None:
    config = _config()
    host = config["HostConfig"]
    assert config["Cmd"] == ["httpd", "-f"]
    assert {"PORT=8080", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"} == {
        *config["Env"]
    }
    assert config["Labels"]["diegod.cluster"] == "prod"
    assert config["Labels"]["diegod.guid"] == "web"
    assert host["PortBindings"] == {
        "8080/tcp": [{"HostIp": "", "HostPort": "61001"}, {"HostIp": "", "HostPort": "61002"}]
    }
    assert (host["Memory"], host["MemorySwap"], host["PidsLimit"]) == (64 << 20, 64 << 20, 33)
    assert host["RestartPolicy"] == {"Name": "no"}


def test_mounts_become_binds_tmpfs_and_volumes() -> None:
    mounts = (
        Mount("/data", Path("/srv/data"), read_only=True),
        Mount("/tmp", size_mb=16, executable=True),
    )
    options = ContainerOptions(mounts=mounts, volumes=["/cache"])
    config = _config(options=options)
    assert config["Volumes"] == {"/cache": {}}
    assert config["HostConfig"]["Mounts"][0]["Source"] == "/srv/data"
    assert config["HostConfig"]["Tmpfs"] == {"/tmp": "rw,nosuid,nodev,exec,mode=1777,size=16m"}


def test_capabilities_and_ulimits_must_be_allowed_by_settings() -> None:
    options = ContainerOptions(add_capabilities=["NET_ADMIN"], ulimits={"nofile": 5000})
    with pytest.raises(BackendError, match=r'allow_capabilities = \["NET_AD.* \[backends.docker\]'):
        _config(options=options)
    allowed = DockerSettings(allow_capabilities=("NET_ADMIN",))
    host = _config(allowed, options)["HostConfig"]
    assert host["CapDrop"] == ["ALL"]
    assert {"NET_ADMIN", "CHOWN"} <= {*host["CapAdd"]}
    assert not {"NET_RAW", "MKNOD"} & {*host["CapAdd"]}
    assert host["Ulimits"] == [{"Name": "nofile", "Soft": 5000, "Hard": 5000}]
    limited = DockerSettings(allow_capabilities=("ALL",), max_ulimits={"nofile": 1000})
    with pytest.raises(BackendError, match=r"max_ulimits = \{ nofile = 5000 \}"):
        _config(limited, options)


def test_agents_with_different_state_directories_are_different_owners() -> None:
    ours, theirs = DockerNames.of(_OWNER, Path("/a")), DockerNames.of(_OWNER, Path("/b"))
    assert ours.container("x") != theirs.container("x")
    assert ours.is_owned({**ours.labels, "more": "1"})
    assert not ours.is_owned(theirs.labels)
    assert not ours.is_owned(None)

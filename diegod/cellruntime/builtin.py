"""Registers the built-in backend, health checks and volume drivers, as a plugin would.

The code that sets up a process passes this module to `diegod.plugins.load_plugins`.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path

from diegod.cellruntime.checks.command import make_command_check
from diegod.cellruntime.checks.grpc_health import make_grpc_check
from diegod.cellruntime.checks.http import make_http_check
from diegod.cellruntime.checks.tcp import make_tcp_check
from diegod.contracts.backend import Capabilities, ContainerBackend, Owner
from diegod.contracts.volume import VolumeDriver
from diegod.plugins import BackendPlugin, CheckPlugin, VolumePlugin, hookimpl

_EXEC_SETTINGS: Mapping[str, object] = {
    "type": "object",
    "properties": {
        "preloaded": {
            "type": "object",
            "description": "root file systems by name; each is a directory whose bin directories "
            'are appended to PATH, or "" to use only the host\'s executables',
            "additionalProperties": {"type": "string"},
        }
    },
}

_SHARED_FOLDER_SETTINGS: Mapping[str, object] = {
    "type": "object",
    "required": ["path"],
    "properties": {
        "path": {
            "type": "string",
            "description": "a directory on the file system that the cells share; it must not be "
            "the mount point, so that a cell can detect when the share is not mounted",
        }
    },
}


def _make_exec(owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> ContainerBackend:
    """Create the exec backend.

    It is imported lazily, because it requires Unix and a cell may use another backend.
    """
    from diegod.cellruntime.process_backend.backend import ExecBackend

    return ExecBackend(owner, state_dir, settings)


def _make_local(state_dir: Path, settings: Mapping[str, object]) -> VolumeDriver:
    from diegod.cellruntime.volumes.local import LocalDriver

    if settings:
        raise ValueError("this driver accepts no settings")
    return LocalDriver(state_dir)


def _make_shared_folder(state_dir: Path, settings: Mapping[str, object]) -> VolumeDriver:
    from diegod.cellruntime.volumes.shared_folder import SharedFolderDriver

    return SharedFolderDriver(state_dir, settings)


@hookimpl
def diegod_backends() -> Iterator[BackendPlugin]:
    yield BackendPlugin(
        name="exec",
        interface_version=1,
        factory=_make_exec,
        description="runs plain host processes, without isolation; does not need root",
        capabilities=Capabilities(
            *("none: plain processes", False, False, False),
            options=frozenset({"standard_input", "terminal", "discard_output"}),
            secrets=frozenset({"secret_variables"}),
        ),
        settings_schema=_EXEC_SETTINGS,
        platforms=("linux", "darwin"),
    )


@hookimpl
def diegod_checks() -> Iterator[CheckPlugin]:
    yield CheckPlugin("tcp", 1, make_tcp_check, "the port accepts a TCP connection")
    yield CheckPlugin("http", 1, make_http_check, "an HTTP GET returns an accepted status")
    yield CheckPlugin("grpc", 1, make_grpc_check, "the gRPC health service reports SERVING")
    yield CheckPlugin(
        "command", 1, make_command_check, "a command in the container exits with status 0"
    )


@hookimpl
def diegod_volume_drivers() -> Iterator[VolumePlugin]:
    yield VolumePlugin("local", 1, _make_local, "a directory on the cell's disk; always available")
    yield VolumePlugin(
        name="shared_folder",
        interface_version=1,
        factory=_make_shared_folder,
        description="a directory that several cells share, such as on an NFS mount",
        options={"subfolder": "an existing directory in the share to create the volume in"},
        settings_schema=_SHARED_FOLDER_SETTINGS,
    )

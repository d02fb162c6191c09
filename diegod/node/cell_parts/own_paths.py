"""Lists the directories and files of diegod on a cell's host. No grant includes them."""

from collections.abc import Mapping
from pathlib import Path

from diegod.config.default_file import DEFAULT_FILE
from diegod.config.schema import NodeSettings, Settings
from diegod.contracts.backend import ContainerBackend

#: The docker plugin of release 0.5 does not report its paths.
_OF_DOCKER = ("/var/lib/docker", "/var/lib/containerd", "/run/docker", "/run/containerd")
_DOCKER_SOCKET = "/var/run/docker.sock"


def own_paths(settings: Settings, backends: Mapping[str, ContainerBackend]) -> list[Path]:
    """Return the paths of this node's data, keys, sockets, volumes, settings and backends."""
    cell, standard = settings.cell, NodeSettings(id=settings.node.id)
    configured = (
        *(settings.node.data_dir, settings.node.run_dir, settings.tls.dir),
        *settings.bbs.encryption.keys.values(),
        *(settings.bbs.backup.directory, settings.router.certificates, settings.alerts.to_file),
        settings.router.acme.dns.credentials_file,
        *(given.get("path") for given in cell.volumes.drivers.values()),
        cell.volumes.pool,
        *cell.protected_paths,
    )
    # Other roles on this machine can have their own settings, and usually use the default paths.
    usual: list[object] = [str(DEFAULT_FILE.parent), standard.data_dir, standard.run_dir]
    usual += (given.get("run_dir") for given in settings.backends.values())
    usual += (path for each in backends.values() for path in each.capabilities.own_paths)
    if "docker" in cell.backends:
        socket = str(settings.backends.get("docker", {}).get("host", _DOCKER_SOCKET))
        usual += (*_OF_DOCKER, socket.removeprefix("unix://"))
    existing = (path for path in usual if isinstance(path, str) and Path(path).exists())
    return [Path(path) for path in (*configured, *existing) if isinstance(path, str) and path]

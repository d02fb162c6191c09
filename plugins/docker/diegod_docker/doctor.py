"""Finds host problems that would prevent Docker containers from working, each with one fix."""

import os
import shutil
import socket
from collections.abc import Sequence
from pathlib import Path

from diegod.contracts.backend import Finding

from diegod_docker.secret_files import is_in_memory
from diegod_docker.settings import DockerSettings

_CONNECT_TIMEOUT_S = 5.0


def problems() -> Sequence[Finding]:
    """Check the host against the default settings, because no configuration is loaded yet."""
    settings = DockerSettings()
    found = [*_engine(settings.host)]
    if os.geteuid() != 0:
        found.append(
            Finding(
                "not running as root",
                "the backend cannot kill exec processes or set the owners of files",
                "start the cell as root, or with sudo",
            )
        )
    if shutil.which("tar") is None:
        found.append(
            Finding(
                "tar is not in PATH",
                "the backend cannot import root file systems into Docker",
                "apt-get install --no-install-recommends --no-remove tar",
            )
        )
    if not is_in_memory(settings.run_dir):
        found.append(
            Finding(
                f"{settings.run_dir} is not on a tmpfs",
                "workloads with mounted files are rejected, because the files would be written"
                " to disk",
                "set run_dir under [backends.docker] to a directory on a tmpfs",
                hinders=False,
            )
        )
    return found


def _engine(host: Path) -> list[Finding]:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(_CONNECT_TIMEOUT_S)
        try:
            connection.connect(str(host))
        except OSError as error:
            why = error.strerror or str(error)
            return [
                Finding(
                    f"cannot connect to the Docker Engine at {host} ({why})",
                    "the docker backend requires it",
                    "run `systemctl start docker`, or set host under [backends.docker] to its"
                    " socket",
                )
            ]
    return []

"""A swarm of one private Docker Engine."""

import json
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from plugins.docker.tests.dockerd import Dockerd

_POLL_S = 0.1


def lacking() -> str:
    """Return why Swarm cannot run here, or ""."""
    missing = [name for name in ("dockerd", "docker", "containerd") if shutil.which(name) is None]
    return f"needs {', '.join(missing)}" if missing else ""


class Swarm:
    def __init__(self, socket: Path) -> None:
        self._socket = socket

    def docker(self, *words: str) -> str:
        command = ["docker", "--host", f"unix://{self._socket}", *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{' '.join(words)}: {done.stderr}"
        return done.stdout

    def replicas(self, image: str, count: int) -> float:
        """Create a service, and return the seconds until all of its replicas run."""
        began = time.monotonic()
        self.docker(
            "service", "create", "--detach", "--name", "many", "--replicas", str(count), image
        )
        while self._running() < count:
            time.sleep(_POLL_S)
        return time.monotonic() - began

    def _running(self) -> int:
        listed = self.docker("service", "ps", "many", "--format", "{{json .CurrentState}}")
        return sum(json.loads(line).startswith("Running") for line in listed.splitlines())


@contextmanager
def new_swarm(directory: Path) -> Iterator[Swarm]:
    directory.mkdir()
    engine = Dockerd(directory)
    try:
        engine.start()
        swarm = Swarm(engine.socket)
        swarm.docker("swarm", "init", "--advertise-addr", "127.0.0.1")
        yield swarm
    finally:
        engine.stop(signal.SIGKILL)  # a swarm with many containers can ignore SIGTERM
        engine.remove()

"""A Docker daemon of its own: private network and mount namespaces, folders and socket."""

import json
import os
import shutil
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from types import TracebackType

_READY_S = 60.0
_POLL_S = 0.1
_IN_ITS_NAMESPACES = 'ip link set lo up && mount -t tmpfs none /run && exec dockerd "$@"'


def lacking() -> str:
    """Why it can't be compared here; empty: it can."""
    missing = [name for name in ("dockerd", "docker", "containerd") if shutil.which(name) is None]
    return f"needs {', '.join(missing)}" if missing else ""


class Swarm:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._socket = folder / "docker.sock"
        self._daemon: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> "Swarm":
        self._folder.mkdir()
        options = [
            f"--data-root={self._folder}/data",
            f"--exec-root={self._folder}/exec",
            f"--pidfile={self._folder}/pid",
            f"--host=unix://{self._socket}",
            "--exec-opt=native.cgroupdriver=cgroupfs",
        ]
        command = ["unshare", "-n", "-m", "sh", "-c", _IN_ITS_NAMESPACES, "dockerd", *options]
        with (self._folder / "log").open("wb") as log:
            self._daemon = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
        give_up = time.monotonic() + _READY_S
        while not self._answers():
            assert time.monotonic() < give_up, (self._folder / "log").read_text()[-2000:]
            time.sleep(_POLL_S)
        self.docker("swarm", "init", "--advertise-addr", "127.0.0.1")
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        with suppress(AssertionError):  # the daemon must stop even if this fails
            self.docker("swarm", "leave", "--force")
        if self._daemon is not None:
            os.killpg(self._daemon.pid, signal.SIGTERM)
            self._daemon.wait(_READY_S)
        shutil.rmtree(self._folder, ignore_errors=True)

    def docker(self, *words: str) -> str:
        command = ["docker", "--host", f"unix://{self._socket}", *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{' '.join(words)}: {done.stderr}"
        return done.stdout

    def replicas(self, image: str, count: int) -> float:
        """Seconds until so many of a service run."""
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

    def _answers(self) -> bool:
        command = ["docker", "--host", f"unix://{self._socket}", "version"]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

"""A private Docker Engine for tests, with its own namespaces, directories and socket.

It is not installed on the host: `tools/binaries.sh` unpacks Debian's packages. It has its own
network namespace, so a test must enter that (`inside`) to reach a container's port.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, suppress
from http.client import HTTPResponse
from pathlib import Path

from tests.namespaces import Namespace

_READY_S = 60.0
_POLL_S = 0.02
_NAMESPACES = "ip link set lo up && mount -t tmpfs none /run && echo ready && exec sleep infinity"
_CGROUPS = Path("/sys/fs/cgroup")

PROGRAMS = (
    "dockerd",
    "containerd",
    "containerd-shim-runc-v2",
    "docker-init",
    "docker-proxy",
    "runc",
)
MISSING = [program for program in (*PROGRAMS, "iptables", "ip") if shutil.which(program) is None]


class Dockerd:
    def __init__(self, directory: Path, machine_pid: int = 0) -> None:
        """Set up the engine. With `machine_pid`, it runs in that process's namespaces."""
        self._directory = directory
        #: A process in the engine's namespaces.
        self.pid = machine_pid
        self._cgroup = f"diegod-docker-{os.getpid()}-{machine_pid}-engine"
        self._namespaces: subprocess.Popen[bytes] | None = None
        #: As on a real host, containerd is a separate service that keeps running without dockerd.
        self._containerd: subprocess.Popen[bytes] | None = None
        self._daemon: subprocess.Popen[bytes] | None = None
        self._options: tuple[str, ...] = ()
        self.socket = directory / "docker.sock"
        #: A tmpfs in which the engine sees the test's mounts, as it sees a cell's on one host.
        self.memory = Path("/dev/shm")

    def _share_memory(self) -> None:
        self.memory = self._directory / "memory"
        self.memory.mkdir()
        subprocess.run(["mount", "--make-shared", "-t", "tmpfs", "none", self.memory], check=True)

    def start(self, *options: str) -> None:
        self._options = options
        if not self.pid:
            self._share_memory()
            command = [
                "unshare",
                "--net",
                "--mount",
                "--propagation=slave",
                "sh",
                "-c",
                _NAMESPACES,
            ]
            self._namespaces = subprocess.Popen(command, stdout=subprocess.PIPE)
            assert self._namespaces.stdout is not None
            assert self._namespaces.stdout.readline() == b"ready\n"
            self.pid = self._namespaces.pid
        if self._containerd is None:
            self._containerd = self._run("containerd", f"--config={self._containerd_config()}")
            while not (self._directory / "containerd.sock").exists():
                time.sleep(_POLL_S)
        args = [
            f"--data-root={self._directory}/data",
            f"--exec-root={self._directory}/exec",
            f"--containerd={self._directory}/containerd.sock",
            f"--pidfile={self._directory}/pid",
            f"--host=unix://{self.socket}",
            "--host=unix:///run/docker.sock",  # the default socket, in its own mount namespace
            f"--cgroup-parent=/{self._cgroup}",
            "--exec-opt=native.cgroupdriver=cgroupfs",
            "--storage-driver=overlay2",
            *options,
        ]
        self._daemon = self._run("dockerd", *args)
        give_up = time.monotonic() + _READY_S
        while not self._is_ready():
            assert time.monotonic() < give_up, (self._directory / "log").read_text()[-2000:]
            time.sleep(_POLL_S)

    def _run(self, *args: str) -> "subprocess.Popen[bytes]":
        command = [*self.entered(self._directory), *args]
        with (self._directory / "log").open("ab") as log:
            return subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def _containerd_config(self) -> Path:
        """Write a containerd config that disables the CRI plugin and unused snapshotters."""
        config = self._directory / "containerd.toml"
        disks = [f"io.containerd.snapshotter.v1.{name}" for name in ("aufs", "btrfs", "zfs")]
        config.write_text(
            f"version = 2\nroot = '{self._directory}/containerd'\nstate = '{self._directory}/run'\n"
            f"disabled_plugins = {['io.containerd.grpc.v1.cri', *disks]}\n"
            f"[grpc]\naddress = '{self._directory}/containerd.sock'\n"
        )
        return config

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """Stop dockerd: SIGTERM simulates `systemctl restart`, and SIGKILL the OOM killer."""
        if self._daemon is not None:
            self._daemon.send_signal(number)
            self._daemon.wait(_READY_S)
            self._daemon = None

    def remove(self) -> None:
        """Stop and delete the engine, including processes that a killed dockerd left running."""
        self.stop()
        if self._containerd is not None:
            self._containerd.terminate()
            self._containerd.wait(_READY_S)
        if self._namespaces is not None:
            self._namespaces.kill()
            self._namespaces.communicate()
        while left := [*self._leftover_pids()]:
            for pid in left:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(_POLL_S)
        for groups in (_CGROUPS, *_CGROUPS.glob("*/")):
            for at, _, _ in os.walk(groups / self._cgroup, topdown=False):
                os.rmdir(at)
        if self.memory.is_relative_to(self._directory):
            subprocess.run(["umount", "--lazy", self.memory], check=True)
        shutil.rmtree(self._directory)

    def entered(self, directory: Path) -> list[str]:
        """Return the command prefix that enters the engine's mount and network namespaces."""
        return ["nsenter", f"--target={self.pid}", "--net", "--mount", f"--wd={directory}"]

    def inside(self) -> AbstractContextManager[None]:
        """Move this thread, and the threads that it starts, into the engine's network namespace."""
        return Namespace(self.pid).entered()

    def remove_miscounted_networks(self) -> None:
        """Free the subnet of an empty network that dockerd considers in use, for the next test.

        Only a restart corrects its count. See `DockerNetwork.sweep`.
        """
        if not self._is_ready():
            return
        for network in json.loads(self._request("GET", "/networks")[1]):
            path = f"/networks/{network['Id']}"
            if not network["Labels"] or json.loads(self._request("GET", path)[1])["Containers"]:
                continue
            if self._request("DELETE", path)[0] == 403:
                self.stop()
                self.start(*self._options)
                assert self._request("DELETE", path)[0] == 204

    def _request(self, method: str, path: str) -> tuple[int, bytes]:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.socket))
            connection.sendall(f"{method} {path} HTTP/1.0\r\n\r\n".encode())
            with HTTPResponse(connection) as response:
                response.begin()
                return response.status, response.read()

    def _is_ready(self) -> bool:
        with suppress(OSError):
            return self._request("GET", "/_ping")[0] == 200
        return False

    def _leftover_pids(self) -> Iterator[int]:
        """Yield the pids that have the engine's directory as an argument, or are in its cgroups."""
        for entry in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                args = (entry / "cmdline").read_bytes() + (entry / "cgroup").read_bytes()
                if os.fsencode(self._directory) in args or self._cgroup.encode() in args:
                    yield int(entry.name)

"""A Docker Engine of the test's own: its namespaces, folders and socket are nobody else's.

Nothing of it is installed: `tools/binaries.sh` unpacks Debian's packages. It sees its own network
alone, so whoever wants to reach a port of a container has to enter that (`inside`).
"""

import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, suppress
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
    def __init__(self, folder: Path, machine_pid: int = 0) -> None:
        """`machine_pid`: run in the namespaces of this process, instead of new ones."""
        self._folder = folder
        #: A process in the engine's namespaces.
        self.pid = machine_pid
        self._cgroup = f"diegod-docker-{os.getpid()}-{machine_pid}-engine"
        self._namespaces: subprocess.Popen[bytes] | None = None
        #: As on a host it is a service of its own, and stays while dockerd is away.
        self._containerd: subprocess.Popen[bytes] | None = None
        self._daemon: subprocess.Popen[bytes] | None = None
        self.socket = folder / "docker.sock"
        #: A tmpfs in which the engine sees the test's mounts, as it sees a cell's on one host.
        self.memory = Path("/dev/shm")

    def _share_memory(self) -> None:
        self.memory = self._folder / "memory"
        self.memory.mkdir()
        subprocess.run(["mount", "--make-shared", "-t", "tmpfs", "none", self.memory], check=True)

    def start(self, *options: str) -> None:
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
            while not (self._folder / "containerd.sock").exists():
                time.sleep(_POLL_S)
        words = [
            f"--data-root={self._folder}/data",
            f"--exec-root={self._folder}/exec",
            f"--containerd={self._folder}/containerd.sock",
            f"--pidfile={self._folder}/pid",
            f"--host=unix://{self.socket}",
            "--host=unix:///run/docker.sock",  # the usual one, in its own namespace
            f"--cgroup-parent=/{self._cgroup}",
            "--exec-opt=native.cgroupdriver=cgroupfs",
            "--storage-driver=overlay2",
            *options,
        ]
        self._daemon = self._run("dockerd", *words)
        give_up = time.monotonic() + _READY_S
        while not self._answers():
            assert time.monotonic() < give_up, (self._folder / "log").read_text()[-2000:]
            time.sleep(_POLL_S)

    def _run(self, *words: str) -> "subprocess.Popen[bytes]":
        command = [*self.entered(self._folder), *words]
        with (self._folder / "log").open("ab") as log:
            return subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

    def _containerd_config(self) -> Path:
        """Without what only Kubernetes and other disks need."""
        config = self._folder / "containerd.toml"
        disks = [f"io.containerd.snapshotter.v1.{name}" for name in ("aufs", "btrfs", "zfs")]
        config.write_text(
            f"version = 2\nroot = '{self._folder}/containerd'\nstate = '{self._folder}/run'\n"
            f"disabled_plugins = {['io.containerd.grpc.v1.cri', *disks]}\n"
            f"[grpc]\naddress = '{self._folder}/containerd.sock'\n"
        )
        return config

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """As `systemctl restart` does, or as the kernel does when memory runs out."""
        if self._daemon is not None:
            self._daemon.send_signal(number)
            self._daemon.wait(_READY_S)
            self._daemon = None

    def remove(self) -> None:
        """Also what a killed one has left running."""
        self.stop()
        if self._containerd is not None:
            self._containerd.terminate()
            self._containerd.wait(_READY_S)
        if self._namespaces is not None:
            self._namespaces.kill()
            self._namespaces.communicate()
        while left := [*self._left()]:
            for pid in left:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(_POLL_S)
        for groups in (_CGROUPS, *_CGROUPS.glob("*/")):
            for at, _, _ in os.walk(groups / self._cgroup, topdown=False):
                os.rmdir(at)
        if self.memory.is_relative_to(self._folder):
            subprocess.run(["umount", "--lazy", self.memory], check=True)
        shutil.rmtree(self._folder)

    def entered(self, folder: Path) -> list[str]:
        """What to put before a command that is to see the files and the network of the engine."""
        return ["nsenter", f"--target={self.pid}", "--net", "--mount", f"--wd={folder}"]

    def inside(self) -> AbstractContextManager[None]:
        """This thread, and those that it starts, are in the network of the engine."""
        return Namespace(self.pid).entered()

    def _answers(self) -> bool:
        with socket.socket(socket.AF_UNIX) as asked, suppress(OSError):
            asked.connect(str(self.socket))
            asked.sendall(b"GET /_ping HTTP/1.0\r\n\r\n")
            return b" 200 " in asked.recv(64)
        return False

    def _left(self) -> Iterator[int]:
        """Processes with our folder among their words, and what runs in our control groups."""
        for entry in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                words = (entry / "cmdline").read_bytes() + (entry / "cgroup").read_bytes()
                if os.fsencode(self._folder) in words or self._cgroup.encode() in words:
                    yield int(entry.name)

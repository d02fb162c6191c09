"""Controls a QEMU virtual machine: its power, and a root shell.

The machine runs on a copy of the disk that `tools/vm.sh` built. Commands go through Debian's QEMU
guest agent, so they need no network and work as soon as the agent is up. The machine has no outside
access. Its ports are forwarded only to this host's loopback address.
"""

import base64
import itertools
import json
import shutil
import socket
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.cluster.terminal import Done
from tests.cluster.waiting import until

_IMAGES = Path(__file__).parents[2] / ".cache/vm"
#: Under emulation, an operation that normally takes a second takes half a minute.
BOOT_S = 600.0
COMMAND_S = 600.0
_ANSWER_S = 60.0
_LOOK_EVERY_S = 0.5
_MEMORY_MB = 2048
#: Use a fixed network interface name, and disable kernel features that only slow down emulation.
_KERNEL = "root=/dev/vda rw panic=1 quiet net.ifnames=0 mitigations=off cryptomgr.notests"


@dataclass(frozen=True)
class Architecture:
    name: str  # as in Debian
    emulator: str
    board: str
    cpu: str
    console: str

    @property
    def image(self) -> Path:
        """The directory that `tools/vm.sh` fills."""
        return _IMAGES / self.name


AMD64 = Architecture("amd64", "qemu-system-x86_64", "pc", "Westmere", "ttyS0")
#: The CPU is that of Ampere Altra and Graviton2 servers.
ARM64 = Architecture("arm64", "qemu-system-aarch64", "virt", "neoverse-n1", "ttyAMA0")


@dataclass(frozen=True)
class Forward:
    """A port of the machine, and the loopback port on this host that forwards to it."""

    here: int
    there: int

    @property
    def option(self) -> str:
        return f"hostfwd=tcp:127.0.0.1:{self.here}-:{self.there}"


class Machine:
    def __init__(
        self,
        folder: Path,
        forwards: Sequence[Forward],
        luggage: Path,
        architecture: Architecture = AMD64,
    ) -> None:
        """`luggage` is a file that the machine gets as its second disk."""
        self._architecture = architecture
        self._folder = folder
        self._luggage = luggage
        self._forwards = forwards
        self._process: subprocess.Popen[bytes] | None = None
        self._sync = itertools.count(1)
        # Writes go to a separate file, whose index stays in QEMU's memory until a flush.
        layer = ("create", "-q", "-f", "qcow2", "-F", "raw", "-b", str(architecture.image / "disk"))
        subprocess.run(("qemu-img", *layer, str(folder / "disk")), check=True)

    @property
    def console(self) -> str:
        return (self._folder / "console").read_text(errors="replace")

    def switch_on(self) -> None:
        """Boot the machine, and wait until its guest agent accepts commands."""
        with (self._folder / "qemu.out").open("ab") as said:
            self._process = subprocess.Popen(
                self._command(), stdin=subprocess.DEVNULL, stdout=said, stderr=said
            )
        self.await_up()

    def cut_power(self) -> None:
        """Cut the power. Writes that the machine has not flushed are lost."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None

    def await_up(self) -> None:
        def answers() -> bool:
            assert self._process is not None
            assert self._process.poll() is None, (self._folder / "qemu.out").read_text()
            return self._ask("guest-ping") is not None

        until(f"an answer of the machine; see {self._folder}/console", answers, BOOT_S)

    def boot_id(self) -> str:
        return self.run("cat /proc/sys/kernel/random/boot_id").out.strip()

    def reboot(self) -> None:
        """Reboot gracefully, so that all services get their normal time to stop."""
        before = self.boot_id()
        self.start("systemctl reboot")

        def is_another() -> bool:
            done = self.try_to_run("cat /proc/sys/kernel/random/boot_id")
            return done is not None and done.out.strip() != before

        until("another boot", is_another, BOOT_S)

    def run(self, line: str, given: bytes = b"", timeout_s: float = COMMAND_S) -> Done:
        """Run a shell command line as root, and wait for it to exit."""
        done = self.try_to_run(line, given, timeout_s)
        assert done is not None, f"the machine does not answer: {line}"
        return done

    def start(self, line: str) -> int | None:
        """Start a command, and return its pid, or None if the guest agent does not respond."""
        return self._execute(line, b"")

    def try_to_run(
        self, line: str, given: bytes = b"", timeout_s: float = COMMAND_S
    ) -> Done | None:
        """Run a command. Return None if the machine stops or reboots before the result arrives."""
        pid = self._execute(line, given)
        give_up = time.monotonic() + timeout_s
        while pid is not None:
            assert time.monotonic() < give_up, f"not within {timeout_s:.0f} s: {line}"
            status = self._ask("guest-exec-status", pid=pid)
            if status is None:
                return None
            if status["exited"]:
                texts = (
                    base64.b64decode(status.get(name, "")) for name in ("out-data", "err-data")
                )
                return Done(status.get("exitcode", -status.get("signal", 0)), *texts)
            time.sleep(_LOOK_EVERY_S)
        return None

    def write(self, path: str, content: bytes | str) -> None:
        given = content.encode() if isinstance(content, str) else content
        self.run(f"mkdir -p $(dirname {path}) && cat >{path}", given).succeeded()

    def _execute(self, line: str, given: bytes) -> int | None:
        arguments = {"path": "/bin/sh", "arg": ["-c", line], "capture-output": True}
        if given:
            arguments["input-data"] = base64.b64encode(given).decode()
        answer = self._ask("guest-exec", **arguments)
        return None if answer is None else int(answer["pid"])

    def _ask(self, command: str, **arguments: Any) -> Any | None:
        """Send a request to the guest agent. Return None if it does not respond in time."""
        try:
            with socket.socket(socket.AF_UNIX) as there:
                there.settimeout(_ANSWER_S)
                there.connect(str(self._folder / "agent"))
                answers = there.makefile()
                mark = next(self._sync)
                _send(there, "guest-sync", {"id": mark})
                while json.loads(answers.readline()) != {"return": mark}:
                    pass  # skip replies to earlier clients
                _send(there, command, arguments)
                answer = json.loads(answers.readline())
        except (OSError, ValueError):
            return None
        assert "error" not in answer, answer
        return answer["return"]

    def _command(self) -> list[str]:
        net = ",".join(["user,restrict=on", *(forward.option for forward in self._forwards)])
        kind = self._architecture
        qemu = shutil.which(kind.emulator)
        assert qemu is not None, f"no {kind.emulator}: `make test SUITE=vm` installs it"
        # The guest's clock counts instructions, so slow emulation causes no timeouts in the guest.
        return [
            *("nice", "-n", "19", qemu, "-accel", "tcg", "-icount", "shift=0"),
            *("-machine", kind.board, "-cpu", kind.cpu, "-m", str(_MEMORY_MB), "-display", "none"),
            *("-netdev", f"{net},id=net", "-device", "virtio-net-pci,netdev=net,romfile="),
            *("-kernel", str(kind.image / "kernel"), "-initrd", str(kind.image / "initrd")),
            *("-append", f"{_KERNEL} console={kind.console}"),
            *("-drive", f"file={self._folder}/disk,if=virtio,cache=writeback"),
            *("-drive", f"file={self._luggage},format=raw,if=virtio,readonly=on"),
            *("-chardev", f"file,id=console,path={self._folder}/console,append=on"),
            *("-serial", "chardev:console"),
            *("-device", "virtio-serial"),
            *("-chardev", f"socket,id=agent,path={self._folder}/agent,server=on,wait=off"),
            *("-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"),
        ]


def _send(there: socket.socket, command: str, arguments: dict[str, Any]) -> None:
    order = {"execute": command, "arguments": arguments}
    there.sendall(json.dumps(order).encode() + b"\n")

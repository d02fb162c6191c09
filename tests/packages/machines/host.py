"""A test machine: a real systemd in its own namespaces, with a disk that survives a power cut."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import uuid
from pathlib import Path

from tests.cluster.waiting import until
from tests.namespaces import Namespace
from tests.packages.machines.cgroups import create_cgroups, limit, remove_cgroups, thaw
from tests.packages.machines.disks import losing_unsynced_writes, releasing_loop_devices

_ENVIRONMENT = (
    "HOME=/root",
    "USER=root",
    "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "LANG=C.UTF-8",
    "COLUMNS=200",
)
#: The machine is killed when the thread that booted it exits, even if the test run is killed.
_UNSHARE = "setpriv --pdeathsig KILL unshare --kill-child --pid --mount --net --uts --ipc --cgroup"


class SystemdHost:
    """A test machine. Use `network` to open sockets on it, and `path` to access its files."""

    def __init__(self, name: str, number: int, disk: Path, layers: list[Path], shared: Path):
        self.name = name
        self.number = number
        self.layers = layers
        self.address = f"10.0.0.{number}"
        self.address6 = f"fd00::{number}"
        self._console = disk / "console"
        self._started: list[subprocess.Popen[str]] = []
        self.cgroups = create_cgroups(f"diegod-machine-{uuid.uuid4().hex[:8]}")
        enter = "".join(f"echo $$ > '{cgroup}/cgroup.procs'; " for cgroup in self.cgroups)
        boot = [Path(__file__).with_name("boot.sh"), disk, ":".join(map(str, layers)), shared]
        with self._console.open("w") as console:
            self._process = subprocess.Popen(
                ["sh", "-ec", f'{enter}exec {_UNSHARE} sh "$@"', "sh", *boot],
                stdin=subprocess.PIPE,
                stdout=console,
                stderr=console,
                start_new_session=True,
            )
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children")
        self.pid = int(until(f"{name} has a first process", children.read_text))
        self.network = Namespace(self.pid)

    @property
    def is_on(self) -> bool:
        return self._process.poll() is None

    def limit(self, memory_mb: int, cpus: int) -> None:
        """Limit all units and SSH sessions, but not `run`. Call it before `start_systemd`."""
        limit(self.cgroups, memory_mb, cpus)
        meminfo = self._console.with_name("meminfo")
        meminfo.unlink(missing_ok=True)
        if memory_mb:
            text = Path("/proc/meminfo").read_text()
            text = re.sub(r"(?m)^(Swap\w+: +)\d+", r"\g<1>0", text)
            meminfo.write_text(re.sub(r"(?m)^(Mem\w+: +)\d+", rf"\g<1>{memory_mb << 10}", text))

    def start_systemd(self) -> None:
        """Start systemd, and wait until it accepts commands. Units may still be starting."""
        with self._process.stdin as pipe:
            pipe.write(b"\n")
        until(f"{self.name} boots", self._has_booted, 60)

    def _has_booted(self) -> bool:
        assert self.is_on, self._console.read_text()
        if Path(f"/proc/{self.pid}/comm").read_text() != "systemd\n":
            return False
        return self.run("systemctl is-active basic.target", check=False).returncode == 0

    def path(self, path: str) -> Path:
        """Return the host's path to a file on the machine.

        The path must contain no absolute symbolic link, which would resolve on the host.
        """
        return Path(f"/proc/{self.pid}/root") / path.lstrip("/")

    def run(
        self,
        line: str,
        *,
        check: bool = True,
        input: str = "",  # noqa: A002 - as in subprocess.run
        timeout_s: float = 240,
    ) -> "subprocess.CompletedProcess[str]":
        """Run a line with `bash -e`, as root in /root."""
        done = subprocess.run(
            self._command(line), input=input, capture_output=True, text=True, timeout=timeout_s
        )
        assert not (check and done.returncode), (
            f"{self.name} $ {line}\n{done.stdout}{done.stderr}exit status {done.returncode}"
        )
        return done

    def start(self, line: str, **streams) -> "subprocess.Popen[str]":
        """Start a line in the background. It is killed when the machine is powered off."""
        streams.setdefault("stdin", subprocess.DEVNULL)
        self._started.append(subprocess.Popen(self._command(line), text=True, **streams))
        return self._started[-1]

    def run_in_terminal(self, line: str, prompt: str, *answers: str) -> tuple[int, str]:
        """Type each answer after `prompt` has appeared. Return the exit status and the screen."""
        command = f"timeout 1200 script --quiet --return --command {shlex.quote(line)} /dev/null"
        terminal = self.start(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        screen, remaining = "", [*answers]
        while character := terminal.stdout.read(1):
            screen += character
            if screen.endswith(prompt):
                assert remaining, f"it prompts too often:\n{screen}"
                print(remaining.pop(0), file=terminal.stdin, flush=True)
        assert not remaining, f"it prompts too rarely:\n{screen}"
        return terminal.wait(), screen

    def _command(self, line: str) -> list[str]:
        assert self.is_on, f"{self.name} is off"
        enter = ["nsenter", f"--target={self.pid}", "--mount", "--net", "--pid", "--uts", "--ipc"]
        clean = ["env", "-i", "--default-signal", "--chdir=/root", *_ENVIRONMENT]
        return [*enter, *clean, "bash", "-ec", line]

    def journal(self, lines: int = 60) -> str:
        command = f"journalctl --no-pager --no-hostname -n {lines} -u 'diegod*'"
        return self.run(command, check=False).stdout

    def shut_down(self) -> None:
        """Stop all units in order, as `systemctl poweroff` does."""
        with releasing_loop_devices(self.pid):
            os.kill(self.pid, signal.SIGRTMIN + 4)
            self._process.wait(180)
            self._kill()

    def power_off(self) -> None:
        """Kill all processes. Peers get no reset. Unlike in a real power cut, no write is lost."""
        with releasing_loop_devices(self.pid) if self.is_on else contextlib.nullcontext():
            self._kill()

    def cut_power(self) -> None:
        """Power off, and lose the unsynced writes to /var/lib/diegod. Requires `data_mb`."""
        with releasing_loop_devices(self.pid), losing_unsynced_writes(self.pid):
            self._kill()

    def _kill(self) -> None:
        if self.is_on:
            with contextlib.suppress(ProcessLookupError, FileNotFoundError):  # it just exited
                self.network.run("ip link delete eth0 || true")
                os.kill(self.pid, signal.SIGKILL)
            thaw(self.cgroups)
        for process in (*self._started, self._process):
            with process:
                process.wait(60)
        remove_cgroups(self.cgroups)

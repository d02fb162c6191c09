"""Runs `diegod dev` as a process, and cleans up everything that a test leaves behind."""

import base64
import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from diegod.client import Client
from tests import needs
from tests.cluster.terminal import PROGRAM, Done, Terminal
from tests.cluster.waiting import is_alive, until

READY_S = 45.0
STOP_S = 45.0
#: The start of the banner's last line.
_READY = "Ctrl-C stops"

#: For `parametrize` and fixtures. A backend that cannot run here is skipped with a reason.
#: CI runs the `exec` variant only of its scenarios: tests/conformance covers that backend.
BACKENDS = [
    pytest.param("exec", id="exec", marks=pytest.mark.long),
    pytest.param("runc", id="runc", marks=pytest.mark.root),
]

#: For tests that run on only one backend. Containers are preferred, because they can leave the most
#: resources behind.
BEST_BACKEND = "exec" if needs.lacking() else "runc"

#: Marks a test that uses the fixture `dev` and does not depend on containers, so it runs only once.
ONLY_EXEC = pytest.mark.parametrize("dev", ["exec"], indirect=True)


@dataclass(frozen=True)
class Dev:
    """A dev cluster that runs in the foreground."""

    terminal: Terminal
    backend: str
    name: str
    process: "subprocess.Popen[bytes]"
    said: Path  # its stdout and stderr

    @property
    def directory(self) -> Path:
        return dev_directory(self.terminal, self.name)

    @property
    def output(self) -> str:
        return self.said.read_text(errors="replace")

    @property
    def host(self) -> "Host":
        return Host(self.backend)

    def run(self, *arguments: str, given: bytes = b"", timeout_s: float = 60.0) -> Done:
        return self.terminal.run(*arguments, given=given, timeout_s=timeout_s)

    def parts(self) -> dict[str, dict[str, Any]]:
        done = self.run("dev", "ls", "--name", self.name, "-o", "json").succeeded()
        return {part["part"]: part for part in done.records}

    def client(self) -> Client:
        cluster = json.loads((self.directory / "cluster.json").read_text())
        ports = [part["port"] for part in cluster["parts"] if part["role"] == "bbs"]
        return Client([f"127.0.0.1:{port}" for port in ports], self.directory / "client")

    def interrupt(self) -> int:
        """Send Ctrl-C, and return the exit status."""
        os.killpg(self.process.pid, signal.SIGINT)
        return self.process.wait(STOP_S)


@dataclass(frozen=True)
class Host:
    """The backend-specific way to run a server on a port."""

    backend: str

    @property
    def web(self) -> list[str]:
        """A web server on container port 8080 that answers on / with 200."""
        if self.backend == "exec":  # no network namespace, so the cell chooses the port
            return ["sh", "-c", "exec python3 -m http.server $PORT"]
        return ["httpd", "-f", "-p", "8080", "-h", "/www"]


def dev_directory(terminal: Terminal, name: str = "dev") -> Path:
    return Path(terminal.environ["XDG_STATE_HOME"]) / "diegod" / name


def start_dev(
    terminal: Terminal, backend: str, *options: str, name: str = "dev", under: Sequence[str] = ()
) -> Dev:
    """Start `diegod dev` without waiting until it is ready. `under` is a wrapper command."""
    said = terminal.home / f"{name}.out"
    command = [*under, str(PROGRAM), "dev", "--name", name, "--backend", backend, *options]
    with said.open("wb") as output:
        process = subprocess.Popen(
            command,
            cwd=terminal.home,
            env=terminal.environ,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
    return Dev(terminal, backend, name, process, said)


def await_ready(dev: Dev) -> None:
    def answered() -> bool:
        assert dev.process.poll() is None, dev.output
        return _READY in dev.output

    until(f"a banner in\n{dev.output}", answered, READY_S)


@contextlib.contextmanager
def dev_cluster(
    terminal: Terminal, backend: str, *options: str, name: str = "dev", under: Sequence[str] = ()
) -> Iterator[Dev]:
    """Yield a ready dev cluster. Afterwards, remove it and everything that its cells run."""
    dev = start_dev(terminal, backend, *options, name=name, under=under)
    try:
        await_ready(dev)
        yield dev
    finally:
        end_dev(dev)


def encrypted_store(directory: Path) -> dict[str, str]:
    """Return the variables that encrypt the members' stores, which `ca import` requires."""
    key = directory / "store.key"
    key.touch(0o600)
    key.write_bytes(base64.b64encode(os.urandom(32)))
    return {
        "DIEGOD_BBS__ENCRYPTION__ACTIVE_KEY": "k",
        "DIEGOD_BBS__ENCRYPTION__KEYS": f'{{ k = {{ file = "{key}" }} }}',
    }


def add_operator(dev: Dev, name: str, domain: str) -> Terminal:
    """Return the terminal of a new operator of one domain. The original user becomes an admin."""
    dev.run("user", "add", name, "--role", "operator", "--domain", domain).succeeded()
    ca = str(dev.directory / "ca")
    dev.run("ca", "issue", "user", name, "--dir", ca, "--out", name).succeeded()
    cluster = json.loads((dev.directory / "cluster.json").read_text())
    port = next(part["port"] for part in cluster["parts"] if part["role"] == "bbs")
    address = f"127.0.0.1:{port}"
    dev.run("context", "add", name, "--address", address, "--cert", name, "-d", domain).succeeded()
    return dev.terminal.with_environ(DIEGOD_CONTEXT=name)


def end_dev(dev: Dev) -> None:
    """Stop the cluster, with SIGKILL if necessary, and remove it. Fail if anything remains."""
    if dev.process.poll() is None:
        os.killpg(dev.process.pid, signal.SIGINT)
        try:
            dev.process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            os.killpg(dev.process.pid, signal.SIGKILL)
            dev.process.wait()
    remove(dev.terminal, dev.name)


def remove(terminal: Terminal, name: str = "dev") -> None:
    """Remove a dev cluster, even if another process runs it or its supervisor has exited."""
    directory = dev_directory(terminal, name)
    if not directory.exists():
        return
    lock = directory / ".lock"
    holder = int(lock.read_text().strip() or "0") if lock.exists() else 0
    if holder and is_alive(holder):
        terminal.run("dev", "stop", "--name", name)

    def removed() -> bool:
        """Try the removal. After a kill, the role processes may need a moment to exit."""
        terminal.run("dev", "rm", "--name", name)
        return not directory.exists()

    until(f"{directory} removed", removed, STOP_S)

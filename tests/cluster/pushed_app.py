"""A small app for `diegod push`, with a builder plugin and a BusyBox image that need no network."""

import re
import shutil
import subprocess
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from tests.cluster.dev import Dev, add_operator, dev_cluster
from tests.cluster.terminal import PROGRAM, Done, Terminal, new_terminal
from tests.cluster.waiting import until
from tests.images.packing import run

DOMAIN = "shop"
WAIT_S = 120.0
SERVE = 'echo "$(cat built)$GREETING" >/tmp/index.html; exec httpd -f -p $PORT -h /tmp'
#: A command that runs until the test creates /tmp/continue in its container.
GATE = "echo at the $((1))st gate; until [ -e /tmp/continue ]; do sleep 0.1; done"

_PLUGIN = """
from diegod.contracts.builder import BaseImage, BuildPlan, Detection
from diegod.plugins import BuilderPlugin, hookimpl


class Shell:
    def detect(self, source):
        return Detection("build.sh") if "build.sh" in source.paths() else None

    def plan(self, source):
        return BuildPlan(summary="Shell", build_image=BaseImage("shell", "1"),
                         script=". ./build.sh", processes={"web": "./serve"})


@hookimpl
def diegod_builders():
    yield BuilderPlugin(name="shell", interface_version="1.6", factory=Shell)
"""
#: A push requests its URLs. Their names must resolve to this machine, without a DNS server.
_RESOLVER = """
import socket

resolve = socket.getaddrinfo
socket.getaddrinfo = lambda host, *more, **named: resolve("127.0.0.1", *more, **named)
"""


@dataclass
class PushCluster:
    dev: Dev
    operator: Terminal  # limited to DOMAIN

    def request(self, host: str) -> str:
        """Return the body of a successful response, or else the status or the error."""
        port = int(re.search(r"NAME\.localhost:(\d+)", self.dev.output)[1])
        try:
            with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
                connection.request("GET", "/", headers={"Host": host})
                response = connection.getresponse()
                body = response.read().decode().strip()
        except (OSError, HTTPException) as error:
            return repr(error)
        return body if response.status == 200 else f"status {response.status}"


@dataclass
class Background:
    process: subprocess.Popen
    log: Path

    def await_output(self, text: str) -> None:
        until(text, lambda: text in self.output or self.process.poll() is not None, WAIT_S)
        assert text in self.output, self.output

    @property
    def output(self) -> str:
        return self.log.read_text()

    def await_exit(self, status: int) -> str:
        assert self.process.wait(WAIT_S) == status, self.output
        return self.output


class PushedApp:
    def __init__(self, cluster: PushCluster, directory: Path) -> None:
        self.cluster, self.directory, self.name = cluster, directory, directory.name
        self.host = f"{self.name}.{DOMAIN}.localhost"
        self._started = 0
        directory.mkdir()
        self.write("serve", f"#!/bin/sh\n{SERVE}").chmod(0o755)
        self.set_version("one")

    def write(self, name: str, text: str) -> Path:
        (self.directory / name).write_text(text + "\n")
        return self.directory / name

    def set_version(self, text: str, *, before: str = "true") -> None:
        self.write("build.sh", f"{before}\necho compiling {text}; echo {text} >built")

    def run(self, *arguments: str, given: bytes = b"") -> Done:
        return self.cluster.operator.run(*arguments, given=given, timeout_s=WAIT_S)

    def push(self, *flags: str, **environ: str) -> Done:
        terminal = self._with_plugin().with_environ(**environ)
        return terminal.run("push", str(self.directory), *flags, timeout_s=WAIT_S)

    @contextmanager
    def pushing(self, *flags: str) -> Iterator[Background]:
        self._started += 1
        log = self.directory.with_name(f"push-{self._started}.log")
        with log.open("wb") as output:
            process = subprocess.Popen(
                ["env", "--default-signal=INT", str(PROGRAM), "push", *flags],
                cwd=self.directory,
                env=self._with_plugin().environ,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        try:
            yield Background(process, log)
        finally:
            process.kill()
            process.wait()

    def response(self) -> str:
        return self.cluster.request(self.host)

    @contextmanager
    def under_requests(self) -> Iterator[Counter]:
        """Count the responses to a request loop that never retries."""
        responses, done = Counter([self.response()]), threading.Event()

        def send() -> None:
            while not done.wait(0.03):
                responses[self.response()] += 1

        sender = threading.Thread(target=send)
        sender.start()
        try:
            yield responses
        finally:
            done.set()
            sender.join()
        responses[self.response()] += 1

    def records(self, *arguments: str) -> list[dict]:
        return self.run(*arguments, "-o", "json").succeeded().records

    def release_states(self) -> list[str]:
        """Return the states of the releases, oldest first."""
        return [each["state"] for each in reversed(self.records("app", "releases", self.name))]

    def lrps(self) -> dict[str, dict]:
        own = (each for each in self.records("lrp", "ls") if each["app"] == self.name)
        return {each["process_guid"]: each for each in own if not each["removing"]}

    def running_tasks(self) -> list[dict]:
        tasks = self.records("task", "ls")
        return [each for each in tasks if each["app"] == self.name and each["state"] == "RUNNING"]

    def open_gate(self) -> None:
        [task] = self.running_tasks()
        self.run("exec", task["task_guid"], "--", "touch", "/tmp/continue")

    def remove(self) -> None:
        self.run("app", "rm", self.name, "--force", "--yes")

    def _with_plugin(self) -> Terminal:
        operator = self.cluster.operator
        return operator.with_environ(PYTHONPATH=str(operator.home / "plugins"), no_proxy="*")


@contextmanager
def push_cluster(directory: Path, backend: str = "runc", *options: str) -> Iterator[PushCluster]:
    with dev_cluster(new_terminal(directory / "home"), backend, *options) as dev:
        archive = str(busybox_archive(directory))
        dev.run(
            "image", "import", archive, "--name", "shell:1", "--cmd", "sh", "--wait"
        ).succeeded()
        operator = add_operator(dev, "ann", DOMAIN).with_environ(DIEGOD_DOMAIN=DOMAIN)
        install_plugin(operator.home / "plugins")
        (operator.home / "plugins/sitecustomize.py").write_text(_RESOLVER)
        yield PushCluster(dev, operator)


def busybox_archive(directory: Path) -> Path:
    root = directory / "root"
    for name in ("bin", "etc", "tmp"):
        (root / name).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    shutil.copy(shutil.which("busybox"), root / "bin/busybox")
    for name in set(run("busybox", "--list").split()) - {"busybox"}:
        (root / "bin" / name).symlink_to("busybox")
    run("tar", "-cf", str(directory / "root.tar"), "-C", str(root), ".")
    return directory / "root.tar"


def install_plugin(directory: Path) -> None:
    metadata = directory / "shell_builder-1.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: shell-builder\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text("[diegod]\nshell = shell_builder\n")
    (directory / "shell_builder.py").write_text(_PLUGIN)

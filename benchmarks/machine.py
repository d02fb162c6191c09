"""The memory and CPU time of an idle server's processes, with the router and an unused dashboard.

`diegod init` creates it in its own network namespace. Each resident page is counted once, which is
the sum of PSS on a server where no other process shares the libraries. The PSS on this host is
lower, because the benchmark itself shares them.
"""

import asyncio
import json
import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.bbs.processes import PAGES_A_MB, cpu_s, pages_of, pss_mb
from benchmarks.compare import ROOT, python_path
from tests.cluster.machines import Machine, machines
from tests.cluster.terminal import PROGRAM

_SETTLES_S = 90.0
_MEASURED_S = 60.0
_READY_S = 60.0
MEMORY_MB, CORE_PERCENT = 240, 2.0


async def run() -> Iterator[str]:
    with machines(1) as [machine]:
        async with _idle_server(machine, ROOT):
            return iter(await _report(machine))


async def memory_mb(tree: Path) -> float:
    """Return the memory of a server with the packages of `tree`."""
    with machines(1) as [machine]:
        async with _idle_server(machine, tree):
            return len(set[int]().union(*map(pages_of, _processes(machine)))) / PAGES_A_MB


@asynccontextmanager
async def _idle_server(machine: Machine, tree: Path) -> AsyncIterator[None]:
    with TemporaryDirectory(prefix="diegod-bench-") as directory:
        async with _running(machine, Path(directory), tree):
            await asyncio.sleep(_SETTLES_S)
            assert "dashboard.started" in Path(directory, "log").read_text()
            assert any("haproxy" in _name(pid) for pid in _processes(machine))
            yield


@asynccontextmanager
async def _running(machine: Machine, home: Path, tree: Path) -> AsyncIterator[None]:
    settings = home / "etc" / "diegod.toml"
    environment = {**os.environ, "HOME": str(home), "XDG_CONFIG_HOME": str(home / "config")}
    # Without the second variable, `python -m` prefers the packages of the working directory.
    environment |= {"PYTHONPATH": python_path(tree), "PYTHONSAFEPATH": "1"}
    begin = ["init", "prod", "--host", machine.address, "--config", str(settings)]
    data = ["--data-dir", str(home / "data"), "--wait-timeout", "0"]
    begin += ["--role", "bbs", "--role", "cell", "--role", "router"]
    command = [*machine.inside, str(PROGRAM)]
    made = await asyncio.to_thread(
        subprocess.run, [*command, *begin, *data], env=environment, capture_output=True, text=True
    )
    assert made.returncode == 0, made.stderr
    with (home / "log").open("wb") as log:
        process = subprocess.Popen(
            [*command, "--config", str(settings)],
            env=environment,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    try:
        await _takes_work(command, environment)
        await _serve_dashboard(machine, environment)
        yield
    finally:
        process.send_signal(signal.SIGTERM)
        await asyncio.to_thread(process.wait)
        sweep = [*machine.inside, sys.executable, "-m", "diegod.node.sweep", str(settings)]
        await asyncio.to_thread(subprocess.run, sweep, env=environment, check=True)


async def _takes_work(command: list[str], environment: dict[str, str]) -> None:
    async with asyncio.timeout(_READY_S):
        while True:
            asked = [*command, "cell", "ls", "-o", "json"]
            done = await asyncio.to_thread(
                subprocess.run, asked, env=environment, capture_output=True
            )
            lines = done.stdout.splitlines() if done.returncode == 0 else []
            if any(json.loads(line)["cell"]["state"] == "PRESENT" for line in lines):
                return
            await asyncio.sleep(0.5)


async def _serve_dashboard(machine: Machine, environment: dict[str, str]) -> None:
    for line in ("user add ann --role operator", "config set dashboard.host ui.example.com"):
        command = [*machine.inside, str(PROGRAM), *line.split()]
        await asyncio.to_thread(
            subprocess.run, command, env=environment, capture_output=True, check=True
        )


async def _report(machine: Machine) -> list[str]:
    before = {pid: cpu_s(pid) for pid in _processes(machine)}
    await asyncio.sleep(_MEASURED_S)
    lines, pages, share = [], set[int](), 0.0
    for pid, spent_s in before.items():
        own, more = 100 * (cpu_s(pid) - spent_s) / _MEASURED_S, pages_of(pid) - pages
        lines.append(f"  {_name(pid):<40} {len(more) / PAGES_A_MB:+8.1f} MB {own:8.2f} % of a core")
        pages, share = pages | more, share + own
    memory = len(pages) / PAGES_A_MB
    total = f"one machine, all roles, idle {'':<13} {memory:8.1f} MB {share:8.2f} % of a core"
    pss = f"  {'sum of PSS on this host':<40} {sum(map(pss_mb, before)):8.1f} MB"
    return [f"{total}   goal: {MEMORY_MB} MB, {CORE_PERCENT} %", *lines, pss]


def _processes(machine: Machine) -> list[int]:
    """Return the pids in the machine's network namespace, except the one that keeps it open."""
    network = os.readlink(f"/proc/{machine.pid}/ns/net")
    found = []
    for each in Path("/proc").glob("[0-9]*"):
        try:
            if int(each.name) != machine.pid and os.readlink(each / "ns/net") == network:
                found.append(int(each.name))
        except OSError:
            continue
    return found


def _name(pid: int) -> str:
    words = Path(f"/proc/{pid}/cmdline").read_bytes().decode().split("\0")
    roles = [word for word in words if word.startswith("--role=")]
    return " ".join(roles) or Path(words[0]).name + " " + " ".join(words[1:4])[-30:]

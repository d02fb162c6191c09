"""`diegod dev`: its suggested commands work, its components can be killed, and it stops cleanly."""

import contextlib
import os
import re
import shutil
import signal
import time
import urllib.request
from collections.abc import Iterator, Sequence
from http.client import HTTPConnection
from pathlib import Path

import pytest

from diegod.dev import foreground, layout
from diegod.dev.ports import reserving
from diegod.world.background import find_program
from tests.cluster.dev import (
    BEST_BACKEND,
    ONLY_EXEC,
    Dev,
    await_ready,
    dev_cluster,
    dev_directory,
    end_dev,
    remove,
    start_dev,
)
from tests.cluster.leftovers import container_pids, roles, traces
from tests.cluster.terminal import Done, Terminal, ended
from tests.cluster.waiting import is_alive, until

pytestmark = pytest.mark.long

NOBODY = 65534
MACHINE_LOST_S = 16.0  # the lease of 10 s, 2 s to replace, and a busy machine
SLEEPER = "echo $$; trap 'exit 0' TERM; sleep 600 & wait"


def suggestions(dev: Dev) -> list[str]:
    """Return the commands that the banner suggests."""
    _, _, after = dev.output.partition("In another terminal:\n")
    lines, _, _ = after.partition("Ctrl-C stops")
    return [line.strip() for line in lines.splitlines()]


def instances(dev: Dev, name: str) -> list[dict[str, object]]:
    return dev.run("lrp", "ps", "-o", "json", name).succeeded().records


def keep_two(dev: Dev, name: str) -> None:
    done = dev.run("lrp", "run", name, "-n", "2", "sh", "-c", SLEEPER).succeeded()
    assert f"{name} is running: 2 of 2" in done.err


# -- on a running cluster -------------------------------------------------------------------------


def test_the_commands_in_the_banner_work(dev: Dev, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", dev.terminal.environ["XDG_STATE_HOME"])
    made = layout.load(dev.directory)
    assert made is not None
    assert suggestions(dev) == foreground.suggestions(made)
    task, lrp, ps, kill, start = suggestions(dev)
    assert dev.terminal.shell(task).succeeded().stdout == b"hello\n"
    assert "web is running: 3 of 3" in dev.terminal.shell(lrp).succeeded().err
    assert dev.terminal.shell(ps).succeeded().out.count("RUNNING") == 3
    before = instances(dev, "web")
    until("the router serves it", lambda: by_name(dev, "web.localhost") == 200)
    assert [answer(port) for port in host_ports(before)] == [200] * 3
    assert "killed. To restart it: diegod dev start" in dev.terminal.shell(kill).succeeded().err
    assert dev.parts()["cell-2"]["pid"] == 0
    assert [answer(port) for port in host_ports(before)] == [200] * 3
    assert "cell-2 is ready" in dev.terminal.shell(start).succeeded().err
    guids = [row["instance_guid"] for row in before]
    assert [row["instance_guid"] for row in instances(dev, "web")] == guids
    dev.run("lrp", "rm", "-y", "web").succeeded()


def host_ports(rows: list[dict[str, object]]) -> list[int]:
    return [port["host_port"] for row in rows for port in row["net_info"]["ports"]]  # type: ignore[index]


def by_name(dev: Dev, host: str) -> int:
    """Return the HTTP status that a browser gets, even if this host cannot resolve the name."""
    found = re.search(r"http://NAME\.localhost:(\d+)", dev.output)
    if found is None:
        assert find_program("haproxy") is None, dev.output
        return 200
    connection = HTTPConnection("127.0.0.1", int(found[1]), timeout=5)
    connection.request("GET", "/", headers={"Host": host})
    return connection.getresponse().status


def answer(port: int) -> int:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=5) as reply:
        status: int = reply.status
        return status


@pytest.mark.parametrize("dev", [BEST_BACKEND], indirect=True)
def test_a_killed_agent_adopts_its_processes_after_a_restart(dev: Dev) -> None:
    keep_two(dev, "same")
    before = container_pids(dev)
    assert len(before) >= 2
    dev.run("dev", "kill", "cell-1").succeeded()
    dev.run("dev", "kill", "cell-2").succeeded()
    assert all(is_alive(pid) for pid in before.values())
    starting = [dev.terminal.start("dev", "start", cell) for cell in ("cell-1", "cell-2")]
    assert [ended(each).status for each in starting] == [0, 0]
    assert container_pids(dev) == before
    assert [row["crash_count"] for row in instances(dev, "same")] == [0, 0]
    dev.run("lrp", "rm", "-y", "same").succeeded()
    until("no container", lambda: not container_pids(dev))


@ONLY_EXEC
def test_the_cluster_is_unavailable_without_its_only_member(dev: Dev) -> None:
    dev.run("dev", "kill", "bbs-1").succeeded()
    assert dev.run("dev", "ls").succeeded().out.count("killed") == 1
    silent = dev.run("task", "ls", "--request-timeout", "1s")  # the cells' leases last 10 s
    assert (silent.status, silent.out, len(silent.err.splitlines())) == (5, "", 1)
    dev.run("dev", "start", "bbs-1").succeeded()
    assert dev.run("task", "run", "echo", "again").succeeded().out == "again\n"


@ONLY_EXEC
def test_a_component_can_be_paused_and_resumed(dev: Dev) -> None:
    dev.run("dev", "pause", "brain-1").succeeded()
    pid = dev.parts()["brain-1"]["pid"]
    until("it is stopped", lambda: process_state(pid) == "T")
    dev.run("dev", "start", "brain-1").succeeded()
    until("it has resumed", lambda: process_state(pid) in "SR")
    assert dev.run("task", "run", "true").status == 0


def process_state(pid: int) -> str:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0]


@ONLY_EXEC
def test_a_component_that_exits_is_restarted(dev: Dev) -> None:
    before = dev.parts()["brain-1"]
    os.kill(before["pid"], signal.SIGKILL)

    def is_back() -> bool:
        brain = dev.parts()["brain-1"]
        return bool(brain["ready"]) and brain["restarts"] == before["restarts"] + 1

    until("another brain", is_back)
    assert dev.parts()["brain-1"]["pid"] != before["pid"]


@ONLY_EXEC
def test_an_unknown_component_is_rejected(dev: Dev) -> None:
    killed = dev.run("dev", "kill", "cell-9")
    assert (killed.status, killed.out) == (1, "")
    assert killed.err == (
        'diegod: unknown component "cell-9". Valid names: leader, bbs-1, brain-1, cell-1, cell-2\n'
    )
    logs = dev.run("dev", "logs", "cell-9")
    assert (logs.status, logs.out, len(logs.err.splitlines())) == (1, "", 1)
    assert '"cell.started"' in dev.run("dev", "logs", "cell-1").succeeded().out


@ONLY_EXEC
def test_a_second_start_reports_the_running_cluster_and_how_to_use_it(dev: Dev) -> None:
    done = dev.run("dev", "--backend", dev.backend)
    assert (done.status, done.out) == (1, "")
    assert re.fullmatch(
        r'diegod: dev cluster "dev" is already running '
        rf"\(pid {dev.process.pid}, for \d+ min\)\. "
        r'Use it through the context "dev", or start another one with: diegod dev --name two\n',
        done.err,
    )


@ONLY_EXEC
def test_the_ports_of_a_dev_cluster_are_reserved(dev: Dev) -> None:
    made = layout.load(dev.directory)
    assert made is not None
    with reserving() as reserve:
        assert [part.name for part in made.parts if reserve(part.port)] == []


@ONLY_EXEC
def test_a_running_dev_cluster_cannot_be_removed(dev: Dev) -> None:
    done = dev.run("dev", "rm")
    assert (done.status, done.out) == (1, "")
    assert f"in use by pid {dev.process.pid}" in done.err


@ONLY_EXEC
def test_a_three_member_cluster_runs_alongside_another_cluster(dev: Dev) -> None:
    """Both have the same user. The newer one becomes current, and the older one is unaffected."""
    terminal, options = dev.terminal, ["--members", "3", "--cells", "1"]
    try:
        with dev_cluster(terminal, "exec", *options, name="two") as two:
            killed = terminal.run("dev", "kill", "leader", "--name", "two").succeeded()
            member = killed.err.partition(" ")[0]
            assert member in ("bbs-1", "bbs-2", "bbs-3")
            ran = terminal.run("task", "run", "--name", "after", "echo", "there")
            assert (ran.status, ran.out) == (0, "there\n")
            terminal.run("dev", "start", member, "--name", "two").succeeded()
            assert "after" not in terminal.run("task", "ls", "--context", "dev").succeeded().out
            assert "after" in terminal.run("task", "ls", "--context", "two").succeeded().out
            assert set(dev.parts()) == {"bbs-1", "brain-1", "cell-1", "cell-2"}
            assert set(two.parts()) == {"bbs-1", "bbs-2", "bbs-3", "brain-1", "cell-1"}
    finally:
        terminal.run("context", "use", "dev").succeeded()


@ONLY_EXEC
def test_the_instances_of_a_lost_machine_are_replaced(dev: Dev) -> None:
    keep_two(dev, "moved")
    assert {row["cell_id"] for row in instances(dev, "moved")} == {"cell-1", "cell-2"}
    began = time.monotonic()
    dev.run("dev", "kill", "cell-2", "--machine").succeeded()
    assert len(container_pids(dev)) == 1

    def is_replaced() -> bool:
        """Whether the instance has been replaced. Its suspect row may still exist."""
        rows = [row for row in instances(dev, "moved") if row["presence"] == "ORDINARY"]
        return [(row["cell_id"], row["state"]) for row in rows] == [("cell-1", "RUNNING")] * 2

    until("two instances on the other cell", is_replaced, MACHINE_LOST_S)
    assert time.monotonic() - began > 6, "while its lease ran it might have come back"
    assert len(container_pids(dev)) == 2
    dev.run("dev", "start", "cell-2").succeeded()
    dev.run("lrp", "rm", "-y", "moved").succeeded()
    until("no container", lambda: not container_pids(dev))


# -- starting and stopping ------------------------------------------------------------------------


def test_a_dev_cluster_can_be_killed_resumed_reset_and_stopped(terminal: Terminal) -> None:
    """One cluster goes through SIGKILL, a second start, --fresh, Ctrl-C and a final start."""
    first = start_dev(terminal, BEST_BACKEND, "--cells", "1")
    with ended_at_last(first) as runs:
        await_ready(first)
        keep_two(first, "stays")
        pids = container_pids(first)
        assert len(pids) == 2
        kill_all_but_containers(first)
        assert all(is_alive(pid) for pid in pids.values())

        second = start_dev(terminal, BEST_BACKEND, "--cells", "1")
        runs.append(second)
        await_ready(second)
        assert "reusing the existing dev cluster" in second.output
        assert container_pids(second) == pids
        assert {row["state"] for row in instances(second, "stays")} == {"RUNNING"}
        kill_all_but_containers(second)

        fresh = start_dev(terminal, BEST_BACKEND, "--cells", "1", "--fresh")
        runs.append(fresh)
        await_ready(fresh)
        assert "reusing" not in fresh.output
        assert not any(is_alive(pid) for pid in pids.values())
        assert fresh.run("lrp", "ls", "-o", "name").succeeded().out == ""
        keep_two(fresh, "kept")
        pids = container_pids(fresh)
        assert traces(fresh)
        assert fresh.interrupt() == 130
        assert "Traceback" not in fresh.output
        assert traces(fresh) == []
        assert not any(is_alive(pid) for pid in pids.values())

        last = start_dev(terminal, BEST_BACKEND, "--cells", "1")
        runs.append(last)
        await_ready(last)
        assert last.run("lrp", "ls", "-o", "name").succeeded().out == "kept\n"
        until("the instances again", lambda: len(container_pids(last)) == 2)
        assert [row["crash_count"] for row in instances(last, "kept")] == [0, 0]
    assert not last.directory.exists()
    assert terminal.run("task", "ls").status == 2, "its context went with it"


def kill_all_but_containers(dev: Dev) -> None:
    """Send SIGKILL to the supervisor. Its roles exit too, but their containers keep running."""
    dev.process.kill()
    dev.process.wait()
    until("the end of its roles", lambda: not roles(dev))


@contextlib.contextmanager
def ended_at_last(first: Dev) -> Iterator[list[Dev]]:
    """Yield a list for the runs of one cluster. Afterwards, stop and remove the last run."""
    runs = [first]
    try:
        yield runs
    finally:
        end_dev(runs[-1])


def test_a_detached_cluster_can_be_stopped_copied_reset_and_removed(
    terminal: Terminal, tmp_path: Path
) -> None:
    small = ["--detach", "--backend", "exec", "--cells", "1"]
    copy = tmp_path / "copy"
    of_copy = ["--name", "trial", "--data", str(copy)]
    try:
        done = terminal.run("dev", *small).succeeded()
        assert "`diegod dev stop` stops the cluster" in done.out
        assert terminal.run("task", "run", "--name", "before", "echo", "hello").out == "hello\n"
        terminal.run("dev", "stop").succeeded()
        shutil.copytree(dev_directory(terminal), copy)
        terminal.run("dev", "--fresh", *small).succeeded()

        same_name = terminal.run("dev", "--detach", "--data", str(copy))
        assert (same_name.status, same_name.out) == (1, "")
        assert 'the context "dev" belongs to the dev cluster in' in same_name.err
        terminal.run("dev", "--detach", *of_copy).succeeded()
        assert terminal.run("task", "ls", "-o", "name", "--context", "trial").out == "before\n"
        assert terminal.run("task", "ls", "-o", "name", "--context", "dev").succeeded().out == ""

        terminal.run("dev", "stop").succeeded()
        gone = terminal.run("dev", "ls")
        assert (gone.status, gone.out) == (1, "")
        assert "Start one with: diegod dev" in gone.err
        terminal.run("dev", "rm").succeeded()
        again = terminal.run("dev", "rm")
        assert (again.status, again.out, len(again.err.splitlines())) == (1, "", 1)
    finally:
        terminal.run("dev", "stop", *of_copy)
        terminal.run("dev", "rm", *of_copy)
        remove(terminal)


def test_a_socket_path_that_is_too_long_is_reported(terminal: Terminal) -> None:
    room = 107 - len(f"{dev_directory(terminal, 'x')}/run/control") + 1
    dev = start_dev(terminal, "exec", name="x" * room)
    try:
        assert dev.process.wait(60) == 1
        assert "and the limit is 107. Use a shorter directory or name" in dev.output
    finally:
        end_dev(dev)


def test_ctrl_c_during_startup_exits_cleanly(terminal: Terminal) -> None:
    dev = start_dev(terminal, "exec")
    try:
        until("its parts", lambda: list(dev.directory.glob("parts/cell-*/log")))
        assert dev.interrupt() == 130
        assert "Traceback" not in dev.output
        assert traces(dev) == []
    finally:
        end_dev(dev)


@pytest.mark.root
def test_dev_reports_its_limitations_without_root_or_a_home_directory(
    terminal: Terminal, tmp_path: Path
) -> None:
    """The cluster runs plain processes instead of containers, and stores its context in --data."""
    data = tmp_path / "data"
    nobody = Unprivileged(terminal.home)
    homeless = nobody.with_environ(HOME="/proc/home", XDG_CONFIG_HOME="", XDG_STATE_HOME="")
    try:
        started = homeless.run("dev", "--detach", "--cells", "1", "--data", str(data)).succeeded()
        assert "exec: plain processes, NO isolation" in started.out
        assert (
            "without containers: not running as root. Check the host with diegod doctor"
            in started.out
        )
        assert f"export XDG_CONFIG_HOME={data}/config" in started.out
        used = homeless.with_environ(XDG_CONFIG_HOME=f"{data}/config")
        assert used.run("task", "run", "id", "-u").succeeded().out == f"{NOBODY}\n"
    finally:
        homeless.run("dev", "stop", "--data", str(data))
        homeless.run("dev", "rm", "--data", str(data)).succeeded()


class Unprivileged(Terminal):
    """A terminal with the same home directory, but without root's uid or capabilities.

    It uses a user namespace without a mapping, because another user might not be able to access the
    Python interpreter.
    """

    def _done(self, command: Sequence[str], given: bytes, timeout_s: float) -> Done:
        return super()._done(["unshare", "--user", *command], given, timeout_s)

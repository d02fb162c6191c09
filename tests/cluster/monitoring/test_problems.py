"""Real faults of workloads and cells reach every output, and end when they are repaired."""

import asyncio
import signal
import time
import urllib.request
from contextlib import ExitStack, contextmanager

import pytest

from diegod.process.ports import free_ports
from tests.cluster.dev import add_operator, dev_cluster
from tests.cluster.pushed_app import busybox_archive
from tests.cluster.terminal import ended, new_terminal
from tests.cluster.waiting import until
from tests.ingress.test_history import webhook
from tests.packages.releases import FORMAT_7_COMMIT, unpack_source
from tests.unit.raftbbs.bbs import a_task

pytestmark = [pytest.mark.root, pytest.mark.long, pytest.mark.timeout(900)]

WAIT_S = 150
COMPOSE = """
name: shop
services:
  flaky: {{image: "box:1", restart: always, command: [sh, -c, "sleep {}; echo lost; exit 1"]}}
  once: {{image: "box:1", command: ["true"]}}
"""
TASKS = [f"render{number}" for number in range(120)]
EXPECTED = {"crash_loop", "tasks_waiting", "schedule_failed", "cell_missing"}


def listed(terminal):
    status = terminal.run("status", "-o", "json").succeeded().record
    return {each["kind"]: each for each in (*status["problems"], *status["warnings"])}


@contextmanager
def new_brain(dev, terminal):
    """Replace the brain with one that has a metrics port. Yield a function that scrapes it."""

    def scrape():
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as reply:
            return reply.read().decode()

    [port], [file] = free_ports(1), (dev.directory / "parts/brain-1").glob("*.toml")
    dev.run("dev", "kill", "brain-1").succeeded()
    terminal = terminal.with_environ(DIEGOD_TELEMETRY__METRICS=f"127.0.0.1:{port}")
    brain = terminal.start("--role=brain", "--config", str(file))
    try:
        yield scrape
    finally:
        brain.terminate()
        ended(brain)


def compose_up(dev, run_s):
    (dev.terminal.home / "compose.yaml").write_text(COMPOSE.format(run_s))
    dev.run("compose", "up", "-d", timeout_s=WAIT_S).succeeded()


async def test_faults_are_listed_linked_notified_and_ended(tmp_path_factory, tab):
    terminal = new_terminal(tmp_path_factory.mktemp("faults") / "home")
    with ExitStack() as stack:
        address, notifications = stack.enter_context(webhook())
        dev = stack.enter_context(dev_cluster(terminal, "runc", "--cells", "2"))
        dev.run("config", "set", "alerts.to", address).succeeded()
        metrics, archive = (
            stack.enter_context(new_brain(dev, terminal)),
            busybox_archive(terminal.home),
        )
        dev.run("image", "import", str(archive), "--name", "box:1").succeeded()
        until("health", lambda: not listed(dev), WAIT_S)
        dev.run("cell", "cordon", "cell-2").succeeded()
        compose_up(dev, 12)
        async with dev.client() as client:
            for guid in TASKS:
                await client.tasks.desire(a_task(guid, placement_tags=["gpu"]))
        task = b"{kind: task, rootfs: 'docker://box:1', action: {run: {path: /bin/false}}}"
        dev.run("task", "schedule", "badcron", "--cron", "* * * * *", "-", given=task).succeeded()
        dev.run("dev", "kill", "cell-2").succeeded()

        until("every problem", lambda: {*listed(dev)} >= EXPECTED, WAIT_S)
        found = listed(dev)
        assert "exited with status 1" in found["crash_loop"]["what"]
        assert "120 tasks" in found["tasks_waiting"]["what"]
        assert "gpu" in found["tasks_waiting"]["what"]
        assert "status 1" in found["schedule_failed"]["what"]
        assert "once" not in str(found)
        for each in EXPECTED:
            dev.run(*found[each]["command"].split()[1:]).succeeded()
        assert dev.run("status", "--check").status == 1
        assert {*listed(add_operator(dev, "bob", "blog"))} & EXPECTED == {"cell_missing"}
        until("the metrics", lambda: all(f'kind="{x}"' in metrics() for x in EXPECTED), WAIT_S)
        assert "diegod_healthy 0" in metrics()
        await check_dashboard(dev, tab, found)
        alerts = ("DiegodCrashLoop", "DiegodScheduleFailed", "DiegodCellMissing")
        until("notifications", lambda: all(x in str(notifications) for x in alerts), WAIT_S)

        dev.run("dev", "start", "cell-2").succeeded()
        compose_up(dev, 3600)
        dev.run("task", "schedule", "rm", "badcron").succeeded()
        dev.run("task", "cancel", *TASKS).succeeded()
        until("no problems", lambda: not listed(dev), 30)
        dev.run("status", "--check").succeeded()
        until("the ends", lambda: str(notifications).count("resolved: ") == 3, WAIT_S)
        assert "diegod_healthy 1" in metrics()
        assert str(notifications).count("diegod alerts show") == 3


async def check_dashboard(dev, tab, found):
    serving = dev.terminal.start("dashboard", "--print-url")
    try:
        await tab.open(serving.stdout.readline().decode().strip())
        await tab.shows("#alarms", "crash loop", "lost", "120 tasks", "badcron", within_s=30)
        await tab.shows("[aria-label='Compose projects']", "crashing")
        for kind, text in (
            ("crash_loop", "crash loop"),
            ("tasks_waiting", "120 tasks"),
            ("schedule_failed", "has failed"),
            ("cell_missing", "is missing"),
        ):
            await tab.click("Overview", "header")
            await tab.click(found[kind]["about"], "#alarms")
            await tab.shows("#own-problems", text)
            await tab.shows("main h1", found[kind]["about"].rpartition("-")[2])
            assert await tab.value("document.querySelectorAll('#own-problems li').length") == 1
        assert tab.complaints == []
    finally:
        serving.send_signal(signal.SIGINT)
        ended(serving)


async def recorded_alerts(dev):
    async with dev.client() as client:
        return (await client.brains.lock()).alerts


def test_an_upgrade_from_0_6_neither_repeats_nor_ends_a_notification(tmp_path_factory):
    home, source = tmp_path_factory.mktemp("old") / "home", tmp_path_factory.mktemp("release")
    unpack_source(FORMAT_7_COMMIT, source)
    terminal = new_terminal(home)
    with ExitStack() as stack:
        address, notifications = stack.enter_context(webhook())
        earlier = terminal.with_environ(PYTHONPATH=str(source))
        old = stack.enter_context(dev_cluster(earlier, "exec", "--cells", "2"))
        assert "0.6" in old.run("version").out
        old.run("config", "set", "alerts.to", address).succeeded()
        terminal.run("status", "--check").succeeded()
        old.run("lrp", "run", "broken", "--detach", "--", "false").succeeded()
        until("a notification", lambda: "DiegodCrashLoop" in str(notifications), WAIT_S)
        assert terminal.run("status", "--check").status == 1
        assert "crash_loop" in listed(terminal)

        with new_brain(old, terminal) as metrics:
            old.run("dev", "kill", "cell-2").succeeded()
            until("the new brain's", lambda: "DiegodCellMissing" in str(notifications), WAIT_S)
            assert 'kind="crash_loop"' in metrics()
            until("it is recorded", lambda: len(asyncio.run(recorded_alerts(old))) == 2, WAIT_S)
        old.interrupt()
        stack.enter_context(dev_cluster(terminal, "exec", "--cells", "2"))
        until("the cell's end", lambda: "resolved: cell" in str(notifications), WAIT_S)
        time.sleep(15)
        assert str(notifications).count("crash loop") == 1, notifications
        assert "crash_loop" in listed(terminal)


def test_an_idle_cluster_reports_an_outage_also_under_a_new_leader(tmp_path_factory):
    terminal = new_terminal(tmp_path_factory.mktemp("idle") / "home")
    with dev_cluster(terminal, "exec", "--members", "3", "--cells", "1") as dev:
        dev.run("lrp", "run", "big", "-m", "9000g", "--detach", "--", "sleep", "600").succeeded()
        before = until("the outage", lambda: listed(dev).get("workload_down"), 40)
        assert "memory" in before["what"]
        leader = dev.run("status", "-o", "json").succeeded().record["bbs"]["leader_id"]
        dev.run("dev", "kill", leader).succeeded()
        for _ in range(10):
            assert dev.run("status", "--check").status != 0
        found = listed(dev)
        assert found["workload_down"]["since"] == before["since"]
        assert found["member_disconnected"]["subject"] == f"bbs/{leader}"
        dev.run("dev", "start", leader).succeeded()
        dev.run("lrp", "stop", "big").succeeded()
        until("no problems", lambda: not listed(dev), WAIT_S)

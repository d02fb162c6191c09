"""A normal day reports no problem, and a database's fault is also a problem of its app."""

import shutil
import signal
import threading
from contextlib import contextmanager

import pytest

from tests.cluster.browser import chromium
from tests.cluster.monitoring.test_problems import listed
from tests.cluster.terminal import ended
from tests.cluster.waiting import until
from tests.databases.recovery import offsite_backups
from tests.databases.test_alarms import on_small_disk

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

WITHIN_S = 180
FILES = {
    "requirements.txt": "",
    "Procfile": "web: python -m http.server $PORT\nworker: sleep infinity\nrelease: true\n",
}


@contextmanager
def watched(dev):
    """Yield the causes of all problems and warnings that appear during the block."""
    seen, polls, stop = set(), [], threading.Event()

    def poll():
        while not stop.wait(1):
            polls.append(listed(dev))
            seen.update(each["what"] for each in polls[-1].values())

    thread = threading.Thread(target=poll)
    thread.start()
    try:
        yield seen
    finally:
        is_alive = thread.is_alive()
        stop.set()
        thread.join()
    assert is_alive
    assert len(polls) > 10


def test_a_normal_day_reports_no_problem(db, tmp_path):
    cluster = db.cluster
    with offsite_backups(cluster, tmp_path), watched(cluster.dev) as seen:
        db.run("create", "orders", "-m", "256")
        db.run("create", "jobs", "--engine", "valkey", "-m", "64")
        cluster.write("store", FILES)
        cluster.push("store", "--db", "orders", "--db", "jobs", "-v", "uploads:/app/uploads")
        cluster.write("store", {"index.html": "new"})
        cluster.push("store")
        for command in (
            *("app restart store", "app env store MODE=sale", "app scale store worker=2"),
            *("app rollback store", "backup now", "db rotate orders", "db update orders -m 300"),
            *("lrp restart jobs", "app stop store", "app start store"),
        ):
            assert "nobody is notified" not in cluster.run(*command.split()).err
    assert seen == set()


async def test_a_database_that_is_down_is_a_problem_of_its_app(db, tmp_path):
    cluster, dev = db.cluster, db.cluster.dev
    db.run("create", "shop", "--engine", "mariadb", "-m", "256")
    cluster.write("store", FILES)
    cluster.push("store", "--db", "shop")

    cluster.run("lrp", "stop", "shop")
    assert listed(dev)["database_stopped"]["command"] == "diegod lrp start shop -d default"
    assert dev.run("status", "--check").status == 1
    await check_app_page(dev, tmp_path, "database default/shop is stopped, but is bound to store")
    cluster.run("lrp", "start", "shop")
    cluster.run("status", "--check")

    with on_small_disk(db, "shop", tmp_path / "copy") as data:
        try:
            await check_full_disk(cluster, data, tmp_path)
        finally:
            cluster.run("app", "rm", "store", "-y")


async def check_full_disk(cluster, data, tmp_path):
    dev = cluster.dev
    (data / "ballast").write_bytes(bytes(shutil.disk_usage(data).free))
    fill = "create table t (x text) select repeat('x', 9000) x from seq_1_to_20000"
    dev.run("db", "shell", "shop", "--", "-e", fill, timeout_s=30)
    until("the verdict", lambda: dev.run("status", "--check").status == 1, WITHIN_S)
    print(dev.run("status").out)
    until("the disk's warning", lambda: "database_disk" in listed(dev), WITHIN_S)
    await check_app_page(dev, tmp_path, "database default/shop", "free on its disk")
    for command in ("app show store", "app releases store", "db show shop"):
        warnings = cluster.run(*command.split()).err
        assert ("free on its disk" in warnings, "alerts.to" in warnings) == (True, True)
    cluster.run("config", "set", "alerts.to", "json://127.0.0.1:9/")
    until("a recipient", lambda: not cluster.run("app", "show", "store").err, WITHIN_S)
    cluster.run("config", "unset", "alerts.to")
    (data / "ballast").unlink()
    until("health", lambda: dev.run("status", "--check").status == 0, 3 * WITHIN_S)


async def check_app_page(dev, directory, *texts):
    serving = dev.terminal.start("dashboard", "--print-url")
    try:
        async with chromium(directory / "profile") as tab:
            await tab.open(serving.stdout.readline().decode().strip() + "#/app/default/store")
            await tab.shows("#own-problems", *texts, within_s=60)
            await tab.click("default/shop", "#own-problems")
            await tab.shows("main h1", "shop")
    finally:
        serving.send_signal(signal.SIGINT)
        ended(serving)

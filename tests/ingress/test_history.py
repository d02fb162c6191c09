"""The history shows a past bad release of a Django app behind two routers."""

import json
import re
import signal
import threading
import time
from bisect import bisect_right
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from datetime import UTC, datetime
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import count
from statistics import quantiles

import pytest

from diegod.models.history.samples import BUCKETS_MS, SAMPLE_S
from diegod.process.ports import free_ports
from tests.cluster.browser import chromium
from tests.cluster.dev import add_operator, dev_cluster
from tests.cluster.pushed_app import install_plugin
from tests.cluster.router_process import router
from tests.cluster.terminal import ended, new_terminal
from tests.cluster.waiting import until
from tests.ingress.image import APPS, archive
from tests.ingress.site import IMAGE

pytestmark = pytest.mark.timeout(900)

HOST = "checkout.localhost"
WAIT_S = 120.0
CLIENTS = 4


def push(dev, directory, *, has_bug):
    directory.mkdir(exist_ok=True)
    source = (APPS / "checkout.py").read_text()
    (directory / "checkout.py").write_text(source.replace("BUG = False", f"BUG = {has_bug}"))
    (directory / "build.sh").write_text("true\n")
    (directory / "Procfile").write_text("web: gunicorn --threads 8 checkout\n")
    terminal = dev.terminal.with_environ(PYTHONPATH=str(dev.terminal.home / "plugins"))
    words = ("push", str(directory), "--base-image", IMAGE, "-m", "256", "--route", HOST)
    terminal.run(*words, timeout_s=2 * WAIT_S).succeeded()


def get(port, path):
    """Return the status, and the response time in milliseconds."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=WAIT_S)) as connection:
        connection.request("GET", path, headers={"Host": HOST})
        sent_at = time.monotonic()
        return connection.getresponse().status, 1000 * (time.monotonic() - sent_at)


@contextmanager
def customers(*ports):
    results, numbers, stop = [], count(), threading.Event()

    def order():
        while not stop.wait(0.1):
            number = next(numbers)
            results.append(get(ports[number % len(ports)], f"/orders/{number}"))

    with ThreadPoolExecutor(CLIENTS) as pool:
        running = [pool.submit(order) for _ in range(CLIENTS)]
        try:
            yield results
        finally:
            stop.set()
    for each in running:
        each.result()


@contextmanager
def webhook():
    messages = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            messages.append(
                json.loads(self.rfile.read(int(self.headers["Content-Length"])))["message"]
            )
            self.send_response(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"json://127.0.0.1:{server.server_port}/", messages
        finally:
            server.shutdown()


def stats(dev, *words):
    return dev.run("stats", *words, "--since", "30m", "-o", "json").succeeded().record


def failing_sites(dev):
    return dev.run("status", "-o", "json").succeeded().record["ingress"]["failing_sites"]


def seconds(text):
    return datetime.fromisoformat(text).timestamp()


def assert_agrees(total, results):
    assert total["requests"] == pytest.approx(len(results), rel=0.02)
    assert total["errors"] == pytest.approx(sum(status >= 500 for status, _ in results), rel=0.02)
    percentiles = quantiles([ms for _, ms in results], n=100)
    for name, measured_ms in (("median", percentiles[49]), ("p95", percentiles[94])):
        bucket = bisect_right(BUCKETS_MS, total[f"response_{name}_ms"])
        assert abs(bucket - bisect_right(BUCKETS_MS, measured_ms)) <= 1, (name, measured_ms, total)


@pytest.mark.ci
async def test_after_a_restart_the_dashboard_explains_a_bad_release(tmp_path_factory):
    tmp_path = tmp_path_factory.mktemp("night")  # the path of a socket must be short
    terminal = new_terminal(tmp_path / "home")
    install_plugin(terminal.home / "plugins")
    with ExitStack() as stack:
        address, notifications = stack.enter_context(webhook())
        dev = stack.enter_context(dev_cluster(terminal, "runc", "--cells", "1"))
        second = stack.enter_context(router(dev, tmp_path, *free_ports(1), "access_log = false"))
        dev.run("config", "set", "alerts.to", address).succeeded()
        dev.run("image", "import", str(archive()), "--name", IMAGE, timeout_s=300).succeeded()
        push(dev, tmp_path / "shop", has_bug=False)
        until("the second router is ready", second.is_ready)
        dev_port = int(re.search(r"NAME\.localhost:(\d+)", dev.output)[1])

        with customers(dev_port, second.port) as results:
            until("release 1 has served", lambda: len(results) > 100, WAIT_S)
            pushed_at = time.time()
            push(dev, tmp_path / "shop", has_bug=True)
            deployed_at = time.time()
            until("a notification", lambda: "after release 2" in str(notifications), 2 * WAIT_S)
        checked = dev.run("status", "--check")
        assert checked.status == 1
        assert re.search(r"problem .* site shop: \d\d% .* after release 2", checked.out)
        results.append(get(second.port, "/kill"))
        until("the crash is recorded", lambda: stats(dev, "shop")["total"]["restarts"], WAIT_S)

        second.process.terminate()
        second.process.wait(WAIT_S)
        history = stats(dev, "shop")
        assert ("router-1", "UNREACHABLE") in [(e["node_id"], e["cause"]) for e in history["gaps"]]
        assert 0 not in [each["requests"] for each in history["points"]]
        dev.interrupt()
        dev = stack.enter_context(dev_cluster(terminal, "runc", "--cells", "1"))
        second.start()
        until("the second router is ready again", second.is_ready)

        [site] = until("the new leader finds the failure", lambda: failing_sites(dev), WAIT_S)
        assert pushed_at - 1 <= seconds(site["since"]) <= deployed_at + SAMPLE_S
        assert_agrees(stats(dev, "shop")["total"], results)
        await check_dashboard(dev, tmp_path, seconds(site["since"]))

        stranger = add_operator(dev, "bob", "blog")
        assert failing_sites(stranger) == []
        assert "not allowed" in stranger.run("stats", "project:default", "--since", "1h").err
        machine = stats(stranger, "cell-1")["total"]
        assert 0 < machine["disk_bytes"] < machine["disk_limit_bytes"]
        assert 0 < machine["cpu_peak_percent"] <= machine["cpu_limit_percent"]
        dev.run("app", "stop", "shop", timeout_s=WAIT_S).succeeded()
        until("a stopped app is no problem", lambda: not failing_sites(dev), WAIT_S)


async def check_dashboard(dev, directory, began_at):
    serving = dev.terminal.start("dashboard", "--print-url")
    began = f"since {datetime.fromtimestamp(began_at, UTC).astimezone():%Y-%m-%d %H:%M},"
    try:
        async with chromium(directory / "profile") as tab:
            await tab.resize(1280, 900)
            await tab.open(serving.stdout.readline().decode().strip())
            await tab.shows(
                "#alarms", began, "after release 2", "ZeroDivisionError", within_s=WAIT_S
            )
            await tab.shows("[aria-label=Apps]", "failing", within_s=WAIT_S)
            await tab.click("shop", "#alarms")
            await tab.shows("#own-problems", "of its requests fail")
            shown = ("release 2", "shop/0", "crash: ", "router router-1 has no samples")
            await tab.shows(".history", *shown, within_s=WAIT_S)
            await tab.drag(".chart svg", 0.3, 0.99)
            await tab.shows("main", "Back to live logs")
            await tab.shows(".logs", "Traceback", "in order", "ZeroDivisionError", within_s=WAIT_S)
            await tab.value("location.hash = '#/cell/cell-1'")
            await tab.until("/used [\\d.]+ [GT]B/.test(document.body.innerText)", WAIT_S)
            assert tab.complaints == []
    finally:
        serving.send_signal(signal.SIGINT)
        ended(serving)

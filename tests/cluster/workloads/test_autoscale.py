"""Autoscaling on a dev cluster, with real CPU load and real requests through the router."""

import re
import threading
from contextlib import contextmanager, suppress
from http.client import HTTPConnection, HTTPException

import pytest

from tests.cluster.dev import BEST_BACKEND
from tests.cluster.waiting import until

pytestmark = pytest.mark.long

WINDOWS = ("--scale-up-window", "5s", "--scale-down-window", "10s")
#: An instance uses a CPU for as long as its file exists.
WORKER = "trap 'exit 0' TERM; while :; do [ -e /tmp/$0 ] || sleep 0.5; done"
SERVER = "mkdir -p /tmp/www; echo ok >/tmp/www/index.html; exec httpd -f -p 8080 -h /tmp/www"


def row(dev, name):
    return dev.run("lrp", "show", name, "-o", "json").succeeded().records[0]["desired_lrp"]


def counts(dev):
    rows = dev.run("lrp", "ls", "-o", "json").succeeded().records
    found = {each["process_guid"]: each["instances"] for each in rows}
    return found["worker"], found["site"]


@contextmanager
def requests_to(dev, host, per_second):
    port, done = int(re.search(r"NAME\.localhost:(\d+)", dev.output)[1]), threading.Event()

    def send():
        while not done.wait(1 / per_second):
            connection = HTTPConnection("127.0.0.1", port, timeout=5)
            with suppress(OSError, HTTPException):
                connection.request("GET", "/", headers={"Host": host})
                connection.getresponse().read()
            connection.close()

    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield
    finally:
        done.set()
        sender.join()


@pytest.mark.root
@pytest.mark.timeout(300)
@pytest.mark.parametrize("dev", [BEST_BACKEND], indirect=True)
def test_lrps_scale_with_their_cpu_usage_and_their_requests(dev, request, tmp_path):
    for name in ("worker", "site"):
        request.addfinalizer(lambda name=name: dev.run("lrp", "rm", name))
    worker = ("worker", "--max-instances", "2", "--target-cpu", "8", *WINDOWS)
    dev.run("lrp", "run", *worker, "--", "sh", "-c", WORKER, "busy").succeeded()
    dev.run("lrp", "run", "site", "-p", "8080", "--", "sh", "-c", SERVER).succeeded()
    first = dev.run("lrp", "ps", "site", "-o", "json").succeeded().records[0]["instance_guid"]
    policy = ("--max-instances", "3", "--target-rps", "2", *WINDOWS)
    assert "site is autoscaled: 1-3" in dev.run("lrp", "scale", "site", *policy).succeeded().err
    spec = tmp_path / "site.yaml"
    spec.write_text(dev.run("lrp", "show", "site", "-o", "yaml").succeeded().out)

    dev.run("exec", "worker/0", "--", "touch", "/tmp/busy").succeeded()
    with requests_to(dev, "site.localhost", per_second=25):
        until("both are at their maximum", lambda: counts(dev) == (2, 3), 90)
        dev.run("plan", str(spec), "--exit-code").succeeded()
        assert "no change" in dev.run("apply", str(spec)).succeeded().err
        assert row(dev, "site")["instances"] == 3
        until("explain", lambda: "the maximum is 3" in dev.run("explain", "site").out, 30)
        assert "1-3" in dev.run("lrp", "ls").succeeded().out
    dev.run("exec", "worker/0", "--", "rm", "/tmp/busy").succeeded()
    until("both are at their minimum", lambda: counts(dev) == (1, 1), 90)

    story = dev.run("story", "worker").succeeded().out
    [explained, *_] = dev.run("explain", "worker", "-o", "json").succeeded().records
    assert explained["autoscale"]["last_step"]["to_instances"] == 1
    assert "autoscaled from 1 to 2 instances: CPU" in story
    assert "autoscaled from 2 to 1 instance: CPU" in story
    assert first in dev.run("lrp", "ps", "site", "-o", "json").succeeded().out
    assert "can change again" in dev.run("lrp", "scale", "site", "2").succeeded().err
    assert "autoscaled within 1-3" in dev.run("lrp", "scale", "site", "4").err
    dev.run("lrp", "scale", "site", "4", "--no-autoscale").succeeded()
    assert row(dev, "site")["instances"] == 4
    assert not row(dev, "site").get("autoscale")

"""Restarts, stops, changed secrets and earlier logs."""

import json
import re

import pytest

from tests.push.cluster import PushCluster
from tests.push.request_loop import no_failed_request

pytestmark = [pytest.mark.root, pytest.mark.cluster]

APP = """
import os, flask
print("started with", os.environ["MODE"], flush=True)
app = flask.Flask(__name__)
app.get("/")(lambda: os.environ.get("TOKEN", ""))
"""
FILES = {"app.py": APP, "requirements.txt": "flask\ngunicorn"}
LRP_WORDS = re.compile(r"(?i)\b(lrps?|revision|version \d)")


def set_token(cluster: PushCluster, value: bytes) -> str:
    return cluster.run("secret", "set", "api", "token=-", given=value).err


def test_an_app_can_be_restarted_stopped_and_started(cluster):
    procfile = "web: gunicorn app:app\nworker: sleep 1000"
    cluster.write("shop", {**FILES, "Procfile": procfile})
    assert "remains" not in set_token(cluster, b"first")
    output = cluster.push("shop", "-e", "MODE=a", "--secret", "api/token=TOKEN")
    assert "remains" not in cluster.run("secret", "set", "api", "other=-", given=b"unused").err
    stale = "shop/0, shop-worker/0. To apply the new one: diegod app restart shop -d default"
    assert stale in set_token(cluster, b"second")
    assert cluster.request("shop").body == b"first"
    with no_failed_request(cluster, "shop", "/"):
        output += cluster.run("app", "restart", "shop").err
    assert cluster.request("shop").body == b"second"

    output += cluster.run("app", "scale", "shop", "web=2").err
    output += cluster.run("app", "stop", "shop").err
    assert "shop" not in cluster.run("ps", "-o", "name").out
    assert "stopped" in cluster.run("app", "ls").out
    assert "started with a" in cluster.run("app", "logs", "shop").out
    refused = cluster.dev.run("app", "restart", "shop")
    assert (refused.status, "diegod app start shop" in refused.err) == (4, True)
    output += (pushed := cluster.push("shop", "-e", "MODE=b"))
    assert "diegod app start shop" in pushed
    set_token(cluster, b"third")
    started = cluster.run("app", "start", "shop", "-o", "json")
    assert json.loads(started.out)["processes"]["web"]["instances"] == 2
    assert {cluster.request("shop").body for _ in range(6)} == {b"third"}
    output += cluster.run("app", "stop", "shop", "--process", "worker").err
    assert cluster.request("shop").status == 200
    output += started.err + cluster.run("app", "show", "shop").out
    print(output)
    assert LRP_WORDS.findall(output) == []


def test_the_exception_of_a_failed_release_stays_visible(cluster):
    cluster.write("crash", FILES)
    failed = cluster.try_push("crash")
    assert "KeyError: 'MODE'" in failed.err.splitlines()[-1]
    assert "KeyError: 'MODE'" in cluster.run("app", "logs", "crash").err

    cluster.push("crash", "-e", "MODE=a")
    cluster.run("app", "env", "crash", "MODE=b")
    logs = cluster.run("app", "logs", "crash").out
    assert re.search(r"(?s)web/0 \(previous\) +\| started with a.*web/0 +\| started with b", logs)

    failed = cluster.dev.run("app", "env", "crash", "--unset", "MODE", timeout_s=120)
    print(failed.err)
    assert "KeyError: 'MODE'" in failed.err.splitlines()[-1]
    assert LRP_WORDS.findall(failed.err) == []
    logs = cluster.run("app", "logs", "crash").out
    assert "Traceback" in logs
    assert "KeyError: 'MODE'" in logs
    assert "started with b" in logs

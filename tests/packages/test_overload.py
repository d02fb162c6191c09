"""An overload slows the applications, and never the control plane."""

import json
import time
from contextlib import ExitStack

import pytest

from tests.stress.failover.cluster import MACHINES, DatabaseCluster

pytestmark = [pytest.mark.root, pytest.mark.cluster]

OVERLOAD_S = 300
#: Each runs in one container on every machine. The kernel kills `tail` at the memory limit.
LOADS = {
    "cpu": "for i in $(seq 40); do (while :; do :; done) & done; wait",
    "disk": "while :; do dd if=/dev/zero of=/tmp/file bs=1M count=200 conv=fsync; done",
    "memory": "while :; do head -c 1g /dev/zero | tail; done",
}


def test_overload_causes_no_election_missing_cell_or_fenced_database(site):
    cluster = DatabaseCluster(site)
    cluster.start_databases()
    operator = cluster.operator

    def records(command):
        return [*map(json.loads, operator.run(f"diegod {command} -o json").stdout.splitlines())]

    def state():
        [status] = records("status")
        databases = (row for name in cluster.volumes() for row in records(f"lrp ps {name}"))
        return {
            "term": status["bbs"]["term"],
            "brain": status["brain_id"],
            "cells": [(e["cell"]["state"], e["cell"]["incarnation"]) for e in records("cell ls")],
            "databases": [(row["instance_guid"], row["crash_count"]) for row in databases],
        }

    before = state()
    with ExitStack() as stack:
        for clients in cluster.clients.values():
            stack.enter_context(clients.running(MACHINES))
        for name, script in LOADS.items():
            spec = {
                "kind": "lrp",
                "process_guid": name,
                "instances": 3,
                "rootfs": "preloaded:busybox",
            }
            spec |= {"placement": {"max_per_cell": 1}, "memory_mb": 256}
            spec["action"] = {"run": {"path": "sh", "args": ["-c", script]}}
            operator.run("diegod apply - --detach", input=json.dumps(spec))
        for host in (site.hosts[name] for name in MACHINES):  # other software on the machines
            host.run("for i in $(seq 20); do systemd-run -q sh -c 'while :; do :; done'; done")
        time.sleep(OVERLOAD_S)
        running = [row for name in LOADS for row in records(f"lrp ps {name}")]
        assert [row["state"] for row in running].count("RUNNING") >= 2 * len(MACHINES)
        assert state() == before
        cluster.wait_for_writes()
    for name in MACHINES:
        journal = site.hosts[name].journal(100_000)
        assert "lease.lost" not in journal
        assert "write lease has expired" not in journal

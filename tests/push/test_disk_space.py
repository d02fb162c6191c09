"""Builds and old base images leave disk space for a database.

The tests share one cell with a small disk, whose first releases were stored by the previous release
of diegod. They run in order.
"""

import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from threading import Event

import pytest

from diegod.models.cluster.disk_reserves import build_reserve_bytes, pull_reserve_bytes
from tests.cluster.dev import await_ready, end_dev, start_dev
from tests.cluster.waiting import until
from tests.databases.databases import Databases
from tests.packages.releases import PREVIOUS_RELEASE, unpack_source
from tests.push.changing_bases import ChangingBase
from tests.push.cluster import minimal_push_cluster
from tests.small_disk import ext4, sampling_free_mb

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.timeout(1800)]

MIN_FREE_MB = 512
BUILD_RESERVE_MB = build_reserve_bytes(MIN_FREE_MB) >> 20
PULL_RESERVE_MB = pull_reserve_bytes(MIN_FREE_MB) >> 20
EARLIER_RELEASES = (1, 2, 3)
SERVER = {"requirements.txt": "", "Procfile": "web: python -m http.server $PORT"}
FIX = "(see diegod df), or enlarge"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory, old = tmp_path_factory.mktemp("disk"), tmp_path_factory.mktemp("release")
    unpack_source(PREVIOUS_RELEASE, old)
    environ = {
        "PYTHONPATH": f"{old}:{old}/plugins/runc",
        "DIEGOD_BBS__MIN_FREE_DISK_MB": str(MIN_FREE_MB),
        # A dev cluster cannot be restarted with an encrypted store.
        "DIEGOD_BBS__ENCRYPTION__ACTIVE_KEY": '""',
        "DIEGOD_BBS__ENCRYPTION__KEYS": "{}",
    }
    (directory / "home").mkdir()
    with (
        ext4(directory / "home/state", 5000),
        minimal_push_cluster(directory, 1, **environ) as earlier,
    ):
        assert "diegod 0.5" in earlier.dev.output
        python = ChangingBase(earlier.mirror, "python:3.13")
        for release in EARLIER_RELEASES:
            python.publish()
            earlier.write("site", SERVER | {"index.html": f"release {release}"})
            earlier.push("site")
        python.publish()
        earlier.dev.interrupt()
        dev = start_dev(earlier.dev.terminal.with_environ(PYTHONPATH=""), "runc")
        try:
            await_ready(dev)
            upgraded = replace(earlier, dev=dev)
            upgraded.await_text("site", "release 3")
            upgraded.await_text("packages", "Package: jq", "/apt/Packages")
            Databases(upgraded).run("create", "db", "-m", "256")
            Databases(upgraded).sql("db", "create table notes (note text)")
            yield upgraded
        finally:
            end_dev(dev)


def free_mb(cluster):
    return shutil.disk_usage(cluster.dev.directory).free >> 20


def cell_files(cluster, pattern):
    return list(cluster.dev.directory.glob(f"parts/cell-1/data/{pattern}"))


@contextmanager
def leaving_free(cluster, size_mb):
    """Delete what the cell could delete, and use the rest of the disk as a large volume would."""
    cluster.run("image", "prune")
    cluster.run("df", "--prune", "build-caches")
    filler = cluster.dev.directory.with_name("filler")
    subprocess.run(["fallocate", f"-l{free_mb(cluster) - size_mb}M", filler], check=True)
    try:
        yield
    finally:
        filler.unlink()


@contextmanager
def database_unharmed(cluster):
    """Check that each commit succeeds during the block, and that the disk is never full."""
    finished = Event()

    def commit():
        insert = "insert into notes select md5(x::text) from generate_series(1, 500) x;"
        while not finished.is_set():
            Databases(cluster).sql("db", f"{insert} select pg_sleep(0.05);" * 20)

    with ThreadPoolExecutor() as pool, sampling_free_mb(cluster.dev.directory) as samples:
        committing = pool.submit(commit)
        try:
            yield
        finally:
            finished.set()
        committing.result()
    print(f"at least {min(samples)} MB were free", file=sys.stderr)
    assert min(samples) > 0


def push_with_hook(cluster, script):
    cluster.write("greedy", SERVER | {"bin/pre_compile": f"#!/bin/sh\n{script}\n"})
    return cluster.try_push("greedy")


def assert_out_of_disk(done):
    assert done.status, done.err
    assert f"a build must leave {BUILD_RESERVE_MB} MB" in done.err, done.err
    assert FIX in done.err


def test_superseded_bases_are_evicted_and_each_rollback_works_without_the_registry(cluster):
    def unpacked():
        names = (each["image"] for each in cluster.run("image", "ls", "-a", "-o", "json").records)
        return sum("python" in name or "/base" in name for name in names)

    until("only the bases of the app and the index remain", lambda: unpacked() == 2, 90)
    for release in EARLIER_RELEASES:
        cluster.run("app", "rollback", "site", "--to", str(release))
        cluster.await_text("site", f"release {release}")
    until("the bases of the rollbacks are evicted", lambda: unpacked() == 2, 90)


def test_a_rollback_needs_no_space_for_an_unpacked_base(cluster):
    for text in ("first", "second"):
        cluster.write("site", {"index.html": text})
        cluster.push("site")
    with leaving_free(cluster, PULL_RESERVE_MB + 60):
        cluster.run("app", "rollback", "site")
    cluster.await_text("site", "first")


@pytest.mark.parametrize(
    "script",
    [
        "cat /dev/zero > /tmp/scratch",
        "cat /dev/zero > $DIEGOD_CACHE/download",
        "for each in 1 2 3 4; do cat /dev/zero > $DIEGOD_IMAGE_ROOT/$each & done; wait",
        "fallocate --posix -l 10G /tmp/scratch; sleep 5",
        "head -c 600M /dev/zero > $DIEGOD_IMAGE_ROOT/fits-only-once",
    ],
    ids=["scratch", "cache", "output", "preallocation", "packing"],
)
def test_a_build_is_stopped_while_the_database_commits(cluster, script):
    with leaving_free(cluster, BUILD_RESERVE_MB + 900), database_unharmed(cluster):
        assert_out_of_disk(push_with_hook(cluster, script))
        until("its files are deleted", lambda: free_mb(cluster) > BUILD_RESERVE_MB + 700, 60)


def test_a_build_is_stopped_after_a_restart_of_the_cell(cluster):
    script = "mkfifo $DIEGOD_CACHE/start; cat $DIEGOD_CACHE/start /dev/zero > /tmp/scratch"
    pattern = "builds/caches/*/in-use/*/*/builder/start"
    with leaving_free(cluster, BUILD_RESERVE_MB + 900), ThreadPoolExecutor() as pool:
        pushing = pool.submit(push_with_hook, cluster, script)
        [start] = until("the build waits", lambda: cell_files(cluster, pattern), 120)
        cluster.run("dev", "kill", "cell-1")
        cluster.run("dev", "start", "cell-1")
        cluster.run("task", "run", "--rm", "true")
        with database_unharmed(cluster):
            os.close(os.open(start, os.O_WRONLY))
            assert_out_of_disk(pushing.result())


def test_a_build_does_not_start_without_spare_space(cluster):
    with leaving_free(cluster, BUILD_RESERVE_MB - 100):
        done = push_with_hook(cluster, "echo the hook runs")
    assert_out_of_disk(done)
    assert "the hook runs" not in done.err


def test_a_build_gets_the_space_of_another_apps_cache(cluster):
    with leaving_free(cluster, BUILD_RESERVE_MB + 1400):
        push_with_hook(cluster, "head -c 800M /dev/zero > $DIEGOD_CACHE/download").succeeded()
        grow = "for each in $(seq 18); do head -c 50M /dev/zero >> /tmp/scratch; sleep 0.5; done"
        cluster.write("site", {"bin/pre_compile": f"#!/bin/sh\n{grow}\n"})
        cluster.push("site")


def test_the_pull_of_a_base_is_stopped_while_the_database_commits(cluster):
    ChangingBase(cluster.mirror, "python:3.13", (110_000_000, 1_200_000_000)).publish()
    with leaving_free(cluster, PULL_RESERVE_MB + 900), database_unharmed(cluster):
        done = push_with_hook(cluster, "true")
    assert done.status, done.err
    assert "the cell's disk is full" in done.err, done.err
    assert FIX in done.err

"""The disk usage of the README's app and database in a year: `make bench ARGS='disk_year [MB]'`.

Each of 20 pushes gets a new base image, which is the worst case for 20 retained releases. Every
fifth time, `db update` gets one too. The registry has only the newest bases. Finally, the app is
rolled back to each retained release. MB is the size of the data directory's file system.

A volume has 2 GB of incompressible data. Before each push, a tenth of it changes and it gets a
local backup. The run fails if a command fails, or if the newest backup cannot be restored.
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path

from diegod.models.limits import APP_RELEASES_KEPT
from tests.cluster import ready_program
from tests.push import packages
from tests.push.changing_bases import PYTHON_BYTES, ChangingBase
from tests.push.cluster import PushCluster, minimal_push_cluster
from tests.push.database_packages import BASE_IMAGE
from tests.repo import tree
from tests.small_disk import ext4, sampling_free_mb

#: The minimum server's disk, without the operating system.
_DISK_MB = 22_500
_CHANGES = 20
_CHANGES_PER_DATABASE_UPDATE = 5
_DATA_FILES = 20
_WRITE = "for n in $(seq {} {}); do head -c 104857600 /dev/urandom >/data/$n || exit; done; sync"


def main(disk_mb: int) -> bool:
    packages.add_pypi("flask", "gunicorn", "psycopg[binary]")
    with tempfile.TemporaryDirectory() as name:
        (home := Path(name, "home")).mkdir()
        try:
            with (
                ext4(home / "state", disk_mb) as disk,
                minimal_push_cluster(Path(name), 1, DIEGOD_BBS__MIN_FREE_DISK_MB="512") as cluster,
            ):
                print(f"the cluster and the package index use {_used_mb(disk)} MB", flush=True)
                return _measure(cluster, disk)
        finally:
            ready_program.close()


def _measure(cluster: PushCluster, disk: Path) -> bool:
    python = ChangingBase(cluster.mirror, "python:3.13", PYTHON_BYTES)
    debian = ChangingBase(cluster.mirror, BASE_IMAGE)
    shutil.copytree(tree.ROOT / "docs/examples/visits", cluster.sources / "visits")
    cluster.run("volume", "create", "data", "--size", "2200")
    _write(cluster, 1, _DATA_FILES)
    pushed, passed = 0, True
    for change in range(_CHANGES + 1):
        if change % _CHANGES_PER_DATABASE_UPDATE == 0:
            debian.publish()
            passed &= _step(cluster, disk, "db", "update" if change else "create", "db")
        first = change * 2 % _DATA_FILES + 1
        _write(cluster, first, first + 1)
        passed &= _step(cluster, disk, "backup", "now")
        python.publish()
        cluster.write("visits", {"version": str(change)})
        if not _step(cluster, disk, "push", str(cluster.sources / "visits"), "--db", "db"):
            break
        pushed += 1
    print(cluster.run("df").out, cluster.dev.run("status").out, f"{pushed} pushes", flush=True)
    # Each rollback is a release, which displaces the oldest one.
    for release in range(max(1, pushed - APP_RELEASES_KEPT + 1), pushed):
        if _step(cluster, disk, "app", "rollback", "visits", "--to", str(release)):
            cluster.await_text("visits", "visits")
        else:
            passed = False
    print(cluster.run("volume", "backups", "data").out, flush=True)
    passed &= _step(cluster, disk, "volume", "restore", "data", "--as", "restored")
    mounts = ("-v", "data:/a:ro", "-v", "restored:/b:ro")
    passed &= _step(cluster, disk, "task", "run", "--rm", *mounts, "--", "diff", "-r", "/a", "/b")
    return passed and pushed > _CHANGES


def _write(cluster: PushCluster, first: int, last: int) -> None:
    task = ("task", "run", "--rm", "-v", "data:/data", "--", "sh", "-c", _WRITE.format(first, last))
    cluster.run(*task)


def _step(cluster: PushCluster, disk: Path, *command: str) -> bool:
    """Run a command, print the disk usage, and return whether it succeeded."""
    with sampling_free_mb(disk) as free_mb:
        done = cluster.dev.run(*command, timeout_s=1200)
    sizes = f"used {_used_mb(disk):6} MB   free {free_mb[-1]:6} MB   least {min(free_mb):6} MB"
    print(f"{' '.join(map(os.path.basename, command)):<30} {sizes}", flush=True)
    if done.status:
        print(*done.err.splitlines()[-3:], sep="\n", flush=True)
    return not done.status


def _used_mb(disk: Path) -> int:
    return shutil.disk_usage(disk).used >> 20


if __name__ == "__main__":
    sys.exit(0 if main(int(sys.argv[1]) if sys.argv[1:] else _DISK_MB) else "disk_year has failed")

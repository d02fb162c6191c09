"""The disk usage of the README's app and database in a year: `make bench ARGS='disk_year [MB]'`.

Each of 20 pushes gets a new base image, which is the worst case for 20 retained releases. Every
fifth time, `db update` gets one too. The registry has only the newest bases. Finally, the app is
rolled back to each retained release. MB is the size of the data directory's file system.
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


def main(disk_mb: int) -> None:
    packages.add_pypi("flask", "gunicorn", "psycopg[binary]")
    with tempfile.TemporaryDirectory() as name:
        (home := Path(name, "home")).mkdir()
        try:
            with (
                ext4(home / "state", disk_mb) as disk,
                minimal_push_cluster(Path(name), 1, DIEGOD_BBS__MIN_FREE_DISK_MB="512") as cluster,
            ):
                print(f"the cluster and the package index use {_used_mb(disk)} MB", flush=True)
                _measure(cluster, disk)
        finally:
            ready_program.close()


def _measure(cluster: PushCluster, disk: Path) -> None:
    python = ChangingBase(cluster.mirror, "python:3.13", PYTHON_BYTES)
    debian = ChangingBase(cluster.mirror, BASE_IMAGE)
    shutil.copytree(tree.ROOT / "docs/examples/visits", cluster.sources / "visits")
    pushed = 0
    for change in range(_CHANGES + 1):
        if change % _CHANGES_PER_DATABASE_UPDATE == 0:
            debian.publish()
            _step(cluster, disk, "db", "update" if change else "create", "db")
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
    main(int(sys.argv[1]) if sys.argv[1:] else _DISK_MB)

"""Replicated volumes with real containers and btrfs. The stress tests add databases."""

import shutil
import subprocess
import time
from pathlib import Path

import pytest

from diegod.cellruntime.volumes.btrfs.support import host_problem
from diegod.models.replication.timing import SNAPSHOT_EVERY_S
from tests.backups.restic_files import create_repository
from tests.cluster.dev import dev_cluster
from tests.cluster.waiting import until

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.timeout(400),
    pytest.mark.skipif(bool(host_problem("")), reason="needs btrfs"),
]

WRITER = (
    "echo start >>/d/log; trap 'echo stop >>/d/log; exit 0' TERM; "
    "while :; do date +%s >>/d/times; sleep 0.1; done"
)


def volume(dev):
    return dev.run("volume", "ls", "-o", "json").succeeded().records[0]["volume"]


def directory(dev):
    return volume(dev)["folders"][0]


def wait_for_replica(dev):
    def states():
        return [each["state"] for each in directory(dev)["replication"]["replicas"]]

    until("one replica is current", lambda: states() == ["CURRENT"], 90)


def wait_for_instance(dev, *, not_on=""):
    def cell():
        rows = dev.run("lrp", "ps", "db", "-o", "json").succeeded().records
        is_running = [each["state"] for each in rows] == ["RUNNING"]
        return is_running and rows[0]["cell_id"] != not_on and rows[0]["cell_id"]

    return until("the instance runs", cell, 90)


def shell(dev, line):
    return dev.run("task", "run", "--rm", "-v", "data:/d", "--", "sh", "-c", line)


def start(dev, *options):
    dev.run("volume", "create", "data", "--size", "16", *options).succeeded()
    dev.run("lrp", "run", "db", "-v", "data:/d", "--", "sh", "-c", WRITER).succeeded()
    return directory(dev)["cell_id"]


def test_a_frozen_agent_is_fenced_and_its_writes_are_set_aside(terminal):
    with dev_cluster(terminal, "runc") as dev:
        old = start(dev, "--replicas", "2", "--max-loss", "2m")
        dev.run("task", "run", "--detach", "-v", "data:/d", "--", "sh", "-c", WRITER).succeeded()
        until("the task writes", lambda: shell(dev, "cat /d/log").out.count("start") == 2, 60)
        wait_for_replica(dev)
        dev.run("dev", "pause", old).succeeded()
        wait_for_instance(dev, not_on=old)
        survived = shell(dev, "cat /d/times").succeeded().out.split()
        assert f"failed over from {old}" in dev.run("status").out

        dev.run("dev", "start", old).succeeded()
        [aside] = until("the old data is listed", lambda: volume(dev)["set_aside"], 60)
        written = Path(aside["path"], "times").read_text().split()
        common = next(
            n for n, pair in enumerate(zip(written, survived, strict=False)) if pair[0] != pair[1]
        )
        assert common > 0
        assert max(written) < survived[common]
        dev.run("volume", "discard", "data", aside["id"], "-y").succeeded()
        until("the old data is deleted", lambda: not Path(aside["path"]).exists(), 60)
        wait_for_replica(dev)


def test_a_conversion_and_planned_moves_lose_nothing(terminal):
    with dev_cluster(terminal, "runc", "--cells", "3") as dev:
        first = start(dev)
        shell(dev, "head -c 20000000 /dev/urandom >/d/large").succeeded()
        assert "raise --size" in dev.run("volume", "update", "data", "--replicas", "2", "-y").err
        assert shell(dev, "cat /d/log").out == "start\n"
        dev.run("volume", "update", "data", "--replicas", "2", "--size", "32", "-y").succeeded()
        wait_for_replica(dev)
        assert "quota exceeded" in shell(dev, "exec 2>&1; cat /d/large >/d/x; rm /d/x").out

        dev.run("cell", "drain", first, timeout_s=120).succeeded()
        second = wait_for_instance(dev, not_on=first)
        dev.run("cell", "uncordon", first).succeeded()
        dev.run("volume", "move", "data", first, "-y", timeout_s=120).succeeded()
        assert wait_for_instance(dev, not_on=second) == first
        wait_for_replica(dev)
        assert shell(dev, "cat /d/log").out.split() == ["start", "stop"] * 3 + ["start"]
        assert not volume(dev)["set_aside"]

        dev.run("lrp", "rm", "db", "-y").succeeded()
        dev.run("volume", "rm", "data", "-y").succeeded()
        start(dev, "--replicas", "2")  # the deleted primary must not fence this namesake
        dev.run("dev", "kill", first).succeeded()
        dev.run("dev", "start", first).succeeded()
        dev.run("volume", "undelete", "data", "--as", "old").succeeded()
        read = "task", "run", "--rm", "-v", "old:/d", "--", "cat", "/d/log"
        assert dev.run(*read).succeeded().out.split() == ["start", "stop"] * 4
        assert shell(dev, "cat /d/log").out == "start\n"
        dev.run("lrp", "rm", "db", "-y").succeeded()
        for name in ("data", "old"):
            dev.run("volume", "rm", name, "-y").succeeded()
        dev.run("df", "--prune", "set-aside-volumes", "-y").succeeded()
        until(
            "all copies are deleted",
            lambda: not any(dev.directory.glob("parts/*/data/volumes/.pool*")),
            60,
        )


def test_both_kinds_of_backup_read_a_snapshot_and_can_be_restored(terminal, tmp_path):
    own = "--repository", "own", "--folder", "shared"
    with dev_cluster(terminal, "runc") as dev:
        start(dev, "--replicas", "2")
        create_repository(dev.directory / "parts/shared/domain-default/restic", "pw")
        dev.run("secret", "set", "own", "RESTIC_PASSWORD=-", given=b"pw").succeeded()
        dev.run(
            "volume", "backup", "data", *own, "--before", "echo own >/d/dump", timeout_s=120
        ).succeeded()
        shell(dev, "echo automatic >/d/dump").succeeded()
        (repository := tmp_path / "repository").mkdir()
        dev.run(
            "backup", "setup", str(repository), "--recovery-file", "recovery", timeout_s=120
        ).succeeded()
        dev.run("backup", "now", timeout_s=120).succeeded()
        backup = directory(dev)["backup"]
        assert (backup["problem"], backup["inconsistency"], backup["pause_ms"]) == ("", "", 0)

        dev.run("lrp", "stop", "db").succeeded()
        for source, dump in ((own, "own\n"), ((), "automatic\n")):
            dev.run("volume", "restore", "data", *source, timeout_s=120).succeeded()
            assert shell(dev, "cat /d/dump").out == dump
        wait_for_replica(dev)
        assert not volume(dev)["set_aside"]


def test_a_store_from_before_a_move_does_not_bring_back_the_old_data(terminal):
    with dev_cluster(terminal, "runc") as dev:
        start(dev, "--replicas", "2", "--cell", "cell-1")
        wait_for_replica(dev)
        dev.run("bbs", "snapshot", "save", "store.backup").succeeded()
        dev.run("volume", "move", "data", "cell-2", "-y", timeout_s=120).succeeded()
        shell(dev, "echo after the backup >/d/rows").succeeded()

        member = dev.directory / "parts/bbs-1"
        dev.run("dev", "kill", "bbs-1").succeeded()
        shutil.rmtree(member / "data")
        config = "--config", str(member / "diegod.toml")
        dev.run("bbs", "snapshot", "restore", "store.backup", *config).succeeded()
        dev.run("dev", "start", "bbs-1").succeeded()
        wait_for_replica(dev)
        assert shell(dev, "cat /d/rows").out == "after the backup\n"
        assert wait_for_instance(dev, not_on="cell-1") == "cell-2"
        assert not volume(dev)["set_aside"]


def test_a_promoted_volume_is_as_writable_as_its_primary_was(terminal):
    """The replica has one large extent where the primary has many, so a hole frees less there."""
    with dev_cluster(terminal, "runc") as dev:
        dev.run("cell", "cordon", "cell-2").succeeded()
        start(dev, "--replicas", "2", "--cell", "cell-1")
        shell(dev, "for i in $(seq 12); do head -c 1m /dev/urandom >>/d/a; sync; done").succeeded()
        dev.run("cell", "uncordon", "cell-2").succeeded()
        wait_for_replica(dev)
        assert "would work now" in dev.run("status").out
        [live] = dev.directory.glob("parts/cell-1/data/volumes/.pool/*/*/live/data")
        subprocess.run(["fallocate", "-p", "-o", "0", "-l", "11M", live / "a"], check=True)
        subprocess.run(["sync", "-f", live], check=True)
        shell(dev, "head -c 8m /dev/urandom >/d/b; sync").succeeded()
        dev.run("volume", "move", "data", "cell-2", "-y", timeout_s=120).succeeded()
        shell(dev, "head -c 2m /dev/urandom >/d/c && sync").succeeded()
        assert "quota exceeded" in shell(dev, "exec 2>&1; cat /d/b >/d/x; rm /d/x").out

        shell(dev, "rm /d/[abc]; sync; head -c 12m /dev/urandom >/d/a; sync").succeeded()
        [live] = dev.directory.glob("parts/cell-2/data/volumes/.pool/*/*/live/data")
        subprocess.run(["fallocate", "-p", "-o", "4096", "-l", "11M", live / "a"], check=True)
        refill = "head -c 9m /dev/urandom >/d/b && sync || { rm /d/b; sync; false; }"
        until("the primary can use the space of a hole", lambda: shell(dev, refill).status == 0, 60)

        rejected = dev.run("volume", "update", "data", "--size", "900g")
        assert (rejected.status, "can grow to at most" in rejected.err) == (4, True)
        dev.run("volume", "update", "data", "--size", "20").succeeded()
        wait_for_replica(dev)
        dev.run("cell", "cordon", "cell-1").succeeded()
        until("a problem", lambda: "cell cell-1 is cordoned" in dev.run("status", "--check").out)
        assert "would NOT work now" in dev.run("status").out
        revision = volume(dev)["provenance"]["revision"]
        time.sleep(SNAPSHOT_EVERY_S)
        assert volume(dev)["provenance"]["revision"] == revision


def test_a_primary_that_was_rolled_back_does_not_overwrite_its_replica(terminal, tmp_path):
    with dev_cluster(terminal, "runc") as dev:
        start(dev, "--replicas", "2", "--cell", "cell-1")
        wait_for_replica(dev)
        image = dev.directory / "parts/cell-1/data/volumes/.pool.img"
        pool = image.with_suffix("")
        script = 'fsfreeze -f "$1"; cp --sparse=always "$1.img" "$2"; fsfreeze -u "$1"'
        subprocess.run(["sh", "-c", script, "sh", pool, tmp_path / "disk"], check=True)
        shell(dev, "echo new row >/d/rows").succeeded()
        received = "parts/cell-2/data/volumes/.pool/*/*/snapshots/*/data/rows"
        until("the replica has the row", lambda: any(dev.directory.glob(received)))
        time.sleep(2 * SNAPSHOT_EVERY_S)

        dev.run("dev", "kill", "bbs-1").succeeded()  # no failover is possible meanwhile
        dev.run("dev", "kill", "cell-1", "--machine").succeeded()
        subprocess.run(["umount", "--lazy", pool], check=False)
        shutil.move(tmp_path / "disk", image.with_suffix(".old"))
        image.with_suffix(".old").replace(image)
        for part in ("bbs-1", "cell-1"):
            dev.run("dev", "start", part).succeeded()

        [aside] = until("the newer data is listed", lambda: volume(dev)["set_aside"], 90)
        assert (aside["cell_id"], aside["is_rollback"]) == ("cell-2", True)
        assert Path(aside["path"], "rows").read_text() == "new row\n"
        checked = dev.run("status", "--check")
        assert (checked.status, "was rolled back" in checked.out) == (1, True)
        wait_for_replica(dev)


def test_an_app_owns_its_empty_plain_and_replicated_volumes(terminal):
    with dev_cluster(terminal, "runc") as dev:
        for name, replicas in (("plain", "1"), ("replicated", "2")):
            dev.run("volume", "create", name, "--size", "16", "--replicas", replicas).succeeded()
            (terminal.home / "task.yaml").write_text(
                f"kind: task\ntask_guid: {name}\napp: shop\nrootfs: preloaded:busybox\n"
                f"volume_mounts: [{{path: /app/media, volume: {name}}}]\n"
                "action: {run: {path: touch, args: [/app/media/a], user: nobody}}\n"
            )
            dev.run("apply", "task.yaml").succeeded()
            dev.run("task", "wait", name).succeeded()

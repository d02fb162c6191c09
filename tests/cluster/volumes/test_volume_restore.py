"""A mistake in a volume is undone from its backups, and the newer files stay recoverable."""

import re
import shlex
import time
from datetime import timedelta

import pytest

from diegod import sdk
from tests.backups.restic_files import create_repository
from tests.cluster.dev import dev_cluster
from tests.cluster.terminal import new_terminal, use_in_process
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.timeout(300)]

OWN = ("--repository", "own", "--folder", "shared")
SERVICE = "trap 'exit 0' TERM; while :; do sleep 0.1; done"


@pytest.fixture(scope="module")
def dev(tmp_path_factory):
    terminal = new_terminal(tmp_path_factory.mktemp("restore") / "home")
    with dev_cluster(terminal, "runc", "--cells", "1") as dev, use_in_process(terminal):
        yield dev


def run(dev, *words):
    return dev.run(*words, timeout_s=120).succeeded()


def shell(volume, script):
    with sdk.connect() as cluster:
        done = cluster.run("preloaded:busybox", script, volumes={"/d": volume}, check=True)
    return done.stdout.split()


def printed_command(done):
    """Return the arguments of the last command that a message suggests."""
    return shlex.split(re.findall(r": diegod (.*)", done.err)[-1])


def test_a_deleted_upload_returns_while_the_app_runs(dev):
    run(dev, "volume", "create", "uploads", "--size", "10")
    run(dev, "lrp", "run", "web", "-v", "uploads:/d", "--", "sh", "-c", SERVICE)
    shell("uploads", "echo old >/d/photo; chown 33 /d/photo")
    assert "lost with that disk" in run(dev, "volume", "backup", "uploads").err
    shell("uploads", "rm /d/photo; echo new >/d/later")
    time.sleep(1)
    run(dev, "volume", "backup", "uploads")

    listed = run(dev, "volume", "backups", "uploads")
    assert ("disk of cell-1" in listed.out, "lost with" in listed.err) == (True, True)
    moment = listed.out.splitlines()[-2].split()[1]
    in_use = dev.run("volume", "restore", "uploads", "--to", moment)
    assert (in_use.status, "--as NEW" in in_use.err) == (4, True)
    beside = run(dev, "volume", "restore", "uploads", "--to", moment, "--as", "old")
    assert f"as of {moment}" in beside.err
    run(dev, *(each.replace("FILE", "photo") for each in printed_command(beside)))
    assert shell("uploads", "cat /d/*; stat -c %u /d/photo") == ["new", "old", "33"]
    assert dev.run("volume", "restore", "uploads", "--as", "old").status == 4
    assert "on the disk of cell-1" in run(dev, "volume", "show", "uploads").out


def test_the_sdk_restores_in_place_beside_and_from_another_volume(dev):
    for name in ("orders", "unused"):
        run(dev, "volume", "create", name, "--size", "10")
    shell("orders", "touch /d/monday")
    with sdk.connect() as cluster:
        monday = cluster.volume_backup("orders")
        assert (monday.cell_id, cluster.volume_backups("orders")[-1]) == ("cell-1", monday)
        shell("orders", "touch /d/tuesday")
        with pytest.raises(sdk.DomainError, match="no backup from before"):
            cluster.volume_restore("orders", "copy", to=timedelta(days=1))
        assert cluster.volume_restore("orders", "copy", to=monday.taken_at) == monday
        cluster.volume_restore("unused", source="orders", snapshot=monday.id)
        assert shell("copy", "ls /d; touch /d/other") == shell("unused", "ls /d") == ["monday"]
        cluster.volume_restore("copy", source="orders", snapshot=monday.id)
        assert shell("copy", "ls /d") == ["monday"]
        with pytest.raises(sdk.DomainError, match="is not lost"):
            cluster.volume_recover("orders")
    restored = run(dev, "volume", "restore", "orders", "--snapshot", monday.short_id)
    assert shell("orders", "ls /d") == ["monday"]
    run(dev, *printed_command(restored))
    assert shell("orders", "ls /d") == ["monday", "tuesday"]


def test_a_restore_from_an_own_repository_retains_the_newer_files(dev):
    repository = dev.directory / "parts/shared/domain-default/restic"
    create_repository(repository, "pw")
    dev.run("secret", "set", "own", "RESTIC_PASSWORD=-", given=b"pw").succeeded()
    run(dev, "volume", "create", "notes", "--size", "10")
    shell("notes", "echo 1 >/d/a; echo 1 >/d/b")
    run(dev, "volume", "backup", "notes", *OWN)
    run(dev, "volume", "backup", "notes", *OWN, "--only", "a")
    shell("notes", "echo 2 >/d/a; echo 2 >/d/b")
    rows = run(dev, "volume", "backups", "notes", *OWN).out.splitlines()[1:]
    complete, partial = (("volume", "restore", "notes", *OWN, "--to", x.split()[1]) for x in rows)

    for command, restored in ((partial, ["1", "2"]), (complete, ["1", "1"])):
        done = run(dev, *command)
        assert shell("notes", "cat /d/*") == restored
        run(dev, *printed_command(done))
        assert shell("notes", "cat /d/*") == ["2", "2"]
    run(dev, *partial, "--as", "notes-old")
    assert shell("notes-old", "ls -A /d; cat /d/*") == ["a", "1"]

    for index in (repository / "index").iterdir():  # restic would retry a missing data file
        index.unlink()
    assert [dev.run(*complete, *more).status for more in ((), ("--as", "failed"))] == [1, 1]
    assert shell("notes", "cat /d/*") == ["2", "2"]
    for flags in ((), ("--deleted",)):
        assert "failed" not in run(dev, "volume", "ls", *flags).out


def test_local_backups_stay_on_their_cell_and_recovery_uses_the_offsite_one(terminal, tmp_path):
    with dev_cluster(terminal, "runc") as dev, use_in_process(terminal), sdk.connect() as cluster:
        run(dev, "volume", "create", "data", "--size", "10", "--cell", "cell-1")
        shell("data", "touch /d/offsite")
        (vault := tmp_path / "vault").mkdir()
        run(dev, "backup", "setup", str(vault), "--recovery-file", "recovery")
        shell("data", "touch /d/local")
        local = cluster.volume_backup("data")
        run(dev, "volume", "move", "data", "cell-2", "-y")

        rejected = dev.run("volume", "restore", "data", "--to", "now")
        assert (rejected.status, "only on cell-1" in rejected.err) == (4, True)
        cluster.volume_restore("data", "moved", snapshot=local.id)
        assert shell("moved", "ls /d") == ["local", "offsite"]
        assert "--to now" in run(dev, "volume", "restore", "data", "--as", "default").err
        assert shell("default", "ls /d") == ["offsite"]

        run(dev, "dev", "kill", "cell-2", "--machine")
        until("the loss", lambda: "(missing)" in dev.run("volume", "ls").out)
        assert cluster.volume_recover("data")
        assert shell("data", "ls /d") == ["offsite"]

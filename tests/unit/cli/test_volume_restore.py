"""What `diegod volume restore` rejects, and what it does if the newer files cannot be retained."""

import pytest

from diegod.deploy.volumes import repositories
from diegod.models.errors import DomainError, Reason
from diegod.specs.volume_snapshots import VolumeSnapshot
from diegod.v1.record_pb2 import Volume, VolumeFolder, VolumeRefill
from diegod.v1.secret_pb2 import GetSecretReply, ListSecretsReply, Secret
from diegod.v1.volume_pb2 import ListVolumesReply


@pytest.fixture
def status(cluster):
    reply, folder = ListVolumesReply(), VolumeFolder(cell_id="c1", folder_id="f1")
    cluster.calls = {"VolumeService/List": reply}
    cluster.streams = {"CellService/List": []}
    volume = Volume(name="data", domain="shop", folders=[folder])
    return reply.volumes.add(volume=volume, gets_local_backups=True)


@pytest.mark.parametrize(
    "flags",
    [
        ("--as", ""),
        ("--to", ""),
        ("--to", "1h", "--snapshot", "ab"),
        ("--from", "other", "--as", "new"),
        ("--from", "a/b"),
        ("--snapshot", "newest"),
    ],
)
def test_invalid_options_send_no_request(run, cluster, flags):
    assert (run("volume", "restore", "data", *flags).status, cluster.requests) == (2, [])


@pytest.mark.parametrize("flags", [(), ("--repository", "own"), ("--from", "other")])
def test_a_database_that_would_replay_its_wal_is_rejected(run, cluster, status, flags):
    status.volume.name = "db_orders_shop"
    status.lrps.append("orders")
    secret = Secret(name="db_orders", domain="shop", keys=["postgres-17-debian-13", "repository"])
    cluster.calls["SecretService/List"] = ListSecretsReply(secrets=[secret])
    done = run("volume", "restore", "db_orders_shop", *flags)
    assert (done.status, "diegod db restore orders -d shop --to" in done.err) == (4, True)


def test_a_second_restore_does_not_replace_a_running_one(run, status):
    status.volume.folders[0].refill.CopyFrom(VolumeRefill(cell_id="c1", replace=True))
    done = run("volume", "restore", "data")
    assert (done.status, "is being refilled" in done.err) == (4, True)


@pytest.fixture
def partial_backup(cluster, monkeypatch):
    async def read_snapshots(*arguments):
        return [VolumeSnapshot("ab", 1.0, "shop", "data", "f1", "dump.sql", True, 1, {})]

    monkeypatch.setattr(repositories, "read_snapshots", read_snapshots)
    secret = Secret(keys=["RESTIC_PASSWORD", "RESTIC_REPOSITORY"])
    cluster.calls["SecretService/Get"] = GetSecretReply(versions=[secret])
    cluster.calls["TaskService/Desire"] = DomainError(Reason.FAILED, "the task was requested")
    return ("volume", "restore", "data", "--repository", "own")


def test_a_partial_restore_stops_if_its_local_backup_fails(run, cluster, status, partial_backup):
    cluster.streams["VolumeService/BackUp"] = [DomainError(Reason.FAILED, "the disk is full")]
    done = run(*partial_backup)
    assert (done.status, cluster.asked("TaskService/Desire")) == (1, [])
    assert "the disk is full" in done.err
    assert "without a copy" in run(*partial_backup, "--yes").err
    assert cluster.asked("TaskService/Desire")


def test_a_volume_with_a_driver_is_replaced_only_after_a_question(
    run, cluster, status, partial_backup, monkeypatch
):
    status.volume.driver, status.gets_local_backups = "nfs", False
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("typer.confirm", lambda *arguments, **options: False)
    done = run(*partial_backup)
    assert (done.status, cluster.asked("TaskService/Desire")) == (1, [])
    assert "without a copy" in done.err

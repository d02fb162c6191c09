"""A real database loses no acknowledged write while a client writes continuously."""

import os
import signal
import subprocess
import uuid
from pathlib import Path

import pytest

from tests.cluster.dev import Dev, dev_cluster
from tests.cluster.ledger import Database, Writer
from tests.cluster.leftovers import container_pids
from tests.cluster.terminal import Terminal
from tests.cluster.waiting import until
from tests.images import debian, redis

pytestmark = [pytest.mark.long, pytest.mark.root]

_PACKAGES = Path(__file__).parents[3] / ".cache/packages"


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> str:
    if reason := debian.lacking(_PACKAGES):
        pytest.skip(reason)
    folder = tmp_path_factory.mktemp("redis")
    redis.make(folder / "layout", "redis", _PACKAGES, folder)
    return f"oci:{folder}/layout:redis"


@pytest.mark.timeout(300)
@pytest.mark.parametrize("dev", ["runc"], indirect=True)
def test_no_acknowledged_row_is_lost(dev: Dev, image: str) -> None:
    dev.run("volume", "create", "ledger", "--size", "64").succeeded()
    database = Database(dev, "db")
    database.start("ledger", "--rootfs", image)
    client, cell_id = Writer(database), database.instance()["cell_id"]
    with client.writing():
        client.more()
        guid = database.instance()["instance_guid"]
        os.kill(container_pids(dev)[f"l-{guid}"], signal.SIGKILL)
        client.more()
        database.start("ledger", "--rootfs", image, version="2")
        client.more()
        dev.run("dev", "kill", cell_id).succeeded()
        client.more()  # the container keeps running
        dev.run("dev", "start", cell_id).succeeded()
        client.more()
        dev.run("dev", "kill", cell_id, "--machine").succeeded()
        until("the wait", lambda: "which is missing" in dev.run("explain", "db/0").out)
        dev.run("dev", "start", cell_id).succeeded()
        client.more()
    assert database.instance()["cell_id"] == cell_id
    assert database.missing(client.acknowledged) == []

    # Back up the running database with its own save command, and restore it on the other cell.
    (dev.terminal.home / "password").write_text("a password of restic")
    secret = f"RESTIC_PASSWORD=@{dev.terminal.home}/password"
    dev.run("secret", "set", "backups", secret).succeeded()
    repository = ("--repository", "backups", "--folder", "shared")
    told = dev.run("volume", "backup", "ledger", *repository, "--before", "redis-cli save")
    assert "restored and compared" in told.succeeded().out
    used = dev.run("volume", "restore", "ledger", *repository)
    assert (used.status, "diegod lrp stop db" in used.err) == (4, True)
    [other] = {"cell-1", "cell-2"} - {cell_id}
    dev.run("volume", "create", "copy", "--size", "64", "--cell", other).succeeded()
    dev.run("volume", "restore", "copy", "--from", "ledger", *repository).succeeded()
    restored = Database(dev, "db2")
    restored.start("copy", "--rootfs", image)
    assert restored.instance()["cell_id"] == other
    assert restored.missing(client.acknowledged) == []
    for name, volume in (("db", "ledger"), ("db2", "copy")):
        dev.run("lrp", "rm", "-y", name).succeeded()
        dev.run("volume", "rm", "-y", volume).succeeded()


def test_rows_survive_a_reboot(terminal: Terminal, image: str) -> None:
    """The simulated reboot removes processes, mounts and networks, and changes the boot id."""
    # Use a private mount namespace, so that no other process sees the new boot id.
    under = ("unshare", "--mount", "--propagation", "private")
    with dev_cluster(terminal, "runc", name="reboot", under=under) as dev:
        dev.run("volume", "create", "ledger", "--size", "64").succeeded()
        database = Database(dev, "db")
        database.start("ledger", "--rootfs", image)
        client, before = Writer(database), database.instance()
        with client.writing():
            client.more()
            dev.run("dev", "kill", before["cell_id"], "--machine", "--name", "reboot").succeeded()
            boot_id = terminal.home / "boot_id"
            boot_id.write_text(f"{uuid.uuid4()}\n")
            mount = ("mount", "--bind", str(boot_id), "/proc/sys/kernel/random/boot_id")
            subprocess.run(("nsenter", "-m", "-t", str(dev.process.pid), *mount), check=True)
            dev.run("dev", "start", before["cell_id"], "--name", "reboot").succeeded()
            client.more()
        after = database.instance()
        assert after["cell_id"] == before["cell_id"]
        assert after["instance_guid"] != before["instance_guid"]
        assert database.missing(client.acknowledged) == []

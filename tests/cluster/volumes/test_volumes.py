"""Volume data survives a crash, an update, and the failure of the agent or the cell."""

import os
import shutil
import signal
from typing import Any

import pytest
import tomlkit

from tests.cluster.dev import Dev
from tests.cluster.leftovers import container_pids
from tests.cluster.waiting import until

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.parametrize("dev", ["runc"], indirect=True),
]

MOUNT = "source=rows,target=/data"
WRITER = "echo started >>/data/log; trap 'exit 0' TERM; while :; do sleep 0.1; done"


def instances(dev: Dev) -> list[dict[str, Any]]:
    return dev.run("lrp", "ps", "-o", "json", "db").succeeded().records


def starts(dev: Dev) -> int:
    """Return the number of starts recorded in the volume, as another container reads it."""
    done = dev.run("task", "run", "--rm", "--mount", f"{MOUNT},readonly", "--", "cat", "/data/log")
    return len(done.succeeded().out.splitlines())


def run(dev: Dev, version: str) -> None:
    words = ("--mount", MOUNT, "-e", f"VERSION={version}", "--", "sh", "-c", WRITER)
    dev.run("lrp", "run", "db", *words).succeeded()


def test_volume_data_outlives_its_containers(dev: Dev) -> None:
    dev.run("volume", "create", "rows", "--size", "8").succeeded()
    run(dev, "1")
    [row] = instances(dev)
    cell_id = row["cell_id"]
    os.kill(container_pids(dev)[f"l-{row['instance_guid']}"], signal.SIGKILL)
    until("its restart", lambda: [each["crash_count"] for each in instances(dev)] == [1])
    until("it runs", lambda: [each["state"] for each in instances(dev)] == ["RUNNING"])
    assert starts(dev) == 2
    run(dev, "2")
    dev.run("dev", "kill", cell_id).succeeded()
    dev.run("dev", "start", cell_id).succeeded()
    assert starts(dev) == 3
    dev.run("dev", "kill", cell_id, "--machine").succeeded()
    until("the wait", lambda: "which is missing" in dev.run("explain", "db/0").out)
    refused = dev.run("volume", "rm", "-y", "rows")
    assert refused.status == 4
    assert "--accept-loss" in refused.err
    dev.run("dev", "start", cell_id).succeeded()
    until("it is back", lambda: [each["state"] for each in instances(dev)] == ["RUNNING"])
    assert instances(dev)[0]["cell_id"] == cell_id
    assert starts(dev) == 4
    [other] = {"cell-1", "cell-2"} - {cell_id}
    with dev.terminal.start("volume", "move", "-y", "rows", other) as moving:
        assert b"continues if you press Ctrl-C" in moving.stderr.readline()
        moving.send_signal(signal.SIGINT)
        moving.communicate()
    until(
        "it runs there",
        lambda: (
            [(each["state"], each["cell_id"]) for each in instances(dev)] == [("RUNNING", other)]
        ),
    )
    assert starts(dev) == 5
    stayed = dev.run("volume", "move", "rows", other).succeeded()  # no prompt, since nothing stops
    assert "stopped" not in stayed.err
    assert starts(dev) == 5
    refused = dev.run("volume", "rm", "-y", "rows")
    assert (refused.status, "volume rows is in use by LRP db" in refused.err) == (4, True)
    dev.run("lrp", "rm", "-y", "db").succeeded()
    remove_and_undelete(dev, other)


def remove_and_undelete(dev: Dev, cell_id: str) -> None:
    files = dev.directory / "parts" / cell_id / "data/volumes"
    way_back = dev.run("volume", "rm", "-y", "rows").succeeded().err.split("back: diegod ")[1]
    assert "rows" not in dev.run("volume", "ls").out
    dev.run("volume", "create", "rows", "--size", "8").succeeded()
    assert dev.run(*way_back.split()).status == 4
    dev.run("volume", "rm", "-y", "rows").succeeded()
    dev.run(*way_back.split(), "--as", "old").succeeded()
    until("its new name", lambda: '"old"' in next(files.glob("*/volume.json")).read_text())
    dev.run("volume", "rm", "-y", "old").succeeded()
    dev.run("volume", "undelete", "old", "--as", "rows").succeeded()
    assert starts(dev) == 5
    dev.run("volume", "rm", "-y", "rows").succeeded()
    [deleted] = dev.run("volume", "ls", "--deleted", "-o", "json").succeeded().records
    assert f"diegod volume discard rows {deleted['id']}" in dev.run("df").succeeded().out
    dev.run("df", "--prune", "set-aside-volumes", "-y").succeeded()
    until("its deletion", lambda: not any(files.glob("*/volume.json")))
    assert "purged volume rows" in dev.run("status").out
    assert "has purged it" in dev.run("volume", "undelete", "rows").err
    dev.run("volume", "discard", "rows", str(deleted["id"])).succeeded()
    assert "purged" not in dev.run("status").out


def test_a_restore_is_undone_and_a_full_disk_purges_what_is_set_aside(dev: Dev) -> None:
    dev.run("volume", "create", "rows", "--size", "8", "--cell", "cell-1").succeeded()
    run(dev, "1")
    dev.run("volume", "backup", "rows").succeeded()
    run(dev, "2")
    dev.run("lrp", "stop", "db").succeeded()
    restored = dev.run("volume", "restore", "rows", "--to", "now").succeeded()
    way_back = restored.err.split("back: diegod ")[1].split()[:5]
    dev.run("lrp", "start", "db").succeeded()
    assert "diegod lrp stop db" in dev.run(*way_back).err
    dev.run("lrp", "stop", "db").succeeded()
    dev.run("task", "run", "--rm", "--mount", MOUNT, "--", "rm", "/data/log").succeeded()
    assert "is set aside until" in dev.run(*way_back).succeeded().err
    assert starts(dev) == 2

    data = dev.directory / "parts/cell-1"
    settings = tomlkit.parse((data / "diegod.toml").read_text())
    settings["cell"]["min_free_disk_mb"] = shutil.disk_usage(data).total >> 20
    dev.run("dev", "kill", "cell-1").succeeded()
    (data / "diegod.toml").write_text(tomlkit.dumps(settings))
    dev.run("dev", "start", "cell-1")
    until("the warning", lambda: "the full disk of cell-1 purged" in dev.run("status").out, 60)
    until("the purge", lambda: len([*data.glob("data/volumes/*/volume.json")]) == 1)
    assert len([*data.glob("data/volumes/*/data/log")]) == 1

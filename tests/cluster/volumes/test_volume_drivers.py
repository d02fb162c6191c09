"""With a volume that all cells can access, an LRP resumes elsewhere when its cell is lost."""

import json

import pytest

from tests.cluster.dev import Dev
from tests.cluster.volumes.test_volumes import instances, run, starts
from tests.cluster.waiting import until

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.parametrize("dev", ["runc"], indirect=True),
]


def test_an_lrp_moves_with_its_data(dev: Dev) -> None:
    created = dev.run("volume", "create", "rows", "--size", "8", "--driver", "shared_folder")
    assert "available on every cell with shared_folder" in created.succeeded().err
    run(dev, "1")
    [row] = instances(dev)
    before = row["cell_id"]
    [other] = {"cell-1", "cell-2"} - {before}
    assert starts(dev) == 1
    refused = dev.run("volume", "move", "-y", "rows", other)
    assert (refused.status, "does not need to be moved" in refused.err) == (4, True), refused.err
    dev.run("dev", "kill", before, "--machine").succeeded()
    until("its place", lambda: [r["cell_id"] for r in instances(dev) if r["routable"]] == [other])
    until("it runs there", lambda: starts(dev) == 2)
    dev.run("dev", "start", before).succeeded()
    until("the old one is gone", lambda: [r["cell_id"] for r in instances(dev)] == [other])
    assert starts(dev) == 2
    drained = dev.run("cell", "drain", other, timeout_s=90)
    assert drained.status == 0, drained.err
    until("it runs here again", lambda: starts(dev) == 3)
    dev.run("cell", "uncordon", other).succeeded()
    shown = json.loads(dev.run("volume", "show", "rows", "-o", "json").succeeded().out)
    assert (shown["volume"]["driver"], shown["volume"]["shared"]) == ("shared_folder", True)
    inside = f"subfolder={shown['volume']['folders'][0]['folder_id']}/data"
    options = ("--size", "8", "--driver", "shared_folder", "--option", inside)
    intruder = dev.run("volume", "create", "intruder", *options)
    assert (intruder.status != 0, "inside the volume rows" in intruder.err) == (True, True)
    dev.run("lrp", "rm", "-y", "db").succeeded()
    dev.run("volume", "rm", "-y", "rows").succeeded()
    until("its removal", lambda: "rows" not in dev.run("volume", "ls").out)
    assert not list((dev.directory / "parts/shared-volumes").iterdir())


def test_a_request_that_no_driver_supports_is_rejected_with_the_reason(dev: Dev) -> None:
    for words, said in {
        ("--driver", "nfs"): "no cell has the volume driver nfs (available: local, shared_folder",
        ("--driver", "shared_folder", "--option", "size=1"): "has no option size (available: subf",
        ("--driver", "shared_folder", "--option", "subfolder=../x"): "is outside the share",
        ("--driver", "shared_folder", "--option", "subfolder=/etc"): "is outside the share",
        ("--driver", "shared_folder", "--cell", "cell-1"): "cannot be assigned to a cell",
        ("--option", "size=1"): "the volume driver local has no option size",
        ("--driver", "shared_folder", "--option", "size"): "must have the form KEY=VALUE",
    }.items():
        done = dev.run("volume", "create", "odd", "--size", "8", *words)
        assert (done.status != 0, said in done.err) == (True, True), done.err
    options = ("--driver", "shared_folder", "--option", "subfolder=nowhere")
    dev.run("volume", "create", "odd", "--size", "8", *options).succeeded()
    done = dev.run("task", "run", "--name", "odd", "-v", "odd:/data", "--", "true")
    assert done.status == 125, done.err
    assert "subfolder: directory " in done.err
    assert "subfolder: directory " in dev.run("explain", "odd").out
    dev.run("task", "rm", "odd").succeeded()
    dev.run("volume", "rm", "-y", "odd").succeeded()

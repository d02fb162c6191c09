"""Commands check grants before they store anything, and print the command that adds them."""

import shlex

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.cluster_pb2 import GetBbsStatusReply
from diegod.v1.record_pb2 import Setting
from diegod.v1.setting_pb2 import ListSettingsReply
from tests.unit.cli.records import a_cell

RUN = ("lrp", "run", "web", "-d", "shop", "-v", "/srv/it's $HOME:/a:ro", "--cap-add", "BPF")
SPEC = """\
kind: lrp
process_guid: web
domain: shop
rootfs: preloaded:busybox
action: {run: {path: server}}
volume_mounts: [{path: /a, host_folder: "/srv/it's $HOME", read_only: true}]
container: {add_capabilities: [bpf]}
"""
NEEDED = ["capability=BPF", "path=/srv/it's $HOME:ro"]


@pytest.fixture
def cells(cluster):
    statuses = [
        a_cell(f"cell-{n}", cordoned=n == 1, allowed_capabilities=["CHOWN"]) for n in (1, 2, 3)
    ]
    cluster.streams["CellService/List"] = [ListCellsReply(cells=statuses)]
    cluster.calls["ClusterService/GetBbsStatus"] = GetBbsStatusReply(cluster_format=7)
    cluster.calls["LrpService/Get"] = DomainError(Reason.RESOURCE_NOT_FOUND, "there is none")
    return cluster


def setting(key, cell_id, value):
    return Setting(key=key, domain="shop", cell_id=cell_id, values=[value])


@pytest.mark.parametrize(
    ("more", "settings", "words"),
    [
        ("", [], ["--cell", "cell-2", *NEEDED]),
        ("", [setting("grants", "cell-3", "path=/srv")], ["--cell", "cell-3", NEEDED[0]]),
        ("", [setting("path-locations", "cell-1", "/srv")], ["--cell", "cell-1", *NEEDED]),
        ("placement: {constraints: [cell = cell-3]}", [], ["--cell", "cell-3", *NEEDED]),
        (
            "mode: GLOBAL",
            [],
            [*["--cell", "cell-1", "--cell", "cell-2", "--cell", "cell-3"], *NEEDED],
        ),
    ],
)
def test_the_command_names_the_best_cell(cells, run, home, more, settings, words):
    cells.calls["SettingService/List"] = ListSettingsReply(settings=settings)
    (home / "web.yaml").write_text(SPEC + more)
    result = run("apply", "web.yaml")
    assert result.status == 4, result.err
    (line,) = (each for each in result.err.splitlines() if "diegod config" in each)
    command = shlex.split(line[line.index("diegod config") :])
    assert command == [*["diegod", "config", "set", "grants", "--domain", "shop"], *words]
    assert not cells.asked("LrpService/Desire")


def test_config_set_reports_a_missing_flag_without_a_call(cluster, run):
    result = run("config", "set", "grants", "privileged", "--cell", "cell-1")
    assert (result.status, "--domain is required" in result.err) == (2, True)

"""`diegod compose up` and `diegod export compose`, against a fake cluster."""

import io
import json
import os
import sys
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from diegod.deploy.compose import deployment
from diegod.models.definitions.features import CELL_FEATURES, REPLICATED_VOLUMES, SCOPED_NAMES
from diegod.models.errors import DomainError, Reason
from diegod.specs.compose.project import PORTS_TAG, PROJECT_TAG, SERVICE_TAG
from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.cluster_pb2 import GetBbsStatusReply, GetNetworkReply
from diegod.v1.domain_pb2 import ListDomainsReply, UpsertDomainReply
from diegod.v1.event_pb2 import WatchReply
from diegod.v1.image_pb2 import PullImageReply, ResolveImageReply
from diegod.v1.imported_image_pb2 import ImportedImage, ListImportedImagesReply
from diegod.v1.lrp_pb2 import (
    ControlLrpReply,
    DesireLrpReply,
    GetLrpReply,
    ListLrpsReply,
    RemoveLrpReply,
)
from diegod.v1.record_pb2 import Task
from diegod.v1.secret_pb2 import SetSecretReply
from diegod.v1.setting_pb2 import ListSettingsReply
from diegod.v1.task_pb2 import DesireTaskReply, ListTasksReply
from diegod.v1.volume_pb2 import CreateVolumeReply, ListVolumesReply, UpdateVolumeReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import an_lrp_row
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.replicated_volumes import plain, replicated

NOT_FOUND = DomainError(Reason.RESOURCE_NOT_FOUND, "there is none")
#: Its backend reaches services only through a proxy.
PROXY_CELL = {"cell": {"cell_id": "cell-1", "features": sorted(CELL_FEATURES - {SCOPED_NAMES})}}
SHOP = """\
name: shop
services:
  web: {image: app, volumes: ['data:/data'], secrets: [pw], dns: 192.0.2.1, depends_on: [db]}
  db: {image: redis, container_name: kv}
  init: {image: app, deploy: {mode: replicated-job}}
volumes: {data: }
secrets: {pw: {file: pw.txt}}
"""


@pytest.fixture
def shop(cluster: FakeCluster, home: Path, monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """An empty cluster, and a Compose file in the working directory.

    Nothing starts in this cluster, so `up` does not wait. `tests/compose` covers the wait.
    """
    monkeypatch.setattr(deployment._Deployment, "wait", AsyncMock())
    (home / "compose.yaml").write_text(SHOP)
    (home / "pw.txt").write_text("hush")
    cluster.calls = {
        "LrpService/Get": NOT_FOUND,
        "TaskService/Get": NOT_FOUND,
        "ClusterService/GetBbsStatus": GetBbsStatusReply(cluster_format=8),
        "ClusterService/GetNetwork": GetNetworkReply(cluster_format=8, routers=1),
        "DomainService/List": ListDomainsReply(),
        "DomainService/Upsert": UpsertDomainReply(),
        "VolumeService/List": ListVolumesReply(),
        "VolumeService/Create": CreateVolumeReply(),
        "ImageService/Resolve": lambda r: ResolveImageReply(image=f"{r.image}@sha256:{'a' * 64}"),
        "SettingService/List": ListSettingsReply(),
        "SecretService/Set": SetSecretReply(),
        "ImportedImageService/List": ListImportedImagesReply(),
        "LrpService/Desire": lambda r: DesireLrpReply(
            desired_lrp=an_lrp_row(r.definition.process_guid)
        ),
        "LrpService/Control": lambda r: ControlLrpReply(desired_lrp=an_lrp_row(r.process_guid)),
        "LrpService/Remove": RemoveLrpReply(),
        "TaskService/Desire": DesireTaskReply(task=Task(state=Task.PENDING)),
    }
    cluster.streams = {
        "LrpService/List": [ListLrpsReply()],
        "TaskService/List": [ListTasksReply()],
        "CellService/List": [ListCellsReply()],
        "ImageService/Pull": [PullImageReply(ended=True, volumes={})],
    }
    cluster.watched = [WatchReply(rows_end=True)]  # no brain holds the lock
    return cluster


def test_up_stores_volumes_secrets_lrps_and_tasks(shop: FakeCluster, run: Run) -> None:
    result = run("compose", "up", "-d")
    assert result.status == 0, result.err
    assert "ignored   compose.yaml:3 services.web.dns: " in result.err
    (volume,) = shop.asked("VolumeService/Create")
    assert (volume.name, volume.domain) == ("shop_data", "shop")
    (secret,) = shop.asked("SecretService/Set")
    assert (secret.name, secret.domain, dict(secret.values)) == ("pw", "shop", {"value": b"hush"})
    desired = [each.definition.process_guid for each in shop.asked("LrpService/Desire")]
    assert desired == ["db", "web"]  # dependencies come first
    (task,) = shop.asked("TaskService/Desire")
    assert task.definition.task_guid.startswith("init-")
    assert "hush" not in result.err + result.text


@pytest.mark.parametrize(
    ("reply", "ports", "said"),
    [
        (
            PullImageReply(ended=True, exposed_ports=[80, 443], volumes={}),
            [80, 443],
            "exposes port 80, 443",
        ),
        (PullImageReply(ended=True, error="no room"), [], "the image's ports: no room"),
    ],
)
def test_only_a_service_without_ports_gets_the_ports_of_its_image(shop, run, reply, ports, said):
    shop.streams["ImageService/Pull"] = [reply]
    assert run("compose", "up", "--dry-run").status == 0
    assert shop.asked("ImageService/Pull") == []
    result = run("compose", "up", "-d", "--no-strict", "--verbose")
    assert (result.status, said in result.err) == (0, True), result.err
    assert "db: pulling the image to find its exposed ports" not in result.err
    stored = [each.definition.ports for each in shop.asked("LrpService/Desire")]
    assert [[port.container_port for port in each] for each in stored] == [[6379], ports]


@pytest.mark.parametrize(
    ("reason", "status", "text"),
    [
        (Reason.PERMISSION_DENIED, 4, "diegod: it failed"),
        (Reason.INVALID_REQUEST, 2, "services.web.image (and db): the image cannot be pulled: it"),
    ],
)
def test_a_failed_pull_is_reported_with_its_cause(shop, run, reason, status, text):
    shop.streams["ImageService/Pull"] = [DomainError(reason, "it failed")]
    result = run("compose", "up", "-d")
    assert (result.status, text in result.err) == (status, True), result.err
    assert not shop.asked("LrpService/Desire")


def test_a_dry_run_stores_nothing(shop: FakeCluster, run: Run) -> None:
    result = run("compose", "up", "--dry-run", "-o", "json")
    assert result.status == 0
    plans = [json.loads(line) for line in result.text.splitlines()]
    assert [(each["kind"], each["action"]) for each in plans] == [
        ("domain", "create"),
        ("lrp", "create"),
        ("lrp", "create"),
        ("task", "create"),
    ]
    reads = ("/Get", "/List", "Status", "/Resolve", "watch")
    stored = [name for name, _ in shop.requests if not name.endswith(reads)]
    assert stored == []


def test_wide_output_lists_every_field(shop: FakeCluster, run: Run) -> None:
    result = run("compose", "up", "--dry-run", "-o", "wide")
    assert "applied   compose.yaml:3 services.web.image\n" in result.err


def test_nothing_is_stored_if_any_part_of_the_file_is_rejected(shop: FakeCluster, run: Run) -> None:
    Path("compose.yaml").write_text("services:\n  a: {imag: x}\n  b:\n    image: b\n    cpus: y\n")
    result = run("compose", "up", "-d")
    assert result.status == 2
    assert "compose.yaml:2 services.a.imag: unknown; did you mean image?\n" in result.err
    assert 'compose.yaml:5 services.b.cpus: "y" is not a number of CPUs' in result.err
    assert result.err.endswith("diegod: nothing was stored\n")
    assert shop.requests == []


def test_a_cluster_before_0_6_is_rejected(shop, run):
    shop.calls["ClusterService/GetBbsStatus"] = GetBbsStatusReply(cluster_format=6)
    result = run("compose", "up", "-d")
    assert (result.status, "upgrade the cluster to 0.6 first" in result.err) == (4, True)
    assert shop.asked("LrpService/Desire") == []


def test_names_are_dropped_if_a_backend_lacks_them(shop, run):
    shop.streams["CellService/List"] = [ListCellsReply(cells=[PROXY_CELL])]
    result = run("compose", "up", "-d")
    assert result.status == 0, result.err
    assert "networks are ignored, because cell cell-1 lacks scoped-names" in result.err
    db = shop.asked("LrpService/Desire")[0].definition
    assert (db.process_guid, db.aliases, db.resolve_to_self) == ("db", [], False)


def test_a_volume_of_another_domain_is_reported_before_anything_is_stored(shop, run):
    taken = {"volume": {"name": "shop_data", "domain": "blog"}}
    shop.calls["VolumeService/List"] = ListVolumesReply(volumes=[taken])
    result = run("compose", "up", "-d")
    assert (result.status, "shop_data belongs to domain blog" in result.err) == (4, True)
    assert shop.asked("SecretService/Set") == []


def test_such_a_backend_prevents_reusing_a_name_from_another_domain(
    shop: FakeCluster, run: Run
) -> None:
    shop.streams["CellService/List"] = [ListCellsReply(cells=[PROXY_CELL])]
    other = an_lrp_row("db")
    other.domain = "blog"
    shop.calls["LrpService/Get"] = lambda r: (
        NOT_FOUND if r.in_domain else GetLrpReply(desired_lrp=other)
    )
    result = run("compose", "up", "-d")
    assert result.status == 4
    assert "db is in domain blog, and two domains cannot use the same name" in result.err
    assert "cell cell-1" in result.err
    assert shop.asked("LrpService/Desire") == []


def _gone(shop: FakeCluster) -> None:
    """Add three LRPs to the domain: one in the file, one orphan, and one outside the project."""
    rows = [an_lrp_row(name) for name in ("web", "old", "mine")]
    for row in rows:
        row.domain = row.definition.domain = "shop"
        if row.process_guid != "mine":
            row.definition.metric_tags[PROJECT_TAG] = "shop"
            row.definition.metric_tags[SERVICE_TAG] = row.process_guid
    by_name = {row.process_guid: row for row in rows}
    shop.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=rows)]
    shop.calls["LrpService/Get"] = lambda r: (
        GetLrpReply(desired_lrp=by_name[r.process_guid]) if r.process_guid in by_name else NOT_FOUND
    )


def _prefixed(shop: FakeCluster, names: str) -> None:
    """Add the project's LRPs, given as `a-web db`."""
    rows = {name: an_lrp_row(name) for name in names.split()}
    for name, row in rows.items():
        row.domain = row.definition.domain = "shop"
        tags = {PROJECT_TAG: "shop", SERVICE_TAG: name.rpartition("-")[2]}
        row.definition.metric_tags.update(tags)
    shop.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=rows.values())]
    shop.calls["LrpService/Get"] = lambda r: (
        GetLrpReply(desired_lrp=rows[r.process_guid]) if r.process_guid in rows else NOT_FOUND
    )


@pytest.mark.parametrize(
    ("deployed", "flags", "prefix"),
    [
        ("", "--prefix=a-", "a-"),
        ("a-db", "", "a-"),
        ("a-db a-web db", "", "a-"),
        ("a-db a-web db web", "", ""),
        ("a-old db", "", ""),
        ("a-db b-db", "--prefix=b-", "b-"),
        ("a-db b-db", "", None),
        ("a-db web", "", None),
        ("a-db", "--prefix=", None),
        ("db", "--prefix=a-", None),
    ],
)
def test_a_deployed_project_never_gets_a_new_prefix(shop, run, deployed, flags, prefix):
    _prefixed(shop, deployed)
    result = run("compose", "up", "--dry-run", "-o", "json", *flags.split())
    plans = [json.loads(line) for line in result.text.splitlines()]
    names = [each["name"] for each in plans if each["kind"] == "lrp"]
    expected = (4, []) if prefix is None else (0, [f"{prefix}db", f"{prefix}web"])
    assert (result.status, names) == expected, result.err


@pytest.mark.parametrize("prefix", ["a b", "x" * 300])
def test_an_invalid_prefix_is_rejected_before_anything_is_stored(shop, run, prefix):
    result = run("compose", "up", "-d", f"--prefix={prefix}")
    assert (result.status, "--prefix" in result.err) == (2, True), result.err
    assert shop.asked("VolumeService/Create") == []


def test_orphans_are_removed_only_with_remove_orphans(shop: FakeCluster, run: Run) -> None:
    _gone(shop)
    told = run("compose", "up", "-d")
    assert "old: not in the file; use --remove-orphans to remove it" in told.err
    assert shop.asked("LrpService/Remove") == []
    assert run("compose", "up", "-d", "--remove-orphans").status == 0
    assert [each.process_guid for each in shop.asked("LrpService/Remove")] == ["old"]


def test_up_updates_the_files_routes_and_retains_manual_routes(shop: FakeCluster, run: Run) -> None:
    row = an_lrp_row("web")
    stored = row.definition
    row.domain = stored.domain = "shop"
    stored.metric_tags[PORTS_TAG] = "80 443"
    for port in (80, 443, 9000):
        stored.routes.tcp.add(external_port=port, port=8080)
    shop.calls["LrpService/Get"] = lambda r: (
        GetLrpReply(desired_lrp=row) if r.process_guid == "web" else NOT_FOUND
    )
    Path("compose.yaml").write_text(SHOP.replace("dns: 192.0.2.1", "ports: ['443:8080']"))
    assert run("compose", "up", "-d").status == 0
    [web] = [
        each.definition
        for each in shop.asked("LrpService/Desire")
        if each.definition.process_guid == "web"
    ]
    assert [each.hostname for each in web.routes.http] == ["web.example.com"]
    assert [each.external_port for each in web.routes.tcp] == [443, 9000]


def test_a_port_conflict_is_reported_before_anything_is_stored(shop: FakeCluster, run: Run) -> None:
    other = an_lrp_row("blog")
    other.routes.tcp.add(external_port=443, port=8080)
    shop.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=[other])]
    Path("compose.yaml").write_text(SHOP.replace("dns: 192.0.2.1", "ports: ['443:8080']"))
    result = run("compose", "up", "-d")
    assert result.status == 4
    assert "web: port 443 is already routed to blog" in result.err
    assert shop.asked("LrpService/Desire") == []


def test_services_of_other_profiles_are_not_orphans(shop: FakeCluster, run: Run) -> None:
    _gone(shop)
    resting = "\n  old: {image: app, profiles: [later]}\nvolumes:"
    Path("compose.yaml").write_text(SHOP.replace("\nvolumes:", resting))
    assert run("compose", "up", "-d", "--remove-orphans").status == 0
    assert shop.asked("LrpService/Remove") == []


def test_apply_and_up_suggest_each_other_for_the_wrong_file_type(
    shop: FakeCluster, run: Run
) -> None:
    assert "for a Compose file, use diegod compose up" in run("apply", "compose.yaml").err
    Path("web.yaml").write_text("kind: lrp\nprocess_guid: web\n")
    assert (
        "web.yaml:1 kind: this looks like a diegod spec, not a Compose file: use `diegod apply`"
        in run("compose", "-f", "web.yaml", "up").err
    )


def test_up_reads_a_file_from_standard_input(
    shop: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    given = io.TextIOWrapper(io.BytesIO(b"name: x\nservices: {cache: {image: redis}}"))
    monkeypatch.setattr(sys, "stdin", given)
    assert run("compose", "-f", "-", "up", "-d").status == 0
    (cache,) = shop.asked("LrpService/Desire")
    assert cache.definition.process_guid == "cache"


def test_a_missing_compose_file_is_reported(shop: FakeCluster, run: Run) -> None:
    Path("compose.yaml").unlink()
    result = run("compose", "up", "-d")
    assert result.status == 2
    assert "not found in this directory or its parents" in result.err


@pytest.mark.integration
def test_the_override_file_is_merged_into_the_main_file(shop: FakeCluster, run: Run) -> None:
    Path("compose.override.yaml").write_text("services: {db: {image: valkey/valkey}}")
    assert run("compose", "up", "-d").status == 0
    db, _ = shop.asked("LrpService/Desire")
    assert db.definition.rootfs == "docker://valkey/valkey"


BUILDER = """\
#!/bin/sh
echo "$0 $@" >> "$HOME/asked"
[ "$1" = image ] && echo '[{"Config": {"Volumes": {"/db": {}}}}]'
[ "$1" = inspect ] && echo '{"Docker": {"config": {"Volumes": {"/db": {}}}}}'
while [ $# -gt 0 ]; do
  [ "$1" = --iidfile ] && echo sha256:0123456789abcdef > "$2"
  shift
done
"""


@pytest.mark.parametrize("builder", ["buildah", "docker"])
def test_a_built_image_is_not_imported_if_the_cluster_has_it(
    shop: FakeCluster, run: Run, home: Path, monkeypatch: pytest.MonkeyPatch, builder: str
) -> None:
    (home / "bin").mkdir()
    (home / "bin" / builder).write_text(BUILDER)
    (home / "bin" / builder).chmod(0o755)
    monkeypatch.setenv("PATH", str(home / "bin"))
    os.symlink("/bin/sh", home / "bin/sh")
    Path("compose.yaml").write_text("name: shop\nservices: {web: {build: {context: ., target: t}}}")
    there = ImportedImage(names=["docker.io/library/shop-web:0123456789ab"])
    shop.calls["ImportedImageService/List"] = ListImportedImagesReply(images=[there])
    result = run("compose", "up", "-d")
    assert result.status == 0, result.err
    (web,) = shop.asked("LrpService/Desire")
    assert web.definition.rootfs == "docker://shop-web:0123456789ab"
    assert [each.path for each in web.definition.volume_mounts] == ["/db"]
    # The image is not saved or uploaded.
    asked, inspected = (home / "asked").read_text().splitlines()
    assert " inspect " in inspected
    assert f"/{builder} build --iidfile " in asked
    assert asked.endswith(f" {home}")


def test_the_error_for_a_missing_builder_suggests_installing_buildah(
    shop: FakeCluster, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    Path("compose.yaml").write_text("services: {web: {build: .}}")
    result = run("compose", "up", "-d")
    assert result.status == 1
    assert "apt-get install buildah" in result.err


def test_export_prints_a_compose_file(shop: FakeCluster, run: Run) -> None:
    _gone(shop)
    result = run("export", "compose", "old", "mine")
    assert result.status == 0, result.err
    assert "name: shop\nservices:\n  old:\n    image: " in result.text


def test_export_of_an_empty_cluster_exits_with_3(shop: FakeCluster, run: Run) -> None:
    assert run("export", "compose").status == 3


def with_replicas(shop: FakeCluster, home: Path, second_mount: str = "") -> None:
    (home / "compose.yaml").write_text(
        "name: default\nvolumes: {logs: , data: {name: data, x-diegod: {replicas: 2}}}\n"
        f"services:\n  db: {{image: app, volumes: ['data:/data', {second_mount}]}}\n"
    )
    cell = {"cell_id": "c1", "state": "PRESENT", "features": [*CELL_FEATURES, REPLICATED_VOLUMES]}
    shop.streams["CellService/List"] = [ListCellsReply(cells=[{"cell": cell}])]
    shop.calls["VolumeService/Create"] = CreateVolumeReply(volume=replicated())
    shop.calls["VolumeService/Update"] = UpdateVolumeReply(volume=replicated())


def test_a_volume_is_created_or_converted_with_replicas(
    shop: FakeCluster, run: Run, home: Path
) -> None:
    with_replicas(shop, home)
    assert run("compose", "up", "-d").status == 0
    shop.calls["VolumeService/List"] = ListVolumesReply(volumes=[{"volume": plain()}])
    assert "replicas: 1 → 2" in run("compose", "up", "--dry-run").text
    assert run("compose", "up", "-d").status == 0
    requests = [*shop.asked("VolumeService/Create"), *shop.asked("VolumeService/Update")]
    assert [(each.replicas, each.size_mb) for each in requests] == [(2, 1024), (2, 0)]


@pytest.mark.parametrize(
    ("mount", "fix"), [("'logs:/b'", "`subpath`"), ("/b", "`tmpfs`"), ("'./b:/b'", "`:ro`")]
)
def test_a_second_volume_next_to_a_replicated_one_is_rejected(
    shop: FakeCluster, run: Run, home: Path, mount: str, fix: str
) -> None:
    with_replicas(shop, home, mount)
    result = run("compose", "up", "-d")
    assert (result.status, shop.asked("VolumeService/Create")) == (4, [])
    [line] = [each for each in result.err.splitlines() if "fail over" in each]
    assert line.startswith("compose.yaml:4 services.db:")
    assert fix in line

"""The requests that `diegod compose` sends. `tests/cluster` runs it on real containers."""

import json
from pathlib import Path

import pytest

from diegod.deploy.compose.image_versions import PULLED_TAG
from diegod.models.errors import DomainError, Reason
from diegod.specs.compose.project import PROJECT_TAG, SERVICE_TAG
from diegod.v1.image_pb2 import ResolveImageReply
from diegod.v1.lrp_pb2 import DesireLrpReply, GetLrpReply, ListLrpsReply
from diegod.v1.record_pb2 import DesiredLrp, Volume
from diegod.v1.volume_pb2 import ListVolumesReply
from tests.unit.cli.compose.test_up import shop  # noqa: F401 - a fixture

pytestmark = pytest.mark.usefixtures("shop")

PROXY = """\
name: shop
services:
  web: {image: app}
  proxy: {image: traefik, volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}
"""
VOLUMES = """\
name: shop
services:
  web:
    image: app
    volumes:
      - ./old:/old
      - old:/named
      - data:/data:ro
      - used:/used
      - outside:/outside
      - {type: volume, source: renamed, target: /archive}
  tools: {image: app, profiles: [debug], volumes: ["debug:/debug"]}
volumes:
  debug:
  unused:
  data:
  old:
  used:
  renamed: {name: archive}
  outside: {external: true}
"""


def writes(cluster):
    names = ("LrpService/Desire", "LrpService/Remove", "VolumeService/Create", "SecretService/Set")
    return [request for name in names for request in cluster.asked(name)]


def deployed(cluster, *services):
    def lrp(name):
        tags = {PROJECT_TAG: "shop", SERVICE_TAG: name} if name != "by-hand" else {}
        return DesiredLrp(process_guid=name, domain="shop", definition={"metric_tags": tags})

    cluster.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=map(lrp, services))]
    cluster.calls["LrpService/Get"] = lambda r: GetLrpReply(desired_lrp=lrp(r.process_guid))


def test_a_breaking_difference_is_rejected_before_anything_is_stored(cluster, run):
    Path("compose.yaml").write_text(PROXY)
    result = run("compose", "up", "-d")
    assert result.status == 2
    assert result.err.startswith("WARNING   compose.yaml:4 services.proxy.volumes[0]: ")
    assert "--no-strict" in result.err
    assert writes(cluster) == []


def test_without_strict_a_breaking_difference_is_printed_first(run):
    Path("compose.yaml").write_text(PROXY)
    result = run("compose", "up", "--no-strict", "--dry-run")
    assert result.status == 0, result.err
    assert result.err.startswith("WARNING ")


def test_only_the_selected_services_are_planned_and_validated(run):
    Path("compose.yaml").write_text(PROXY)
    result = run("compose", "--dry-run", "up", "web", "-o", "json")
    assert result.status == 0, result.err
    assert '"name": "web"' in result.text
    assert "proxy" not in result.text + result.err


def test_dash_f_means_file_before_logs_and_follow_after_it(run):
    Path("other.yaml").write_text("name: other\nservices: {web: {image: app}}\n")
    result = run("compose", "-f", "other.yaml", "logs", "-f")
    assert (result.status, result.err) == (0, "project other has no containers\n")


def test_down_v_deletes_only_what_docker_would_delete(cluster, run):
    Path("compose.yaml").write_text(VOLUMES)
    deployed(cluster, "web", "tools", "orphan", "by-hand")
    named = (
        "shop_data",
        "shop_old",
        "archive",
        "outside",
        "shop_manual",
        "shop_debug",
        "shop_unused",
    )
    volumes = [{"volume": {"name": name, "domain": "shop"}} for name in named]
    volumes += [
        {"volume": {"name": "shop_used", "domain": "shop"}, "lrps": ["web", "tools"]},
        {"volume": {"name": "anonymous", "domain": "shop", "origin": Volume.ANONYMOUS}},
        {"volume": {"name": "bind", "domain": "shop", "origin": Volume.BIND_MOUNT}},
        {"volume": {"name": "foreign", "domain": "blog", "origin": Volume.ANONYMOUS}},
    ]
    cluster.calls["VolumeService/List"] = ListVolumesReply(volumes=volumes)
    assert run("compose", "down", "-v", "--dry-run").text.splitlines() == [
        "service web: remove",
        *(f"volume {name}: delete" for name in ("shop_data", "archive", "anonymous")),
    ]
    with_profile = run("compose", "--profile", "debug", "down", "-v", "--dry-run").text
    assert ("volume shop_debug:" in with_profile, "shop_unused" in with_profile) == (True, False)
    deployed(cluster, "web")
    assert run("compose", "down", "-v", "tools", "--dry-run").text == "volume shop_debug: delete\n"
    deployed(cluster, "web", "tools", "orphan")
    with_orphans = run("compose", "--profile", "debug", "down", "--remove-orphans", "--dry-run")
    assert with_orphans.text.split()[1::3] == ["orphan:", "tools:", "web:"]

    Path("compose.yaml").unlink()
    result = run("compose", "-p", "shop", "down", "-v", "--dry-run")
    assert [line for line in result.text.splitlines() if "volume" in line] == [
        "volume anonymous: delete"
    ]
    assert writes(cluster) == []


@pytest.mark.parametrize(
    ("line", "status", "hint"),
    [
        ("ps wbe", 3, "did you mean web"),
        ("start", 3, "diegod compose up"),
        ("up wbe", 2, "did you mean web"),
        ("up --scale web=many", 2, "SERVICE=NUMBER"),
        ("up --scale nope=2", 2, "nope"),
        ("logs --tail few", 2, "--tail"),
        ("logs --since yesterday", 2, "--since"),
        ("logs --since 1h --until 2h", 2, "--until"),
        ("logs --grep (", 2, "--grep"),
        ("exec web sh", 125, "not running"),
        ("exec web -it sh", 125, "options before"),
        ("run -p 80:80 web", 125, "cannot publish ports"),
        ("run --entrypoint 'sh web", 125, "--entrypoint"),
        ("-f missing.yaml -p shop down", 2, "missing.yaml"),
    ],
)
def test_wrong_input_gets_a_hint(cluster, run, line, status, hint):
    result = run("compose", *line.split())
    assert (result.status, hint in result.err) == (status, True), result.err
    assert writes(cluster) == []


def test_config_prints_an_equivalent_project(cluster, run):
    cluster.calls.clear()
    Path("compose.yaml").write_text(VOLUMES + "x-price: $$5 ${UNIT:-each}\n")
    first = run("compose", "config").text
    assert "$$5 each" in first
    Path("printed.yaml").write_text(first)
    assert run("compose", "-f", "printed.yaml", "config").text == first
    assert json.loads(run("compose", "config", "--format", "json").text)["name"] == "shop"
    assert run("compose", "config", "--services").text == "web\n"
    assert run("compose", "config", "--profiles").text == "debug\n"
    assert run("compose", "--profile", "debug", "config", "--images").text == "app\napp\n"
    assert run("compose", "config", "-q").text == ""
    Path("compose.yaml").write_text("services: {web: {imag: app}}\n")
    assert run("compose", "config", "-q").status == 2


def test_pull_records_the_version_although_the_brain_changes_the_lrp(cluster, run):
    Path("compose.yaml").write_text("name: shop\nservices: {web: {image: app}}\n")
    old, new = (f"docker://app@sha256:{digit * 64}" for digit in "ab")
    definition = {"rootfs": old, "metric_tags": {PROJECT_TAG: "shop", SERVICE_TAG: "web"}}
    lrp = DesiredLrp(process_guid="web", domain="shop", definition=definition)
    replies = iter([DomainError(Reason.RESOURCE_CONFLICT, "changed"), DesireLrpReply()])
    cluster.streams["LrpService/List"] = [ListLrpsReply(desired_lrps=[lrp])]
    cluster.calls["LrpService/Get"] = GetLrpReply(desired_lrp=lrp)
    cluster.calls["LrpService/Desire"] = lambda _: next(replies)
    cluster.calls["ImageService/Resolve"] = ResolveImageReply(image=new)
    assert run("compose", "pull").status == 0
    _, stored = (each.definition for each in cluster.asked("LrpService/Desire"))
    assert (stored.rootfs, stored.metric_tags[PULLED_TAG]) == (old, new)

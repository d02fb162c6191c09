"""Shared networks, grants, renamed directories and the Docker socket, against a fake cluster."""

import errno
import io
import os
import re
import shlex
import sys
from pathlib import Path

import pytest

from diegod.models.definitions.features import CELL_FEATURES
from diegod.models.errors import DomainError, Reason
from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.cluster_pb2 import GetNetworkReply
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import ListLrpsReply
from diegod.v1.record_pb2 import DesiredLrp
from diegod.v1.setting_pb2 import SetSettingReply
from diegod.v1.volume_pb2 import ListVolumesReply
from tests.unit.cli.compose.test_commands import deployed, writes
from tests.unit.cli.compose.test_up import shop  # noqa: F401 - a fixture

CELL = {
    "cell_id": "cell-1",
    "state": "PRESENT",
    "features": sorted(CELL_FEATURES),
    "rootfs_providers": ["docker"],
}
MEDIA = """\
name: shop
services: {web: {image: app, volumes: ["/srv/films:/films:ro", "library:/library"]}}
volumes: {library: {external: true}}
"""


@pytest.fixture(autouse=True)
def _one_cell(shop):  # noqa: F811
    shop.calls["SettingService/Set"] = SetSettingReply()
    shop.streams["CellService/List"] = [ListCellsReply(cells=[{"cell": CELL}])]


def networks_of(cluster, run, declared, *others):
    """Deploy a service in the network `edge`. `others` has each other LRP's domain and network."""
    Path("compose.yaml").write_text(
        f"name: blog\nservices: {{web: {{image: app, networks: [edge]}}}}\n"
        f"networks: {{edge: {declared}}}\n"
    )
    rows = [
        DesiredLrp(process_guid=f"x{n}", domain=d, networks=[e]) for n, (d, e) in enumerate(others)
    ]
    cluster.streams["LrpService/List"] = lambda request: [
        ListLrpsReply(desired_lrps=[each for each in rows if request.domain in ("", each.domain)])
    ]
    result = run("compose", "up", "-d")
    stored = [list(each.definition.networks) for each in cluster.asked("LrpService/Desire")]
    return stored[-1] if stored else None, result.err


@pytest.mark.parametrize(
    ("declared", "others", "shared"),
    [
        ("{}", [("front", "front/edge")], []),
        ("{external: true}", [("front", "front/edge")], ["front/edge"]),
        ("{name: edge}", [("wiki", "front/edge")], ["front/edge"]),
        ("{external: {name: proxy}}", [("front", "front/proxy")], ["front/proxy"]),
        ("{external: true}", [("front", "edge")], ["blog/edge"]),  # Docker calls that front_edge
        ("{external: true, name: npm_default}", [("npm", "default")], ["npm/default"]),
        ("{name: a/edge}", [("a", "a/edge"), ("b", "b/edge")], ["a/edge"]),
        ("{name: edge}", [("a", "a/edge"), ("blog", "blog/edge")], ["blog/edge"]),
        ("{external: true}", [("a", "a/edge"), ("blog", "blog/edge")], ["a/edge"]),
        ("{external: true}", [("a", "a/edge"), ("blog", "b/edge")], ["b/edge"]),
    ],
)
def test_a_declared_network_resolves_to_the_expected_shared_network(
    cluster, run, declared, others, shared
):
    stored, err = networks_of(cluster, run, declared, *others)
    assert stored == sorted(["edge", *shared]), err


def test_two_networks_with_the_name_are_an_error(cluster, run):
    stored, err = networks_of(cluster, run, "{external: true}", ("a", "a/edge"), ("b", "b/edge"))
    assert stored is None
    assert "compose.yaml:3 networks.edge: several projects" in err
    assert "`name: a/edge`" in err


def test_an_isolated_member_is_reported_with_the_rule(cluster, run):
    policy = {"domains": [{"domain": "blog", "isolated": True}]}
    cluster.calls["ClusterService/GetNetwork"] = GetNetworkReply(policy=policy)
    _, err = networks_of(cluster, run, "{external: true}", ("front", "front/edge"))
    assert "diegod domain allow front blog" in err
    assert "diegod domain allow blog front" not in err


@pytest.mark.parametrize(
    ("mode", "expected"),
    [("vip", LrpDefinition.CONTAINER_NAMES), ("dnsrr", LrpDefinition.ROUND_ROBIN), ("rr", None)],
)
def test_endpoint_mode_sets_the_dns_mode_or_is_rejected(cluster, run, mode, expected):
    Path("compose.yaml").write_text(
        f"name: a\nservices: {{web: {{image: app, deploy: {{endpoint_mode: {mode}}}}}}}"
    )
    assert run("compose", "up", "-d").status == (0 if expected else 2)
    stored = [each.definition.dns_mode for each in cluster.asked("LrpService/Desire")]
    assert stored == ([expected] if expected else [])


def answer(monkeypatch, text):
    """Make standard input a terminal on which the user types this."""
    typed = io.StringIO(text)
    typed.isatty = lambda: True
    monkeypatch.setattr(sys, "stdin", typed)


@pytest.mark.parametrize(
    ("flags", "typed"),
    [((), None), (("--yes",), None), (("--yes",), "y\n"), ((), "n\n"), ((), "\n")],
)
def test_nothing_is_granted_without_consent(cluster, run, monkeypatch, flags, typed):
    Path("compose.yaml").write_text(MEDIA)
    if typed:
        answer(monkeypatch, typed)
    result = run("compose", "up", "-d", *flags)
    assert result.status == 4, result.err
    assert "diegod config set grants --domain shop --cell cell-1 path=/srv/films:ro" in result.err
    assert "diegod volume create library -d shop" in result.err
    assert "--grant" in result.err
    assert [*writes(cluster), *cluster.asked("SettingService/Set")] == []


@pytest.mark.parametrize(("flags", "typed"), [(("--grant",), None), ((), "y\n")])
def test_one_command_adds_the_grant_and_the_volume(cluster, run, monkeypatch, flags, typed):
    Path("compose.yaml").write_text(MEDIA)
    if typed:
        answer(monkeypatch, typed)
    cluster.calls["LrpService/Desire"] = DomainError(Reason.UNAVAILABLE, "enough")
    result = run("compose", "up", "-d", *flags)
    assert "access to the host of cell-1: path=/srv/films:ro" in result.err
    (grant,), (volume,) = cluster.asked("SettingService/Set"), cluster.asked("VolumeService/Create")
    assert (grant.domain, grant.cell_ids, grant.values) == (
        "shop",
        ["cell-1"],
        ["path=/srv/films:ro"],
    )
    assert (volume.name, volume.domain) == ("library", "shop")


def test_a_dry_run_and_an_operator_grant_nothing(cluster, run):
    Path("compose.yaml").write_text(MEDIA)
    assert run("compose", "up", "--grant", "--dry-run").status == 0
    assert cluster.asked("SettingService/Set") == []
    cluster.calls["SettingService/Set"] = DomainError(Reason.PERMISSION_DENIED, "admins only")
    result = run("compose", "up", "-d", "--grant")
    assert (result.status, writes(cluster)) == (4, [])
    assert "an admin can run: diegod config set grants" in result.err


SOCKET = '["/var/run/docker.sock:/var/run/docker.sock"]'


def test_each_printed_command_deploys_without_the_docker_socket(run):
    Path("a b.yaml").write_text(
        "name: shop\nservices:\n"
        f"  proxy: {{image: traefik, volumes: {SOCKET}}}\n"
        f"  logs: {{image: grafana/promtail, volumes: {SOCKET}}}\n"
        "  web: {image: app, depends_on: [proxy],\n"
        "    labels: ['traefik.http.routers.a.rule=Host(`a.test`)']}\n"
    )
    result = run("compose", "-f", "a b.yaml", "up", "-d")
    assert result.status == 2
    assert "`diegod compose logs -f` streams them" in result.err
    hints = [e.split(": diegod ") for e in result.err.splitlines() if e.startswith("To deploy")]
    assert hints == [
        [
            "To deploy without proxy, the mount in logs",
            "compose -f 'a b.yaml' up -d --no-strict --no-deps logs web",
        ],
        ["To deploy without proxy, logs", "compose -f 'a b.yaml' up -d --no-deps web"],
    ]
    for _, command in hints:
        again = run(*shlex.split(command), "--dry-run")
        assert (again.status, "proxy:" in again.text) == (0, False), again.err


@pytest.mark.parametrize(
    ("services", "arguments", "advice"),
    [
        pytest.param(
            "proxy: {image: traefik, volumes: SOCKET}, web: {image: app, ipc: host}",
            "--grant --scale proxy=2 --scale web=3",
            [
                "To deploy without proxy: UP --grant --no-strict --scale=web=3 web",
                "- its --no-strict accepts the warnings about services.web.ipc",
            ],
            id="another warning remains",
        ),
        pytest.param(
            "api: {image: docker-socket-proxy, volumes: SOCKET}, proxy: {image: traefik},"
            "web: {image: app, environment: ['DOCKER_HOST=tcp://api:2375']},"
            "side: {image: app, network_mode: 'service:proxy'}",
            "",
            [
                "proxy normally uses Docker's API, which the socket proxy cannot provide",
                "To deploy without api, proxy, side: UP web",
                "- web may fail without api",
            ],
            id="socket proxy",
        ),
        pytest.param(
            "api: {image: app, volumes: SOCKET}, web: {image: app, dns: 172.22.1.254},"
            "other: {image: app}",
            "--no-deps api web",
            [
                "To deploy without the mount in api: UP --no-strict --no-deps api web",
                "- its --no-strict accepts the warnings about services.api.volumes[0]; "
                "services.web.dns",
                "To deploy without api: UP --no-strict --no-deps web",
                "- its --no-strict accepts the warnings about services.web.dns",
            ],
            id="broken DNS and named services",
        ),
    ],
)
def test_the_advice_is_accepted_and_lists_its_effects(run, services, arguments, advice):
    Path("compose.yaml").write_text(
        f"name: shop\nservices: {{{services.replace('SOCKET', SOCKET)}}}"
    )
    result = run("compose", "up", "-d", *arguments.split())
    lines = [each for each in result.err.splitlines()[:-1] if not each.startswith("WARNING")]
    assert lines == [each.replace("UP", "diegod compose up -d") for each in advice]
    for command in re.findall("To deploy .*: diegod (.*)", result.err):
        again = run(*shlex.split(command), "--dry-run")
        assert again.status == 0, again.err


@pytest.mark.parametrize("verb", ["stop", "restart"])
def test_stop_and_restart_prompt_before_they_delete_files(cluster, run, monkeypatch, verb):
    deployed(cluster, "web", "db")
    answer(monkeypatch, "n\n")
    result = run("compose", verb, "web")
    assert result.status == 1
    assert f"{verb} deletes the files that are not in a volume: web\n" in result.err
    assert cluster.asked("LrpService/Control") == []


def test_a_dry_run_builds_and_pulls_nothing(cluster, run, monkeypatch, home):
    Path("compose.yaml").write_text("name: shop\nservices: {app: {build: .}, db: {image: db}}")
    Path("Dockerfile").write_text("FROM busybox\nRUN echo this step ran\n")
    (home / "buildah").write_text("#!/bin/sh\necho the builder ran; exit 1\n")
    (home / "buildah").chmod(0o755)
    monkeypatch.setenv("PATH", f"{home}{os.pathsep}{os.environ['PATH']}")
    result = run("compose", "up", "--dry-run")
    assert (result.status, "image shop-app: build" in result.err) == (0, True), result.err
    assert [*writes(cluster), *cluster.asked("ImageService/Pull")] == []


def test_without_extended_attributes_any_stopped_project_can_be_the_former_one(
    cluster, run, monkeypatch
):
    def unsupported(*_):
        raise OSError(errno.ENOTSUP, "not supported")

    monkeypatch.setattr(os, "getxattr", unsupported)
    monkeypatch.setattr(os, "setxattr", unsupported)
    Path("new").mkdir()
    Path("new/compose.yaml").write_text("services: {db: {image: app, volumes: ['./data:/data']}}")
    plan = run("compose", "-f", "new/compose.yaml", "-p", "old", "up", "--dry-run")
    [name] = re.findall(r"volume (old_\S+): create", plan.err)
    volume = {"name": name, "domain": "old", "origin": "BIND_MOUNT", "folders": [{}]}
    cluster.calls["VolumeService/List"] = ListVolumesReply(volumes=[{"volume": volume}])
    result = run("compose", "-f", "new/compose.yaml", "up", "-d")
    assert (result.status, "add `name: old`" in result.err) == (2, True), result.err

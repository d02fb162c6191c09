"""The keys that diegod adds to Cloud Foundry's manifest, and pushes under another name."""

from pathlib import Path

import pytest

from diegod.cli.terminal.session import Session
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.targets import push_targets
from diegod.models.deploy_errors import DeployError
from diegod.specs.apps.manifest import read_manifest
from diegod.specs.compose.conversion_report import Conversion
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import HttpRoute
from tests.unit.specs.apps.test_manifest import read

SETTINGS = Path(__file__).with_name("manifest_settings.yml").read_text()


def pushed(directory, text, name=""):
    (directory / "manifest.yml").write_text(text)
    return push_targets(Session(), directory, name, ManifestOptions())[0].manifest


def test_every_setting_is_parsed():
    manifest = read_manifest(SETTINGS)
    assert {each.conversion for each in manifest.report.conversions} == {Conversion.TAKEN}
    admin, www = {"hostname": "shop.example.com", "path": "/admin"}, {"hostname": "www.example.com"}
    queue = {"volume": "queue", "path": "/queue", "subpath": "jobs", "per_instance": True}
    autoscale = {"max": 4, "requests_per_second": 2.5, "scale_up_window_ms": 60_000}
    assert manifest.applications[0].config == AppConfig(
        release_command="echo $((n)) $((1+2))",
        secrets=[{"name": "db", "key": "url", "environment_variable": "DATABASE_URL"}],
        build={
            "base_image": "python:3.13",
            "environment_variables": {"A": "b"},
            "secrets": [{"name": "npm", "path": "/run/npm"}],
            "memory_mb": 2048,
            "timeout_ms": 3_600_000,
        },
        volumes=[{"volume": "uploads", "path": "/app/media", "read_only": True}],
        volume_definitions=[
            {"name": "queue", "size_mb": 2048, "replicas": 2, "max_loss_ms": 60_000}
        ],
        routes={"http": [{"hostname": "shop.example.com", "protocol": "HTTP2"}, www, admin]},
        route_options=[
            HttpRoute(basic_auth_secret="staff", compress=True),
            HttpRoute(**www, redirect_to="shop.example.com"),
            HttpRoute(
                **admin,
                allow_from=["192.0.2.0/24", "::1", "10.0.0.0/8"],
                https_redirect=False,
                hsts_ms=0,
                max_body_mb=1024,
                rate_limit={"requests": 10, "period_ms": 60_000},
                request_headers={"X-Token": "a"},
                response_headers={"Server": ""},
                error_pages=dict.fromkeys((502, 503), "<h1>Down</h1>"),
            ),
        ],
        processes=[
            {"type": "web", "stop_timeout_ms": 45_000, "autoscale": autoscale},
            {
                "type": "worker",
                "stop_timeout_ms": 300_000,
                "update_order": "STOP_FIRST",
                "volumes": [queue],
            },
        ],
        schedules=[
            {
                "name": "nightly",
                "cron": "0 3 * * *",
                "time_zone": "Europe/Paris",
                "command": "./clean",
            }
        ],
    )


INVALID = """\
volumes:
volume: [a:/a]
Volumes: [a:/a]
volume_mounts: [a:/a]
volumes: ((empty))
volumes: [./a:/a]
volumes: [a:/proc]
volumes: [a:/a, b:/a/]
volumes: [{name: a}]
volumes: [{name: a, path: a}]
volumes: [{name: a, path: /a, readonly: true}]
volumes: [{name: a, path: /a, max-loss: 1m}]
volumes: [{name: a, path: /a, size: 1G}, {name: a, path: /b, size: 2G}]
processes: [{type: a, volumse: [a:/a]}]
processes: [{type: a, volumes: [a:/a], volumes: [b:/b]}]
proceses: [{type: a, volumes: [a:/a]}]
allow-from: 10.0.0.1
options: {basic-auth: a}
route-options:
route_options: {basic-auth: a}
route-options: {auth: a}
route-options: {basic-auth: ((empty))}
route-options: {allow-from: }
route-options: {allow-from: []}
route-options: {allow-from: [((empty))]}
route-options: {allow-from: 10.0.0.1/8}
route-options: {redirect-from: a.example}
route-options: {error-page: {503: down.html}}
route: [{route: a.example, options: {basic-auth: a}}]
routes: [{route: a.example, basic_auth: a}]
routes: [{route: a.example, option: {basic-auth: a}}]
routes: [{route: a.example, options: {alow-from: 10.0.0.1}}]
routes: [{route: a.example, options: {redirect-from: a.example}}]
routes: [{route: 'a.example:99', options: {allow-from: 10.0.0.1}}]
routes: [a.example, {route: a.example, options: {basic-auth: a}}]
<<: {route-options: {sticky: true}, routes: [{route: a.example, options: {sticky: false}}]}
<<: {route-options: {protocol: http2}, routes: [{route: a.example, protocol: http1}]}
stop-timeout: 2h
update-order: first
autoscale: {max-instances: 2}
autoscale: {max-instances: 2, target-rps: nan}
autoscale: {min-instances: 3, max-instances: 2, target-cpu: 50}
schedules: [{name: a, cron: daily, command: a}]
schedules: [{name: a, cron: '@daily'}]
schedules: [{name: a, cron: '@daily', command: a, timezone: UTC}]
schedules: [&a {name: a, cron: '@daily', command: a}, *a]
secrets: [PASSWORD=value]
build: {env: {A: b}, secrets: [a/b=A]}
build: {bilder: go}
""".splitlines()


@pytest.mark.parametrize("key", INVALID)
def test_an_invalid_setting_is_rejected_with_its_line(key):
    (error,) = read(key, empty="").errors
    assert error.startswith("manifest.yml:3 ")


@pytest.mark.parametrize(
    "key",
    [
        "routes: [{route: a.example, options: {loadbalancing: least-connection}}]",
        *("route: a.example", "x-volumes: [a:/a]", "defaults: {volumes: [a:/a]}"),
    ],
)
def test_other_unknown_keys_are_ignored(key):
    manifest = read(key)
    assert (manifest.errors, len(manifest.report.of(Conversion.LEFT_OUT))) == ([], 1)


def test_an_error_page_must_be_in_the_directory_of_the_manifest(tmp_path):
    text = "applications: [{name: a, route-options: {error-page: 503=down.html}}]"
    (tmp_path / "down.html").write_text("down")
    assert pushed(tmp_path, text).route_options[0].error_pages == {503: "down"}
    (tmp_path / "app").mkdir()
    (tmp_path / "app/down.html").symlink_to("../down.html")
    with pytest.raises(DeployError):
        pushed(tmp_path / "app", text)


def test_a_preview_has_its_own_volumes_and_the_strictest_protection(tmp_path):
    text = SETTINGS.replace("protocol: grpc", "allow-from: [10.1.0.0/16, 192.0.0.0/8, 1.1.1.1]")
    assert pushed(tmp_path, text, "shop") == pushed(tmp_path, text)
    config = pushed(tmp_path, text, "pr")
    assert config.volumes[0].volume == "pr-uploads"
    assert config.processes[1].volumes[0].volume == config.volume_definitions[0].name == "pr-queue"
    assert not config.HasField("routes")
    networks = ["10.1.0.0/16", "192.0.2.0/24"]
    assert config.route_options == [
        HttpRoute(basic_auth_secret="staff", compress=True, allow_from=networks)
    ]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("protocol: grpc", "allow-from: 1.1.1.1"),
        ("protocol: grpc", "basic-auth: admins"),
        ("name: shop", "memory: 1G"),
    ],
)
def test_a_preview_that_could_expose_data_is_rejected(tmp_path, old, new):
    assert pushed(tmp_path, SETTINGS.replace(old, new))
    with pytest.raises(DeployError):
        pushed(tmp_path, SETTINGS.replace(old, new), "pr")

"""A push of an exported manifest to an empty cluster gives the same app."""

from dataclasses import replace
from random import Random

import pytest

from diegod.models.validation.defaults import fill_defaults
from diegod.specs.apps.config import merge_config
from diegod.specs.apps.definitions import lrp_definitions
from diegod.specs.apps.export import export_manifest
from diegod.specs.apps.export_inputs import RunningApp
from diegod.specs.apps.manifest import read_manifest
from diegod.specs.apps.profile_scripts import add_profile_scripts
from diegod.specs.apps.web_routes import AppIngress
from diegod.specs.yaml_nodes import dump
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition
from diegod.v1.record_pb2 import Volume

INGRESS = AppIngress("shop.old.example")
PRIVATE = "hunter2 ((x))"
PIECES = (
    "$((1+2))",
    "$((1-2))",
    "((x))",
    "((=x))",
    "(",
    ")",
    "\n",
    ": ",
    " #",
    "'",
    '"',
    "\\",
    "é",
)


def pushed(manifest=None, ingress=INGRESS):
    config = merge_config(detected={"web": "./detected"}, manifest=manifest).config
    add_profile_scripts(config, [".profile"])
    release = Release(app="shop", image="docker://a", builder="go", config=config)
    volumes = {
        x.name: Volume(size_mb=x.size_mb, replicas=x.replicas, max_loss_ms=x.max_loss_ms)
        for x in config.volume_definitions
    }
    definitions = lrp_definitions(release, ingress=ingress)
    return RunningApp(release, definitions, volumes, [*config.schedules], ingress)


def pushed_again(exported, ingress=INGRESS):
    values = dict.fromkeys(exported.placeholders, PRIVATE)
    values["automatic-host"] = ingress.default_hostname
    manifest = read_manifest(dump(exported.document), variables=values)
    assert manifest.errors == []
    return pushed(manifest.applications[0].config, ingress)


def some(random, **fields):
    return {name: value for name, value in fields.items() if random.random() < 0.5}


def text(random):
    return f"echo {''.join(random.choices(PIECES, k=5))}."


def random_process(random, name):
    seconds = ("start_timeout_ms", "health_check_timeout_ms", "readiness_check_interval_ms")
    return {"type": name, "command": "" if name == "web" else "work"} | some(
        random,
        command=text(random),
        health_check=random.randrange(4),
        health_check_path="/up",
        readiness_check=random.randrange(4),
        sidecars=[{"name": "agent", "command": text(random)}],
        **{each: random.choice([1000, 5000, 60_000]) for each in seconds},
    )


def random_config(random):
    secrets = [
        {"name": "db", "key": "url", "environment_variable": "URL"},
        {"name": "a", "path": "/a"},
    ]
    environment = {"environment_variables": dict.fromkeys(("A", "NO"), PRIVATE), "secrets": secrets}
    hosts = [{"hostname": "a.example"}, {"hostname": INGRESS.default_hostname, "path": "/((a))"}]
    schedule = {"name": "1", "cron": "*/5 * * * *", "command": text(random)}
    replicated = some(random, replicas=2) and {"replicas": 2, "max_loss_ms": 45_000}
    mount = some(random, read_only=True, subpath="a", per_instance=True, no_copy=True)
    return AppConfig(
        processes=[random_process(random, x) for x in ("web", "worker")[: random.randint(1, 2)]],
        volumes=[{"volume": "data", "path": random.choice(["/data", "/a:b"]), **mount}],
        volume_definitions=[{"name": "data", "size_mb": 300, **replicated}],
        build=some(random, **environment, base_image="go:1", memory_mb=900, timeout_ms=90_000),
        routes=random.choice([{}, {"http": hosts, **some(random, tcp=[{"external_port": 99}])}]),
        **some(
            random,
            **environment,
            release_command=text(random),
            route_options=[random_options(random)],
            schedules=[schedule | some(random, time_zone="Asia/Tokyo")],
        ),
    )


def random_options(random):
    times = {
        x: random.choice([0, 1500, 60_000])
        for x in ("hsts_ms", "timeout_ms", "websocket_timeout_ms")
    }
    switches = {
        x: random.random() < 0.5
        for x in ("https_redirect", "sticky", "compress", "close_connections")
    }
    return HttpRoute(
        **some(
            random,
            **times,
            **switches,
            basic_auth_secret="staff",
            allow_from=[f"2001:db8::{random.randint(1, 9999)}"],
            max_body_mb=7,
            rate_limit={"requests": 5, "period_ms": 90_000},
            request_headers={"X-Token!": PRIVATE, "Cookie": ""},
            response_headers={"X-A": "((b))", "Server": ""},
            error_pages={503: text(random)},
        )
    )


def change_directly(random, name, lrp):
    """Change the settings that `lrp update`, `app scale` and `route set` can change."""
    scale = some(random, autoscale={"max": 5, "cpu_percent": 70}) or {
        "instances": random.randrange(4)
    }
    changes = some(
        random,
        memory_mb=random.randint(64, 4096),
        disk_mb=2048,
        stop_timeout_ms=random.choice([0, 2500, 600_000]),
        update={"order": "STOP_FIRST", "max_unavailable": 1},
        volume_mounts=[{"volume": name, "path": "/own"}],
    )
    lrp.MergeFrom(LrpDefinition(**changes, **scale))
    for route in lrp.routes.http:
        route.MergeFrom(random_options(random))
        route.https_redirect_when_certified &= not route.HasField("https_redirect")
    fill_defaults(lrp)


@pytest.mark.parametrize("seed", [*range(20), 186])  # 186: a worker with only a readiness check
def test_pushing_an_exported_manifest_gives_the_same_app(seed):
    random = Random(seed)
    app = pushed(random_config(random))
    for name, lrp in app.definitions.items():
        change_directly(random, name, lrp)
    exported = export_manifest(app)
    assert exported.notes == []
    for hidden in ("hunter2", "old.example", "./detected", ".profile"):
        assert hidden not in dump(exported.document)
    again = pushed_again(exported)
    assert replace(again, release=None) == replace(app, release=None)
    assert again.release.config.build == app.release.config.build
    assert again.release.config.release_command == app.release.config.release_command


def test_the_automatic_route_is_protected_on_another_cluster():
    app = pushed(ingress=replace(INGRESS, has_certificate=lambda _: True))
    app.definitions["web"].routes.http[0].basic_auth_secret = "staff"
    exported = export_manifest(app)
    assert (exported.placeholders, exported.secrets, exported.notes) == ([], ["staff"], [])
    [route] = pushed_again(exported, AppIngress("new.example")).definitions["web"].routes.http
    assert route == HttpRoute(
        hostname="new.example",
        path="/",
        port=8080,
        basic_auth_secret="staff",
        https_redirect_when_certified=True,
    )


def test_the_default_route_of_a_first_push_is_omitted():
    app = pushed()
    app.definitions["web"].routes.http.add(hostname="a.example")
    exported = export_manifest(app)
    assert exported.document["applications"][0]["routes"] == [{"route": "a.example"}]
    assert exported.notes == []


def test_settings_without_a_key_are_reported():
    app = pushed(AppConfig(processes=[{"type": "worker", "command": "work"}], no_route=True))
    worker = app.definitions["worker"]
    worker.placement_tags.append("gpu")
    worker.environment_variables["OWN"] = PRIVATE
    worker.volume_mounts.add(path="/cache", tmpfs={})
    [note] = export_manifest(app).notes
    assert note.endswith(
        "worker: the tmpfs mount at /cache, environment_variables.OWN, placement_tags"
    )


def test_a_release_of_an_earlier_version_has_all_its_commands():
    app = pushed()
    app.release.config.ClearField("manifest")
    exported = export_manifest(app)
    assert exported.document["applications"][0]["processes"][0]["command"] == "./detected"
    assert len(exported.notes) == 1

"""What an operator has set on a staging copy wins over the manifest that it shares."""

import json

import pytest

from diegod.cli.terminal.session import Session
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import push_targets
from diegod.models.validation.admission import lrp_row
from diegod.specs.apps.definitions import lrp_definitions
from diegod.specs.apps.web_routes import AppIngress
from diegod.v1.app_pb2 import AppConfig, Release

SANDBOX = {"environment_variables": {"API": "sandbox"}}
TEST_KEY = {"secrets": [{"name": "test", "key": "key", "environment_variable": "API"}]}
LIVE, LIVE_KEY = {"env": {"API": "live"}}, {"secrets": ["live/key=API"]}


class Store:
    def __init__(self, directory, name="store-staging"):
        self.directory, self.name, self.release, self.web = directory, name, None, None
        (directory / "index.html").touch()

    def push(self, manifest, flags=None, unset=(), **options):
        """Return the subjects of the notes about retained values."""
        text = json.dumps({"applications": [{"name": "store", **manifest}]})
        (self.directory / "manifest.yml").write_text(text)
        (target,) = push_targets(Session(), self.directory, self.name, ManifestOptions())
        previous, flags = self.release, AppConfig(**flags or {})
        prepared = prepare_push(target, previous, flags, unset, **options)
        self.release = Release(app=self.name, image="docker://a", config=prepared.config)
        self.web = lrp_definitions(
            self.release,
            present=previous and {self.name: self.row()},
            previous=previous and previous.config,
            ingress=AppIngress("staging.test"),
        )["web"]
        return [x.partition(" was set")[0] for x in prepared.notes if "on this copy" in x]

    def row(self):
        row = lrp_row(self.web)
        row.definition.CopyFrom(self.web)
        return row

    @property
    def api(self):
        return self.web.environment_variables.get("API") or self.web.secrets[0].name


@pytest.mark.parametrize("manifest", [LIVE, LIVE_KEY])
@pytest.mark.parametrize(("flags", "value"), [(SANDBOX, "sandbox"), (TEST_KEY, "test")])
def test_a_copy_retains_its_variable_or_secret(tmp_path, manifest, flags, value):
    store = Store(tmp_path)
    store.push({}, flags | {"build": flags})
    notes = store.push(manifest | {"build": manifest})
    assert (store.api, notes) == (value, ["API", "API"])
    assert "live" not in f"{store.web} {store.release.config.build}"


def test_the_value_remains_the_operators_while_the_manifest_has_the_same(tmp_path):
    store = Store(tmp_path)
    store.push({"env": {"API": "sandbox", "COLOR": "red"}}, SANDBOX)
    store.push({"env": {"API": "live", "COLOR": "blue"}})
    assert (store.api, store.web.environment_variables["COLOR"]) == ("sandbox", "blue")
    store.push({"env": {"API": "sandbox"}})
    store.push({})
    assert store.api == "sandbox"
    store.push({}, unset=["API"])
    assert (store.push(LIVE), store.api) == ([], "live")


def test_a_value_from_a_client_that_records_no_names_is_retained(tmp_path):
    store = Store(tmp_path)
    store.push({})
    store.release.config.environment_variables["API"] = "sandbox"
    assert (store.push(LIVE), store.api) == (["API"], "sandbox")


@pytest.mark.parametrize("manifest", [{}, {"name": None}])
def test_the_manifest_still_changes_its_own_app(tmp_path, manifest):
    store = Store(tmp_path, "store")
    store.push(manifest, SANDBOX)
    assert (store.push(manifest | LIVE), store.api) == ([], "live")


def test_a_copy_retains_its_sizes_volumes_and_route_options(tmp_path):
    store, office = Store(tmp_path), ["192.0.2.0/24"]
    flags = {"processes": [{"type": "web", "memory_mb": 64}]}
    store.push({"instances": 2}, flags | {"volumes": [{"volume": "samples", "path": "/data"}]})
    store.web.instances, store.web.routes.http[0].allow_from[:] = 1, office
    manifest = {"instances": 9, "memory": "2G", "disk_quota": "3G", "volumes": ["files:/data"]}
    manifest["route-options"] = {"allow-from": ["0.0.0.0/1"], "compress": True}
    for notes in (4, 0):
        assert len(store.push(manifest, lrps=[store.row()])) == notes
        web, route = store.web, store.web.routes.http[0]
        assert (web.instances, web.memory_mb, web.volume_mounts[0].volume) == (1, 64, "samples")
        assert (route.allow_from, route.compress, web.disk_mb) == (office, True, 3072)

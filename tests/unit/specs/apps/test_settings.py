"""Volumes, route options and update settings through a sequence of pushes and rollbacks."""

from copy import deepcopy

import pytest

from diegod.models.validation import admission
from diegod.specs.apps.config import AppConfigError, merge_config
from diegod.specs.apps.definitions import lrp_definitions
from diegod.specs.apps.process_checks import has_default_checks, start_page_request
from diegod.specs.apps.retained import record_removals, retain_settings
from diegod.specs.apps.web_routes import AppIngress, web_routes
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.definition_pb2 import UpdatePolicy
from diegod.v1.record_pb2 import DesiredLrp

OFFICE = ["192.0.2.0/24"]
DATA = {"volume": "data", "path": "/data"}


def routes(*names):
    parts = (name.partition("/") for name in names)
    return {"http": [{"hostname": host, "path": slash + path} for host, slash, path in parts]}


class Shop:
    def __init__(self, default_hostname="shop.apps.test"):
        self.configs, self.lrps = [AppConfig()], {}
        self.ingress = AppIngress(default_hostname)

    def push(self, manifest=None, *, types=("web", "worker"), unset=(), **flags):
        merged = merge_config(
            previous=self.configs[-1],
            detected=dict.fromkeys(types, "run"),
            manifest=None if manifest is None else AppConfig(**manifest),
            flags=AppConfig(**flags),
            unset=unset,
        )
        self._deploy(merged.config, AppConfig(**flags))
        return merged.notes

    def roll_back(self, number=-2):
        config = deepcopy(self.configs[number])
        retain_settings(config, self.configs[-1])
        self._deploy(config, None)

    def _deploy(self, config, flags):
        previous = self.configs[-1]
        record_removals("shop", config, previous, self.lrps)
        present = {k: DesiredLrp(definition=v, instances=v.instances) for k, v in self.lrps.items()}
        release = Release(app="shop", domain="d", image="docker://a", config=config)
        new = lrp_definitions(
            release, present=present, previous=previous, ingress=self.ingress, flags=flags
        )
        assert not any(map(admission.problems, new.values()))
        self.lrps = {each.process_guid: each for each in new.values()}
        self.configs.append(config)

    @property
    def web(self):
        return self.lrps["shop"]

    def allowed(self):
        return {x.hostname + x.path.rstrip("/"): [*x.allow_from] for x in self.web.routes.http}

    def volumes(self):
        return [[mount.volume for mount in each.volume_mounts] for each in self.lrps.values()]


@pytest.fixture
def shop():
    return Shop()


def test_only_unset_removes_a_volume(shop):
    shop.push()
    shop.push({"volumes": [DATA]})
    shop.roll_back()
    [note] = shop.push({})
    assert "--unset /data" in note
    assert shop.volumes() == [["data"], ["data"]]
    assert shop.push({}, unset=["/data/"]) == ()
    assert shop.volumes() == [[], []]


def test_an_unchanged_manifest_does_not_undo_flags_or_changes_of_the_lrp(shop):
    web = {"type": "web", "memory_mb": 100, "stop_timeout_ms": 1000}
    manifest = {"volumes": [DATA], "processes": [web], "route_options": [{"max_body_mb": 1}]}
    shop.push(manifest)
    shop.push(
        manifest, volumes=[DATA | {"volume": "big"}], processes=[{"type": "web", "memory_mb": 200}]
    )
    shop.web.stop_timeout_ms, shop.web.routes.http[0].max_body_mb = 2000, 2
    before = deepcopy(shop.web)
    shop.push(manifest)
    assert (shop.web, shop.web.memory_mb, shop.volumes()) == (before, 200, [["big"], ["big"]])


def test_a_re_added_process_type_gets_its_settings_and_the_new_volumes(shop):
    shop.push()
    shop.push({"processes": [{"type": "worker", "update_order": "STOP_FIRST"}]})
    shop.lrps["shop-worker"].stop_timeout_ms = 90_000
    shop.lrps["shop-worker"].volume_mounts.add(volume="own", path="/own")
    shop.push(types=["web"])
    shop.push(types=["web"], volumes=[DATA])
    shop.roll_back(1)
    worker = shop.lrps["shop-worker"]
    assert (worker.update.order, worker.stop_timeout_ms) == (UpdatePolicy.STOP_FIRST, 90_000)
    assert shop.volumes() == [["data"], ["own", "data"]]


def test_a_manifest_removes_its_options_and_schedules_but_no_protection(shop):
    shop.push({})
    shop.push(
        {"route_options": [{"allow_from": OFFICE, "compress": True}], "schedules": [{"name": "a"}]}
    )
    shop.roll_back()
    assert (shop.web.routes.http[0].compress, len(shop.configs[-1].schedules)) == (True, 1)
    shop.push({})
    assert (shop.web.routes.http[0].compress, len(shop.configs[-1].schedules)) == (False, 0)
    assert shop.allowed() == {"shop.apps.test": OFFICE}


def test_new_routes_of_a_protected_app_are_protected(shop):
    shop.push(routes=routes("a.test"))
    shop.web.routes.http[0].allow_from.extend(OFFICE)
    shop.push(routes=routes("a.test", "b.test"))
    assert shop.allowed() == {"a.test": OFFICE, "b.test": OFFICE}
    shop.push(no_route=True)
    shop.push()
    shop.push(routes=routes("c.test"))
    assert shop.allowed() == {"c.test": OFFICE}
    shop.roll_back(1)
    assert shop.allowed() == {"a.test": OFFICE}


@pytest.mark.parametrize(
    "new",
    [
        routes("a.test"),
        routes("b.test"),
        routes("a.test", "a.test/admin", "b.test"),
        routes("a.test", "a.test/admin", "a.test/admin/users"),
        routes("a.test", "a.test/admin") | {"tcp": [{"external_port": 9000}]},
    ],
)
def test_a_push_that_would_expose_a_protected_path_stops(shop, new):
    shop.push(routes=routes("a.test", "a.test/admin"))
    shop.web.routes.http[1].allow_from.extend(OFFICE)
    with pytest.raises(AppConfigError, match=r"route set a\.test/admin --unset allow-from"):
        shop.push(routes=new)
    shop.push(routes=routes("b.test", "b.test/admin"))
    assert shop.allowed() == {"b.test": [], "b.test/admin": OFFICE}


def test_protection_requires_a_route():
    with pytest.raises(AppConfigError, match="--route"):
        Shop(default_hostname="").push({"route_options": [{"allow_from": OFFICE}]})


def test_the_start_page_is_that_of_the_first_route(shop):
    shop.push(routes=routes("a.test/shop"))
    request = start_page_request(shop.web)
    assert (request.host, request.path, has_default_checks(shop.web)) == ("a.test", "/shop", True)
    assert start_page_request(shop.lrps["shop-worker"]) is None
    shop.push(processes=[{"type": "web", "health_check": "PORT"}])
    assert not has_default_checks(shop.web)


def test_a_re_added_route_regains_its_protection(shop):
    shop.push(routes=routes("a.test", "admin.test"))
    shop.web.routes.http[1].allow_from.extend(OFFICE)
    shop.push(routes=routes("a.test"))
    shop.push()
    shop.roll_back(1)
    assert shop.allowed() == {"a.test": [], "admin.test": OFFICE}


@pytest.mark.parametrize(
    "stricter", [{"basic_auth_secret": "staff"}, {"allow_from": ["192.0.2.1"]}]
)
def test_the_protection_of_a_host_does_not_replace_that_of_a_path(shop, stricter):
    options = [{"allow_from": OFFICE}, {"hostname": "a.test", "path": "/admin", **stricter}]
    shop.push({"routes": routes("a.test")})
    shop.push({"routes": routes("a.test", "a.test/admin"), "route_options": options})
    with pytest.raises(AppConfigError, match="/admin is protected"):
        shop.roll_back()


def test_neither_the_default_route_nor_a_flag_bypasses_the_manifest(shop):
    options = [{"hostname": "a.test", "allow_from": OFFICE}]
    manifest = {"routes": routes("a.test"), "route_options": options}
    shop.push()
    shop.push(manifest)
    assert shop.allowed() == {"a.test": OFFICE}
    shop.roll_back()
    assert shop.allowed() == {"shop.apps.test": OFFICE}
    other = Shop()
    other.push(manifest, routes=routes("b.test"))
    assert other.allowed() == {"b.test": OFFICE}


def test_the_allow_list_that_was_set_last_applies(shop):
    shop.push({"route_options": [{"allow_from": ["10.0.0.0/8"]}]}, routes=routes("a.test"))
    shop.web.routes.http[0].allow_from[:] = OFFICE
    shop.push(routes=routes("b.test"))
    assert shop.allowed() == {"b.test": OFFICE}
    shop.push({"route_options": [{"allow_from": ["10.0.0.1"]}]}, no_route=True)
    shop.push()
    shop.push(routes=routes("b.test"))
    assert shop.allowed() == {"b.test": ["10.0.0.1"]}


def test_a_re_added_process_type_does_not_regain_an_unmounted_volume(shop):
    shop.push(volumes=[DATA])
    shop.push(types=["web"])
    shop.push(types=["web"], unset=["/data"])
    shop.push()
    assert shop.volumes() == [[], []]


def test_a_protected_route_that_was_moved_away_does_not_stop_a_push(shop):
    options = [{"hostname": "a.test", "allow_from": OFFICE}]
    shop.push({"routes": routes("a.test"), "route_options": options})
    config, moved = shop.configs[-1], DesiredLrp(routes_moved_out=["a.test/"])
    assert not web_routes(config, config, moved, shop.ingress).http

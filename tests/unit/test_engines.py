"""Which engine a name or a data format selects, also if a plugin is broken."""

from dataclasses import replace
from types import ModuleType

import pytest
from diegod_mariadb.engine import MARIADB

from diegod.engines import builtin, registry
from diegod.plugins import DatabasePlugin, hookimpl, load_plugins
from diegod.v1.database_pb2 import Database


@pytest.fixture
def install(monkeypatch):
    def install(name, factory):
        module = ModuleType("acme")
        module.diegod_database_engines = hookimpl(lambda: [DatabasePlugin(name, "1.12", factory)])
        plugins = load_plugins([builtin, module], load_entry_points=False)
        monkeypatch.setattr(registry, "_plugins", lambda _: plugins)

    return install


def test_a_database_retains_its_version_when_a_plugin_adds_a_newer_one(install):
    install("mariadb", lambda: [replace(MARIADB, major="12"), MARIADB])
    assert registry.engine_named("MySQL").major == "12"
    assert registry.engine_of(Database(data_format="mariadb-11-debian-13")).major == "11"
    assert registry.engine_of(Database(data_format="mariadb-13-debian-14")) is None
    assert "too old" in registry.why_missing("mariadb")


def test_a_plugins_name_precedes_another_name_of_a_built_in_engine(install):
    assert registry.engine_named("redis").name == "valkey"
    install("redis", lambda: [replace(MARIADB, name="redis")])
    assert registry.engine_named("redis").name == "redis"


@pytest.mark.parametrize(
    ("factory", "why"),
    [
        (lambda: 1 / 0, "ZeroDivisionError"),
        (lambda: [MARIADB], "must have the name acme"),
        (lambda: [replace(MARIADB, name="acme", major="x y")], "numbers"),
        (lambda: [replace(MARIADB, name="acme", url="{user}")], "KeyError"),
        (lambda: [replace(MARIADB, name="acme", separate_variables={"A": "b"})], "KeyError"),
    ],
)
def test_a_broken_plugin_affects_only_its_own_databases(install, factory, why):
    install("acme", factory)
    assert [each.name for each in registry.installed_engines()] == ["postgres", "valkey"]
    assert why in registry.why_missing("acme")

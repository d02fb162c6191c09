"""Which variables a push, a replacement and a rollback take from a database binding."""

import json
import zipfile
from copy import deepcopy
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from diegod.cli.terminal.session import Session
from diegod.deploy.apps.database_requests import requested_bindings
from diegod.deploy.apps.dry_run import plan_push
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import PushTarget, push_targets
from diegod.engines.postgres import POSTGRES
from diegod.engines.registry import engine_named
from diegod.engines.valkey import VALKEY
from diegod.models import limits
from diegod.models.databases.names import binding_secret
from diegod.models.deploy_errors import DeployError
from diegod.specs.apps.bindings import (
    BindingRequest,
    add_binding,
    add_derived_variables,
    app_bindings,
    apply_requests,
    is_implied,
)
from diegod.specs.apps.config import AppConfigError
from diegod.specs.apps.manifest import read_manifest
from diegod.specs.apps.rollback_bindings import retain_bindings
from diegod.specs.databases import credentials
from diegod.v1.app_pb2 import AppConfig

request_for = partial(BindingRequest, engine=POSTGRES)
MARIADB = engine_named("mariadb")
ONE, MARIA = request_for("one"), request_for("maria", engine=MARIADB)
LARAVEL = {"composer.json": json.dumps({"require": {"laravel/framework": "^12"}})}
RAILS = {"Gemfile": 'gem "rails"\ngem "pg"\n', "config/application.rb": ""}
RAILS_8 = """
production:
  primary: &primary
    adapter: postgresql
  cache:
    <<: *primary
  queue:
    <<: *primary
  cable:
    <<: *primary
"""
FOR_BOTH_DRIVERS = "jdbc:mysql://maria:3306/app?useInformationSchema=false&permitMysqlScheme"
SHARED_URL = RAILS_8.replace("adapter: postgresql", 'url: <%= ENV["DATABASE_URL"] %>')


@pytest.fixture(autouse=True)
def _dockerfile_app(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("Dockerfile").write_text("FROM scratch\n")


def pushed(files, *requests, **variables):
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    flags = AppConfig(environment_variables=variables)
    return prepare_push(PushTarget("shop", Path()), None, flags, (), bindings=requests)


@pytest.mark.parametrize(
    ("files", "own", "added"),
    [
        ({}, {"DB_URL": "x"}, ()),
        (LARAVEL, {}, ("DB_URL", "DB_CONNECTION")),
        (LARAVEL, {"DB_CONNECTION": "pgsql"}, ("DB_URL",)),
        (LARAVEL | {"config/database.php": "env('DATABASE_URL')"}, {}, ("DB_CONNECTION",)),
        ({"api/pom.xml": ""}, {}, (*credentials.SPRING, *credentials.JDBC)),
        (RAILS, {}, ()),
        (RAILS | {"config/database.yml": RAILS_8}, {}, credentials.RAILS.values()),
        (RAILS | {"config/database.yml": SHARED_URL}, {}, ()),
    ],
)
def test_a_framework_gets_its_variables_and_no_database_advice(files, own, added):
    push = pushed(files, ONE, **own)
    assert app_bindings(push.config, "shop") == {"one": ["DATABASE_URL", *added]}
    stored = POSTGRES.binding_values("one", "role", "password")
    assert all(each.key in stored for each in push.config.secrets)
    assert not [note for note in push.notes if "database" in note.lower() or "DB_" in note]


@pytest.mark.parametrize("files", [LARAVEL, RAILS])
def test_only_an_unbound_app_is_advised_to_bind(files):
    assert "--db NAME" in str(pushed(files).notes)
    plan = plan_push(
        PushTarget("shop", Path()), AppConfig(), (), [BindingRequest("one"), BindingRequest("jobs")]
    )
    assert plan.databases == ["one", "jobs"]
    assert "--db NAME" not in str(plan.notes)
    declaring = PushTarget("shop", Path(), AppConfig(databases=[{"name": "own"}]))
    plan = plan_push(declaring, AppConfig(), (), [BindingRequest("jobs", place="manifest.yml:3")])
    assert plan.databases == ["jobs", "own"]
    assert not [each for each in plan.notes if "database" in each or "broker" in each]


def test_django_settings_that_ignore_the_binding_are_reported():
    files = {
        "manage.py": "DJANGO_SETTINGS_MODULE",
        "shop/settings.py": "django.db.backends.sqlite3",
    }
    assert "dj-database-url" in str(pushed(files, ONE).notes)


@pytest.mark.parametrize("name", ["DB_HOST", "DB_URL", "DB_CONNECTION"])
def test_a_binding_is_not_mixed_with_the_settings_of_another_server(name):
    push = pushed(LARAVEL, ONE, **{name: "mysql"})
    assert app_bindings(push.config, "shop") == {"one": ["DATABASE_URL"]}
    assert f"--unset {name}" in str(push.notes)


def test_a_push_never_replaces_a_url():
    assert not pushed({}, request_for("one", place="m:1"), DATABASE_URL="x").config.secrets
    with pytest.raises(DeployError, match="--replace"):
        pushed({}, ONE, DATABASE_URL="x")
    with pytest.raises(DeployError, match="--as"):
        pushed({}, ONE, request_for("two"))
    with pytest.raises(DeployError, match="not for Valkey"):
        pushed({}, request_for("jobs", "DATABASE_URL", engine=VALKEY))


def test_a_replacement_moves_every_variable_of_the_old_database():
    config = pushed(LARAVEL, ONE, request_for("one", "DIRECT_URL")).config
    before = app_bindings(config, "shop")
    add_binding(config, "shop", request_for("two"), replace=True)
    assert app_bindings(config, "shop") == {"two": before["one"]}


def test_a_rollback_retains_the_database_in_both_directions():
    bound, own = pushed(LARAVEL, ONE).config, pushed(LARAVEL, DATABASE_URL="x").config
    for old, current in ((deepcopy(bound), own), (deepcopy(own), bound)):
        retain_bindings(old, current, "shop")
        assert old == current


def test_a_similar_secret_is_not_a_binding():
    assert not app_bindings(AppConfig(secrets=[{"name": "db_url_shop", "key": "url"}]), "shop")


@pytest.mark.parametrize("name", ["name: shop,", ""])
def test_a_preview_gets_no_part_of_the_original_binding(name):
    keys = "services: [one], secrets: [db_one_binding_shop/password=PGPASSWORD]"
    Path("manifest.yml").write_text(f"applications: [{{{name} {keys}}}]")
    [target] = push_targets(Session(), Path(), "pr-1", ManifestOptions())
    assert not requested_bindings(Session(), (), target.services, is_preview=target.is_renamed)
    assert not target.manifest.secrets


@pytest.mark.parametrize(
    "text", ["", "one=", "one=DIEGOD_X", "one=PORT", "one:pg", "postgres://a:hunter2@b/c"]
)
def test_an_invalid_flag_is_rejected_without_its_password(text):
    with pytest.raises(DeployError, match="--db") as raised:
        requested_bindings(Session(), [text], (), is_preview=False)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("key", ["as: DIEGOD_X", "as: PORT", "scheme: pg"])
def test_an_invalid_key_of_a_service_is_rejected_with_its_line(key):
    [error] = read_manifest(f"applications:\n- services: [{{name: one, {key}}}]").errors
    assert "manifest.yml:2" in error


def test_the_longest_names_fit_and_remain_distinct():
    apps = ["a" * (limits.APP_NAME_BYTES_MAX - 1) + last for last in "bc"]
    assert [len(role) for role in {credentials.Binding("db", app).role for app in apps}] == [63, 63]
    secret = binding_secret("d" * limits.DATABASE_NAME_BYTES_MAX, apps[0])
    assert len(secret) <= limits.NAME_BYTES_MAX


def test_only_a_replacement_changes_the_permissions_of_a_binding():
    config = pushed(LARAVEL, ONE).config
    read_only = request_for("one", is_read_only=True)
    with pytest.raises(AppConfigError, match="--read-only --replace"):
        add_binding(config, "shop", read_only)
    add_binding(config, "shop", read_only, replace=True)
    for request in (ONE, request_for("one", "DATABASE_URL", "manifest.yml:2")):
        assert apply_requests(config, "shop", [request]) == []
    assert {each.name for each in config.secrets} == {"db_one_binding_read_shop"}
    assert not any(is_implied(each, config, "shop") for each in config.secrets)


def test_a_manifest_that_names_a_replaced_database_gets_advice():
    config = pushed({}, request_for("two")).config
    (note,) = apply_requests(config, "shop", [request_for("one", place="manifest.yml:2")])
    assert "replace one with two" in note
    assert "db bind one" not in note


def values_of(config, engine):
    stored = engine.binding_values("maria", "role", "password")
    return {each.environment_variable: stored[each.key] for each in config.secrets}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, {"DATABASE_URL": "mysql://role:password@maria:3306/app", "DB_PORT": "3306"}),
        (LARAVEL, {"DB_CONNECTION": "mysql", "DB_URL": "mysql://role:password@maria:3306/app"}),
        ({"pom.xml": ""}, {"SPRING_DATASOURCE_URL": FOR_BOTH_DRIVERS}),
        (
            {"pom.xml": "mariadb-java-client mysql-connector-j"},
            {"SPRING_DATASOURCE_URL": FOR_BOTH_DRIVERS},
        ),
        (
            {"api/build.gradle": "org.mariadb.jdbc:mariadb-java-client"},
            {
                "JDBC_DATABASE_URL": "jdbc:mariadb://maria:3306/app?user=role&password=password",
                "DATABASE_URL": "mysql://role:password@maria:3306/app",
            },
        ),
        *(
            (
                RAILS
                | {"Gemfile": f'gem "rails"\ngem "{driver}"\n'}
                | {"config/database.yml": RAILS_8.replace("postgresql", driver)},
                {
                    "DATABASE_URL": f"{driver}://role:password@maria:3306/app",
                    "QUEUE_DATABASE_URL": f"{driver}://role:password@maria:3306/app_queue",
                },
            )
            for driver in ("mysql2", "trilogy")
        ),
    ],
)
def test_each_framework_gets_its_form_of_a_mariadb_address(files, expected):
    config = pushed(files, MARIA).config
    assert expected.items() <= values_of(config, MARIADB).items()
    assert values_of(config, MARIADB)["WORDPRESS_DB_PASSWORD"] == "password"
    assert all(is_implied(each, config, "shop") for each in config.secrets)


def test_separate_variables_are_not_mixed_with_those_of_another_server():
    push = pushed({}, MARIA, DB_HOST="elsewhere")
    assert {x for x in values_of(push.config, MARIADB) if "DB_" in x} == {
        f"WORDPRESS_DB_{each}" for each in ("HOST", "NAME", "USER", "PASSWORD")
    }
    assert "db bind maria shop --replace" in str(push.notes)
    add_binding(push.config, "shop", MARIA, replace=True)
    assert values_of(push.config, MARIADB)["DB_HOST"] == "maria"
    assert not push.config.environment_variables


def test_a_replacement_with_another_engine_leaves_no_variable_of_the_old_one():
    config = pushed(LARAVEL, ONE).config
    before = deepcopy(config)
    add_binding(config, "shop", MARIA, replace=True)
    assert values_of(config, MARIADB)["DB_CONNECTION"] == "mysql"
    add_binding(config, "shop", ONE, replace=True)
    assert config == before


def test_a_client_without_the_plugin_retains_a_binding_and_creates_none():
    missing = BindingRequest("maria", place="m:1", missing_plugin="it lacks the plugin")
    config = pushed({}, MARIA).config
    before = deepcopy(config)
    assert (apply_requests(config, "shop", [missing]), config) == ([], before)
    assert "it lacks the plugin" in str(apply_requests(AppConfig(), "shop", [missing]))


@pytest.mark.parametrize("name", ["PORT", "PATH", "HOME", "INSTANCE_INDEX", "DB_HOST"])
def test_a_variable_that_diegod_sets_gets_no_url(name):
    with pytest.raises(AppConfigError, match=f"sets {name}"):
        add_binding(AppConfig(), "shop", replace(MARIA, variable=name), replace=True)


@pytest.mark.parametrize("variable", ["DATABASE_URL", "SHIORI_DATABASE_URL"])
def test_a_chosen_scheme_lasts_until_another_is_chosen(variable):
    def scheme(engine=POSTGRES):
        return values_of(config, engine)[variable].partition(":")[0]

    one = request_for("one", variable)
    config = pushed(LARAVEL | {"pom.xml": ""}, one).config
    old = deepcopy(config)
    apply_requests(config, "shop", [replace(one, scheme="postgres")])
    apply_requests(config, "shop", [one])
    add_binding(config, "shop", request_for("two", variable), replace=True)
    retain_bindings(old, config, "shop")
    assert (scheme(), old) == ("postgres", config)
    assert values_of(config, POSTGRES).get("DB_CONNECTION", "pgsql") == "pgsql"
    with pytest.raises(AppConfigError, match="mysql or mariadb"):
        add_binding(
            deepcopy(config), "shop", replace(one, engine=MARIADB, scheme="postgres"), replace=True
        )
    add_binding(config, "shop", replace(MARIA, variable=variable), replace=True)
    assert scheme(MARIADB) == "mysql"
    for chosen in ("mariadb", "mysql"):
        apply_requests(config, "shop", [replace(MARIA, variable=variable, scheme=chosen)])
        assert scheme(MARIADB) == chosen
        assert chosen in values_of(config, MARIADB).get("SPRING_DATASOURCE_URL", chosen)


def test_a_copy_gets_the_scheme_of_the_manifest():
    keys = "name: shop, services: [{name: one, scheme: postgres}]"
    Path("manifest.yml").write_text(f"applications: [{{{keys}}}]")
    [target] = push_targets(Session(), Path(), "staging", ManifestOptions())
    sql, jobs = requested_bindings(Session(), ["two", "jobs"], target.services, is_preview=True)
    config = pushed({}, replace(sql, engine=POSTGRES), replace(jobs, engine=VALKEY)).config
    assert {each.key for each in config.secrets} == {"url.postgres", "url"}


def test_a_jdbc_url_follows_the_driver_unless_its_secret_can_lack_the_key():
    with zipfile.ZipFile("shop.jar", "w") as archive:
        archive.writestr("BOOT-INF/classpath.idx", '- "BOOT-INF/lib/mariadb-java-client-3.jar"')
    config = pushed({}, MARIA).config
    (url,) = (x for x in config.secrets if x.environment_variable == "SPRING_DATASOURCE_URL")
    assert url.key == "SPRING_DATASOURCE_URL.mariadb"
    url.key = "SPRING_DATASOURCE_URL"
    add_derived_variables(config, "shop")
    assert url.key == "SPRING_DATASOURCE_URL"

"""The databases, generated secrets and references of a manifest, and the keys of app.json."""

import json
from pathlib import Path

import pytest

from diegod.models.databases.names import copy_database, is_valid_name
from diegod.specs.apps.app_json import read_app_json
from diegod.specs.apps.manifest import read_manifest
from diegod.specs.apps.own_address import resolve_address
from diegod.specs.compose.conversion_report import Conversion
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.definition_pb2 import LrpDefinition

TEXT = Path(__file__).with_name("manifest_resources.yml").read_text()


def test_every_key_is_parsed():
    manifest = read_manifest(TEXT)
    assert {each.conversion for each in manifest.report.conversions} == {Conversion.TAKEN}
    jobs = {"name": "shop-jobs", "engine": "valkey", "memory_mb": 64, "size_mb": 1024}
    reports = {"name": "reports", "scheme": "postgres", "extensions": ["vector"]}
    assert manifest.applications[0].config == AppConfig(
        databases=[
            {"name": "shop-db"},
            jobs | {"variable": "JOBS_URL"},
            reports | {"variable": "REPORTS_URL"},
        ],
        generated_secrets=[
            {"variable": "SECRET_KEY"},
            {"variable": "FERNET_KEY", "encoding": "BASE64URL", "bytes": 32},
        ],
        references=[
            {"variable": "PGHOST", "source": "DATABASE_URL", "part": "host"},
            {"variable": "site.url", "source": "app", "part": "url"},
        ],
    )


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ("databases: [shop]", "Use shop-db"),
        ("databases: [Shop_DB]", "lowercase letters"),
        ("databases: [a, a]", "listed twice"),
        ("databases: [{engine: valkey}]", "name is required"),
        ("databases: [{name: a, engin: valkey}]", "engine"),
        ("databases: [{name: a, as: PORT}]", "diegod sets PORT"),
        ("databases: [{name: a, memory: 512}]", "has no unit"),
        ("database: [a]", "databases"),
        ("databases: [a], databases: [b]", "combine the two entries"),
        ("generated_secrets: [A]", "generated-secrets"),
        ("generated-secrets: [A=hush]", "the name of a variable"),
        ("generated-secrets: [A], env: {A: b}", "sets A twice"),
        ("generated-secrets: [{name: A, bytes: 1}]", "8"),
        ("generated-secrets: [{name: A, encoding: uuid}]", "hex, base64, base64url"),
        ("references: {A: hush}", "DATABASE_URL.host"),
        ("references: {A: app.password}", "app.url"),
        ("references: {A: B.host, B: DATABASE_URL.url}", "B is itself a reference"),
        ("references: {A: app.url}, env: {A: b}", "also in env"),
    ],
)
def test_a_mistake_is_rejected_with_its_line(keys, message):
    [error] = read_manifest(f"applications:\n- {{name: shop, {keys}}}").errors
    assert "manifest.yml:2" in error
    assert message in error
    assert "hush" not in error


@pytest.mark.parametrize("copy", ["pr-7", "7", "a" * 63])
def test_the_database_of_a_copy_has_its_own_valid_name(copy):
    names = {copy_database(name, each) for name in ("db", "d" * 48) for each in (copy, f"{copy}x")}
    assert len(names) == 4
    assert all(map(is_valid_name, names))


@pytest.mark.parametrize(
    ("listed", "others", "host"),
    [
        ([], ["auto"], "auto"),
        ([], ["auto", "*.b", "a", "b"], "a"),
        (["b/admin", "c", "a"], ["auto", "d"], "c"),
        (["a/shop"], ["auto"], "a"),
    ],
)
def test_the_own_address_is_that_of_the_main_route(listed, others, host):
    def routes(names):
        parts = (each.partition("/") for each in names)
        return {"http": [{"hostname": x, "path": slash + path} for x, slash, path in parts]}

    reference = {"variable": "HOST", "source": "app", "part": "host"}
    config = AppConfig(routes=routes(listed), references=[reference])
    resolve_address(config, LrpDefinition(routes=routes([*others, *listed[::-1]])), "auto", str)
    assert config.environment_variables == {"HOST": host}


@pytest.mark.parametrize(
    ("content", "note"),
    [
        ({"env": {"PORT": "80"}}, "PORT of app.json, because an app cannot set that"),
        ({"env": {"A": {"value": ["b"]}}}, "its value is not text"),
        ({"env": {"A": "\ud800"}}, "its value is not text"),
        ({"env": {"A": {"generator": "url"}}}, 'only the generator "secret"'),
        ({"formation": {"web": {}}, "scripts": {"postdeploy": "a"}}, "formation of app.json"),
    ],
)
def test_app_json_reports_what_is_not_applied(content, note):
    found = read_app_json(json.dumps(content))
    assert note in found.notes[0]
    assert (found.variables, found.generated) == ({}, [])


def test_app_json_retains_values_as_they_are_written():
    found = read_app_json('{"env": {"A": 1.10, "B": {"value": false}, "C": "$A", "D": ""}}')
    assert found.variables == {"A": "1.10", "B": "false", "C": "$A"}
    assert "line 1 column 10" in read_app_json('{"env": {,}}').notes[0]
    assert not read_app_json('{"expo": {"env": 1}}').notes


def test_an_example_of_a_password_is_not_used():
    example = {"description": "Change it", "value": "admin"}
    env = {"ADMIN_PASSWORD": example, "MASTER_KEY": example, "ADMIN_USER": example}
    found = read_app_json(json.dumps({"env": env | {"NO_PASSWORD": example | {"value": False}}}))
    assert found.variables == {"ADMIN_USER": "admin", "NO_PASSWORD": "false"}
    assert found.generated == ["ADMIN_PASSWORD", "MASTER_KEY"]
    found = read_app_json('{"env": {"SECRET_KEY": {}, "MAIL_PASSWORD": {"required": false}}}')
    assert (found.generated, found.required) == (["SECRET_KEY"], [])

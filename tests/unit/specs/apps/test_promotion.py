"""A promotion stops if a build for the other app would make another image."""

import pytest

from diegod.models.databases.names import binding_secret
from diegod.specs.apps.promotion import build_conflicts, differences, promoted_config
from diegod.specs.apps.release_source import record_source
from diegod.v1.app_pb2 import AppConfig, Release


def release(app, builder="python", domain="shop", **config):
    made = Release(app=app, domain=domain, builder=builder, config=config)
    record_source(made, {"web": "serve"}, None)
    return made


def variables(builder="python", **given):
    return {"builder": builder, "environment_variables": given}


def secret(name, variable="TOKEN"):
    return [{"name": name, "environment_variable": variable}]


def build_secret(name, variable="TOKEN", **fields):
    return {"build": {"secrets": secret(name, variable)}, **fields}


def build_database(app):
    return {"build": {"uses_databases": True}, "secrets": secret(binding_secret("db", app), "URL")}


def chosen(builder):
    return {"builder": builder, "build": {"builder": builder}}


def promoted(staging, live):
    source, current = release("staging", **staging), release("live", **live)
    flags = AppConfig(build={"steps": current.config.build.steps})
    config, _ = promoted_config(source, current, None, flags=flags)
    new = Release(app="live", domain=current.domain, builder=source.builder, config=config)
    return source, current, new


@pytest.mark.parametrize(
    ("staging", "live", "conflict"),
    [
        (variables(VITE_URL="hush"), variables(VITE_URL="2"), "VITE_URL: its value differs"),
        (variables(NEXT_PUBLIC_A="hush"), {}, "NEXT_PUBLIC_A: the build had it"),
        ({}, variables(REACT_APP_A="hush"), "REACT_APP_A: the build lacked it"),
        (variables("node", PUBLIC_URL="1"), variables("node"), "PUBLIC_URL: the build had it"),
        (variables(GOVERSION="1"), {}, "GOVERSION: the build had it"),
        ({"build": {"environment_variables": {"A": ""}}}, {}, "A: the build had it"),
        ({"build": {"base_image": "python:3.11"}}, {}, "the base image"),
        ({}, {"build": {"steps": {"extras": ["s3"]}}}, "build.extras of the manifest"),
        (chosen("php"), {}, "the builder: php, instead of python"),
        ({}, chosen("php"), "the builder: python, instead of php"),
        ({"builder": ""}, {}, "the builder: none, instead of python"),
        ({}, {"builder": ""}, "the builder: python, instead of none"),
        (build_secret("a"), {}, "TOKEN: the build had it"),
        (build_secret("a", "VITE_A"), build_secret("b", "VITE_A"), "VITE_A: it is another secret"),
        (
            build_secret("a", "VITE_A"),
            build_secret("a", "VITE_A", domain="other"),
            "VITE_A: it is another secret",
        ),
        (
            build_database("staging"),
            build_database("live"),
            "--build-db: the build could read the database db",
        ),
    ],
)
def test_other_build_settings_are_conflicts(staging, live, conflict):
    assert [*build_conflicts(*promoted(staging, live))] == [conflict]


@pytest.mark.parametrize(
    ("staging", "live"),
    [
        (variables(VITE_URL="1"), variables(VITE_URL="1")),
        (variables(PUBLIC_URL="1"), variables(PUBLIC_URL="2")),
        (variables("dockerfile", VITE_URL="1"), variables("dockerfile", VITE_URL="2")),
        ({"builder": "dockerfile"}, {}),  # the commit has added one
        (chosen("python"), {"build": {"memory_mb": 512}}),
        (build_secret("a", "VITE_A"), build_secret("a", "VITE_A")),
        (build_secret("a"), build_secret("b")),
    ],
)
def test_these_settings_do_not_shape_the_image(staging, live):
    assert [*build_conflicts(*promoted(staging, live))] == []


@pytest.mark.parametrize(
    ("live", "is_named"),
    [(build_secret("a"), False), (build_secret("b"), True), (build_secret("a", domain="b"), True)],
)
def test_another_build_secret_is_named(live, is_named):
    source, _, new = promoted(build_secret("a"), live)
    assert any("TOKEN" in each for each in differences(source, new, ("a", "b"))) == is_named

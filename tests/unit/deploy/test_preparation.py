"""The settings that a push derives from a directory before it contacts the cluster."""

import zipfile
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.cli.terminal.errors import USAGE, status_of
from diegod.cli.terminal.session import Session
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.naming import app_name
from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import PushTarget, push_targets
from diegod.models.deploy_errors import DeployError
from diegod.v1.app_pb2 import AppConfig, Release

TWO_APPS = "applications:\n- {name: api, path: server}\n- {name: ui, docker: {image: nginx}}"


@pytest.fixture(autouse=True)
def _source_directory(tmp_path, monkeypatch):
    (tmp_path / "My Café").mkdir()
    monkeypatch.chdir(tmp_path / "My Café")


def targets(name="", **flags):
    return push_targets(Session(), Path(), name, ManifestOptions(**flags))


def prepared(builder=""):
    return prepare_push(PushTarget("a", Path()), None, AppConfig(build={"builder": builder}), ())


@pytest.mark.parametrize(
    ("manifest", "name"),
    [
        ("kind: Pod", "my-cafe"),
        ("applications: [{memory: 1G}]", "my-cafe"),
        ("applications: [{name: shop}]", "shop"),
    ],
)
def test_push_and_the_app_commands_derive_the_same_name(manifest, name):
    Path("manifest.yml").write_text(manifest)
    assert [each.name for each in targets()] == [app_name("")] == [name]


def test_a_name_selects_one_of_several_applications():
    Path("manifest.yml").write_text(TWO_APPS)
    api, ui = targets()
    assert (api.directory, ui.image) == (Path("server"), "nginx")
    ui.manifest_file.is_named = True
    assert targets("ui") == [replace(ui, is_named=True)]
    for ambiguous in (lambda: targets("other"), lambda: app_name("")):
        with pytest.raises(DeployError, match="api, ui"):
            ambiguous()


def test_a_renamed_application_does_not_get_the_routes():
    Path("manifest.yml").write_text("applications: [{name: a, routes: [{route: example.com}]}]")
    assert targets("a")[0].manifest.routes.http
    assert not targets("pr-1")[0].manifest.routes.http


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_variables_come_from_files_and_flags(encoding):
    Path("manifest.yml").write_text("applications:\n- env:\n    A: ((a))-((b))", encoding)
    Path("vars.yml").write_text("a: 1.10\r\nb: file\r\n", encoding)
    [target] = targets(vars_file=[Path("vars.yml")], var=["b=flag"])
    assert target.manifest.environment_variables == {"A": "1.10-flag"}


@pytest.mark.parametrize("text", ["a=1", "a: [1]", "a: 'open"])
def test_an_invalid_file_of_variables_is_reported_with_its_line(text):
    Path("manifest.yml").write_text(TWO_APPS)
    Path("vars.yml").write_text(text)
    with pytest.raises(DeployError, match=r"^vars\.yml:1: ") as raised:
        targets(vars_file=[Path("vars.yml")])
    assert status_of(raised.value.reason) == USAGE


def test_a_dockerfile_wins_unless_a_builder_is_selected():
    Path("index.html").write_text("hello")
    assert prepared().builder == "static"
    Path("Dockerfile").write_text("FROM nginx")
    assert (prepared().builder, prepared("static").builder) == ("dockerfile", "static")


def test_a_procfile_applies_even_if_it_is_not_uploaded():
    Path("Dockerfile").write_text("FROM nginx")
    Path(".dockerignore").write_text("Procfile")
    Path("Procfile.txt").write_text("release: migrate")
    assert any("Rename it" in note for note in prepared().notes)
    Path("Procfile.txt").rename("Procfile")
    assert prepared().config.release_command == "migrate"


def test_the_commands_of_the_manifest_are_used_for_builder_detection():
    Path("manifest.yml").write_text("applications: [{command: bundle exec puma}]")
    Path("package.json").write_text('{"scripts": {"start": "node ."}}')
    Path("Gemfile").write_text("")
    assert prepare_push(*targets(), None, AppConfig(), ()).builder == "ruby"


@pytest.mark.parametrize(("buildpack", "builder"), [("go", "dockerfile"), ("python", "python")])
def test_a_dockerfile_still_replaces_the_buildpack_of_a_newer_builder(buildpack, builder):
    Path("manifest.yml").write_text(f"applications: [{{buildpack: {buildpack}_buildpack}}]")
    Path("Dockerfile").write_text("FROM scratch")
    Path("main.py").write_text("")
    assert prepare_push(*targets(), None, AppConfig(), ()).builder == builder


def test_the_builder_of_the_manifest_replaces_a_dockerfile():
    Path("manifest.yml").write_text("applications: [{build: {builder: static}}]")
    Path("Dockerfile").write_text("FROM scratch")
    Path("index.html").touch()
    assert prepare_push(*targets(), None, AppConfig(), ()).builder == "static"


def test_auto_forgets_the_builder_of_the_current_release():
    Path("package.json").write_text('{"scripts": {"start": "node ."}}')
    Path("index.php").write_text("")
    target, current = PushTarget("a", Path()), Release(builder="node", state=Release.CURRENT)
    assert prepare_push(target, current, AppConfig(), ()).builder == "node"
    again = prepare_push(target, current, AppConfig(build={"builder": "auto"}), ())
    assert again.builder == "php"


def test_a_jar_is_pushed_alone():
    with zipfile.ZipFile("shop-1.0-SNAPSHOT.jar", "w") as jar:
        jar.writestr("META-INF/MANIFEST.MF", "Main-Class: Shop\r\nBuild-Jdk-Spec: 17\r\n")
    Path("index.html").write_text("")
    [target] = push_targets(Session(), Path("shop-1.0-SNAPSHOT.jar"), "", ManifestOptions())
    found = prepare_push(target, None, AppConfig(), ())
    assert (target.name, found.plan.summary) == ("shop", "Java 17, prebuilt")
    assert list(found.source.paths()) == ["shop-1.0-SNAPSHOT.jar"]
    target.directory.write_text("damaged")
    with pytest.raises(DeployError, match="not a valid archive"):
        prepare_push(target, None, AppConfig(), ())

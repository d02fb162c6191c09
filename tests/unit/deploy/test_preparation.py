"""What a push decides from a directory before it uses the cluster."""

from pathlib import Path

import pytest

from diegod.cli.terminal.errors import USAGE, status_of
from diegod.cli.terminal.session import Session
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.naming import app_name
from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.targets import PushTarget, push_targets
from diegod.deploy.errors import DeployError
from diegod.v1.app_pb2 import AppConfig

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
    assert targets("ui") == [ui]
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

"""What a push uploads and plans for an app in a monorepo, and for the manifest's build keys."""

import json
from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.builders.workspace_files import workspace_of
from diegod.cli.terminal.session import Session
from diegod.contracts.builder import BuildError
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.preparation import prepare_push
from diegod.deploy.apps.source_root import find_workspace
from diegod.deploy.apps.targets import PushTarget, push_targets
from diegod.git_runner.job import wider_source
from diegod.models.deploy_errors import DeployError
from diegod.testing.memory_source import MemorySource
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.git_pb2 import GitJob
from tests.unit.client.sources.trees import git

WEB = {"name": "web", "scripts": {"start": "node ."}, "dependencies": {"@acme/ui": "*"}}
UI = {"name": "@acme/ui", "version": "1.2.0", "private": True, "scripts": {"build": "tsc"}}
NPM = {
    "package.json": {"workspaces": ["apps/*", "./packages/**"]},
    "package-lock.json": "{}",
    "apps/web/package.json": WEB,
    "apps/api/package.json": {"name": "api"},
    "packages/ui/package.json": UI | {"dependencies": {"@acme/icons": "1"}},
    "packages/art/icons/package.json": UI | {"name": "@acme/icons"},
}
UV = {
    "pyproject.toml": '[tool.uv.workspace]\nmembers = ["apps/*", "libs/*"]',
    ".python-version": "3.12",
    "apps/web/pyproject.toml": '[project]\nname = "web"\ndependencies = ["Acme_Core>=1"]',
    "apps/web/main.py": "",
    "apps/api/pyproject.toml": '[project]\nname = "api"',
    "libs/core/pyproject.toml": '[project]\nname = "acme-core"',
}
CARGO = {
    "Cargo.toml": '[workspace]\nmembers = ["apps/*"]',
    "Cargo.lock": "",
    "rust-toolchain.toml": '[toolchain]\nchannel = "1.90"',
    "apps/web/Cargo.toml": '[package]\nname = "web"\nversion.workspace = true',
    "apps/web/src/main.rs": "",
    "apps/api/Cargo.toml": '[package]\nname = "api"',
    "apps/api/src/main.rs": "",
}
GO = {
    "apps/web/go.mod": "module web",
    "apps/web/main.go": "package main",
    "libs/text/go.mod": "module example.com/text",
}
STAGES = "FROM a AS Base\nARG SOURCE_VERSION\nFROM base AS prod\nRUN x\nFROM b AS dev\n"


@pytest.fixture(autouse=True)
def _repository(tmp_path, monkeypatch):
    (tmp_path / "repository/.git").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "repository")


def prepared(files, app="apps/web", current=None, **build):
    manifest = {f"{app}/manifest.yml": {"applications": [{"name": "web", "build": build}]}}
    for name, content in (files | manifest).items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(content if isinstance(content, str) else json.dumps(content))
    (target,) = push_targets(Session(), Path(app), "", ManifestOptions())
    return prepare_push(target, current, AppConfig(), ())


def error_of(files, **build):
    with pytest.raises(DeployError) as raised:
        prepared(files, **build)
    return " ".join([raised.value.message, *raised.value.details])


@pytest.mark.parametrize(
    ("root", "manager"),
    [
        ({}, "npm"),
        ({"package.json": {"workspaces": {"packages": ["{apps,packages}/**"]}}}, "npm"),
        (
            {
                "package.json": {"packageManager": "pnpm@10.4.1"},
                "pnpm-workspace.yaml": "\ufeffpackages:\r\n- '**'\r\nlinkWorkspacePackages: true",
            },
            "pnpm",
        ),
    ],
)
def test_a_member_is_built_from_the_root_after_the_members_that_it_needs(root, manager):
    push = prepared(NPM | root | {".nvmrc": "22"})
    assert (push.member, push.plan.summary) == ("apps/web", f"Node.js 22 with {manager}")
    assert "built_members='packages/art/icons\npackages/ui'\n" in push.plan.script
    assert push.directory == Path("apps/web").resolve()
    assert find_workspace(Path("apps/web"))[1].unrelated() == ["apps/api"]


def test_the_apps_ignore_files_apply_in_a_workspace_and_no_manifest_is_uploaded():
    hidden = {"apps/web/notes": "", "apps/api/manifest.yml": "", ".env": "A=1", "logs/a": ""}
    rules = {"apps/web/.cfignore": "/notes", ".dockerignore": "logs\napps/web"}
    push = prepared(NPM | hidden | rules)
    assert {*NPM} <= {*push.source.paths()}
    assert not {*hidden, "apps/web/manifest.yml"} & {*push.source.paths()}
    names = [each.name for each in push.source.entries]
    assert len(names) == len({*names})
    assert all(str(Path(name).parent) in names[:n] for n, name in enumerate(names) if "/" in name)


@pytest.mark.parametrize(
    "files",
    [
        NPM | {"package.json": {"workspaces": ["apps/*", "!apps/web"]}},
        NPM | {"package.json": "{broken"},
        NPM | {"apps/web/.git": "gitdir: elsewhere"},
        UV | {"apps/web/requirements.txt": ""},
        UV | {"pyproject.toml": UV["pyproject.toml"] + '\nexclude = ["apps/w*"]'},
    ],
)
def test_an_app_outside_the_workspace_keeps_its_root(files):
    assert prepared(files).member == ""


def test_an_app_with_its_own_lock_file_keeps_its_root_unless_it_needs_a_private_package():
    files = NPM | {"apps/web/package-lock.json": "{}"}
    assert prepared(files).member == "apps/web"
    files["packages/ui/package.json"] = UI | {"private": False}
    alone = prepared(files)
    assert (alone.member, "package.json" in alone.source.paths()) == ("", True)
    assert any("`build.context: ../..`" in each for each in alone.notes)
    assert "built_members=packages/ui\n" in prepared(files, context="..\\..\\").plan.script


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({".cfignore": "packages/ui"}, "packages/ui/package.json, which is not uploaded"),
        (
            {"apps/web/package.json": WEB | {"dependencies": {"@acme/ui": "^2"}}},
            "npm would request the private package @acme/ui",
        ),
        (
            {
                "pnpm-workspace.yaml": "packages: [apps/*, packages/*]",
                "package.json": {"packageManager": "pnpm@10"},
            },
            'Replace its version "*" with "workspace:*"',
        ),
    ],
)
def test_a_private_package_is_never_requested_from_a_registry(files, expected):
    assert expected in error_of(NPM | files)


@pytest.mark.parametrize(
    ("name", "spec"),
    [("ui", "file:../../packages/ui"), ("ui", "workspace:@acme/ui@*"), ("@acme/ui", "workspace:^")],
)
def test_a_member_can_be_named_by_a_path_or_an_alias(name, spec):
    push = prepared(NPM | {"apps/web/package.json": WEB | {"dependencies": {name: spec}}})
    assert "built_members='packages/art/icons\npackages/ui'\n" in push.plan.script


@pytest.mark.parametrize(
    "files",
    [
        {"apps/api/package.json": "{{name}}"},
        {
            "pnpm-workspace.yaml": "packages: ['**']",
            "package.json": {"packageManager": "pnpm@8.15.0"},
        },
        {
            "apps/api/package.json": UI | {"name": "storybook", "dependencies": {"storybook": "8"}},
            "apps/web/package.json": WEB | {"devDependencies": {"storybook": "^8"}},
        },
    ],
)
def test_a_template_an_old_pnpm_and_an_app_with_a_public_name_do_not_stop_the_build(files):
    assert "built_members='packages/art/icons\npackages/ui'\n" in prepared(NPM | files).plan.script


def test_a_uv_member_gets_a_version_that_all_members_allow():
    core = UV["libs/core/pyproject.toml"] + '\nrequires-python = "<3.12"'
    push = prepared(UV | {".python-version": "", "libs/core/pyproject.toml": core})
    assert push.plan.summary == "Python 3.11 with uv"


@pytest.mark.parametrize(
    ("files", "unrelated"),
    [({}, ["apps/api"]), ({"apps/web/Dockerfile": "FROM a\nCOPY apps/api /"}, [])],
)
def test_a_deployment_ignores_other_apps_unless_its_dockerfile_can_copy_them(files, unrelated):
    prepared(NPM | files)
    job = GitJob(source={"path": "apps/web"})
    assert wider_source(job, PushTarget("web", Path("apps/web"))) == ("", unrelated)


def test_a_uv_member_uses_the_lock_and_the_version_of_the_root():
    push = prepared(UV | {"uv.lock": ""})
    assert (push.member, push.plan.summary) == ("apps/web", "Python 3.12 with uv")
    assert "../../libs/core/pyproject.toml\n../../pyproject.toml\n../../uv.lock" in push.plan.script
    assert find_workspace(Path("apps/web"))[1].unrelated() == ["apps/api"]


def test_pip_never_installs_a_uv_workspace():
    assert prepared(UV | {"main.py": ""}, app=".").plan.summary.endswith("with uv")


@given(
    st.lists(st.text("*!{},./aw[]", max_size=8) | st.integers(), max_size=3),
    st.text('[]{}:"-, \npackges*', max_size=30),
)
def test_no_list_of_members_causes_a_traceback(patterns, yaml):
    files = {"package.json": json.dumps({"workspaces": patterns}), "pnpm-workspace.yaml": yaml}
    with suppress(BuildError):
        found = workspace_of(MemorySource(files | {"a/w/package.json": "{}"}), "a/w")
        assert {*found.node} in (set(), {"", "a/w"})


def test_a_dockerfile_gets_the_root_only_if_it_copies_what_only_that_has():
    own = prepared(NPM | {"apps/web/Dockerfile": "FROM a\nCOPY package.json package-lock.json* ./"})
    assert (own.recipe.path, own.source.directory.name) == ("Dockerfile", "web")
    assert prepared({}, context="../..").recipe.path == "apps/web/Dockerfile"
    wide = prepared({"apps/web/Dockerfile": "FROM a\nCOPY packages/ui ui"})
    assert (wide.recipe.path, wide.directory.name) == ("apps/web/Dockerfile", "web")
    assert "packages/ui/package.json" in wide.source.paths()


def test_the_manifest_selects_a_dockerfile_and_its_stage():
    files = {"apps/web/docker/prod.Dockerfile": STAGES}
    assert "To build docker/prod.Dockerfile, set `build.dockerfile`" in error_of(files)
    recipe = prepared(files, dockerfile="./docker/prod.Dockerfile", target="PROD").recipe
    assert (recipe.path, recipe.text.splitlines()[-1]) == ("docker/prod.Dockerfile", "RUN x")
    assert recipe.arguments("abc") == {"SOURCE_VERSION": "abc"}


@pytest.mark.parametrize(
    ("build", "expected"),
    [
        ({"target": "test"}, "has no stage test. It has: base, prod, dev"),
        ({"dockerfile": "Dockerfile.prod"}, "Correct build.dockerfile"),
        ({"dockerfile": "../Dockerfile"}, "outside the build's context"),
        ({"dockerfile": "/etc/passwd"}, "relative to the app's directory"),
        ({"context": "../../.."}, "outside the repository"),
        ({"context": "../api"}, "a directory above the app's"),
        ({"target": "prod", "command": "make"}, "does not apply to a Dockerfile"),
        ({"command": ["make"]}, "expected a string"),
        ({"builder": "static", "packages": "jq; rm"}, 'build.packages: "jq;" is not'),
    ],
)
def test_a_wrong_build_key_is_rejected_with_its_cause(build, expected):
    assert expected in error_of({"apps/web/Dockerfile": STAGES, "apps/Dockerfile": ""}, **build)


def test_a_command_replaces_the_dockerfile_and_is_not_retained():
    files = {"apps/web/Dockerfile": STAGES, "apps/web/main.py": ""}
    first = prepared(files, command="make assets")
    assert (first.builder, first.config.build.steps.command) == ("python", "make assets")
    second = prepared(files, current=Release(config=first.config, state=Release.CURRENT))
    assert (second.builder, second.config.build.HasField("steps")) == ("dockerfile", False)


def test_an_ignored_hook_is_reported():
    files = {".gitignore": "/bin/", "bin/post_compile": "", "main.py": ""}
    assert any("bin/post_compile does not run" in each for each in prepared(files, app=".").notes)


def test_the_root_of_a_workspace_lists_its_apps():
    site = {"name": "site", "scripts": {"build": "vite build"}, "devDependencies": {"vite": "7"}}
    files = NPM | {"apps/site/package.json": site, "packages/ui/package.json": site | UI}
    error = error_of(files, app=".")
    assert "Its apps are: apps/site, apps/web. " in error
    assert "`diegod push apps/site`" in error


def test_a_cargo_member_uses_the_lock_and_the_toolchain_of_the_root():
    push = prepared(CARGO)
    assert (push.member, push.plan.summary) == ("apps/web", "Rust 1.90")
    assert push.plan.processes == {"web": "target/release/web"}
    assert "is_locked=yes\n" in push.plan.script
    assert prepared({"apps/web/Cargo.lock": ""}).member == ""


def test_a_go_member_uses_go_work_unless_git_ignores_it():
    push = prepared(GO | {"go.work": "go 1.99\nuse (\n\t./apps/web // app\n\t./libs/text\n)"})
    assert (push.member, push.plan.summary) == ("apps/web", "Go 1.99")
    assert "libs/text/go.mod" in push.source.paths()
    git(Path(), "init")
    assert prepared({".gitignore": "go.work"}).member == ""


@pytest.mark.parametrize(
    "files",
    [
        {"go.work": "use ./libs/text\n// use ./apps/web"},
        {"go.work": "use ./apps/web\nuse ../outside"},
        {"go.work": "use ./apps/web", "apps/web/vendor/modules.txt": ""},
        {"apps/web/go.mod": "module web\nreplace a => ./a\nreplace b => b.org/b v1.0.0"},
        {"apps/web/go.mod": "module web\nreplace a => ../../../outside"},
    ],
)
def test_a_go_module_that_needs_no_workspace_or_cannot_have_it_is_built_alone(files):
    assert prepared(GO | files).member == ""


def test_only_the_modules_that_go_mod_replaces_are_uploaded_with_the_app():
    module = "module web\nreplace (\n\texample.com/text v1.0.0 => ../../libs/text\n)"
    others = dict.fromkeys(("libs/other/go.mod", "apps/api/go.mod", ".notes"), "")
    push = prepared(GO | others | {"apps/web/go.mod": module})
    assert (push.member, {*push.source.paths()}) == ("apps/web", {*GO})

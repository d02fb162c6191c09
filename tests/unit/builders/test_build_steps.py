"""The manifest's build steps in each builder's plan, and the notes that name them."""

import os
import re
import subprocess

import pytest

from diegod.builders.app_source import AppSource
from diegod.builders.base_images import plan_images, tool_images
from diegod.builders.build_command import with_command
from diegod.builders.selection import choose_builder
from diegod.builders.shell_scripts import read_script
from diegod.builders.staging import staging_task
from diegod.contracts.builder import BaseImage, BuildError, BuildPlan
from diegod.models.databases.names import binding_secret
from diegod.specs.apps.bindings import with_databases
from diegod.testing.memory_source import MemorySource
from diegod.v1.app_pb2 import AppConfig, BuildSteps
from tests.images.official import DEBIAN_RELEASES
from tests.unit.builders.plans import notes_of, package_json, plan_build

GO = {"go.mod": "module shop", "main.go": "package main\nfunc main() {}"}
PYPROJECT = """[project]
name = "shop"
dependencies = ["flask"]
[project.optional-dependencies]
postgres = ["psycopg[binary]"]
all = ["shop[postgres]", "redis"]
[dependency-groups]
Prod_Only = ["gunicorn", {include-group = "all"}]
dev = ["pymysql"]
"""
PYTHON = {"pyproject.toml": PYPROJECT, "main.py": ""}


def plan(files, buildpacks=(), **steps):
    source = AppSource(MemorySource(files), buildpacks=buildpacks, steps=BuildSteps(**steps))
    return choose_builder(source).plan


@pytest.mark.parametrize(
    ("lock", "command"),
    [
        ("yarn.lock", "yarn install && yarn run build"),
        ("package-lock.json", "npm ci && npm run build"),
        ("README", "npm install && npm run build"),
    ],
)
def test_a_nested_front_end_is_reported_with_its_own_package_manager(lock, command):
    files = GO | {"frontend/package.json": "{}", f"frontend/{lock}": ""}
    assert f"`build.command: cd frontend && {command}`" in notes_of(files)


def test_the_front_end_that_the_command_names_selects_node():
    files = GO | {"docs/package.json": "{}", "ui/app/package.json": "{}", "ui/app/.nvmrc": "22"}
    found = plan(files | {"ui/app/pnpm-lock.yaml": ""}, command="pnpm --dir=./ui/app/ build")
    assert found.summary == "Go 1.26, and Node.js 22 with pnpm"
    assert "node" not in found.environment["PATH"]
    assert not found.notes


def test_a_front_end_without_a_version_file_uses_that_of_the_app():
    files = {"requirements.txt": "", "ui/package.json": "{}", ".nvmrc": "22"}
    built = plan(files, command="cd ui && npm run build")
    assert "Node.js 22" in built.summary
    assert ".nvmrc" not in "".join(built.notes)
    assert re.search(r"Not applied: \.nvmrc.*`build.command`", notes_of(files))
    assert "Node.js 20" in plan(files | {"ui/.nvmrc": "20"}, command="cd ui && npm ci").summary


def test_the_command_gets_its_package_manager_if_the_top_has_another():
    nested = {"ui/package.json": "{}", "ui/pnpm-lock.yaml": "", "ui/.nvmrc": "22"}
    command = "cd ui && pnpm install && pnpm run build"
    tools = package_json(devDependencies={"prettier": "3"})
    assert plan(GO | tools | nested, command=command).summary.endswith("Node.js 22 with pnpm")
    server = package_json(scripts={"start": "node ."})
    assert "other_specs=pnpm@10\n" in plan(server | nested, command=command).script


def test_a_script_with_another_name_is_reported_and_a_command_builds_the_site():
    files = package_json(scripts={"build:site": "vite build"}, devDependencies={"vite": "7"})
    files |= {"index.html": "", "yarn.lock": ""}
    assert "`build.command: yarn run build:site`" in notes_of(files)
    assert (
        plan(files, command="yarn build:site").summary
        == "Static site, built by Node.js 24 with yarn"
    )


def test_only_the_extras_for_production_are_suggested():
    notes = notes_of(PYTHON | {"uv.lock": ""})
    assert "psycopg is not installed. If the app needs it, set `build.extras: [postgres]`" in notes
    assert "pymysql" not in notes


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"uv.lock": ""}, "extras='--extra=postgres --group=prod-only'"),
        ({"poetry.lock": ""}, "extras='--extras=postgres --only=prod-only'"),
        ({}, "requirements='flask\npsycopg[binary]\ngunicorn\nredis\npsycopg[binary]'"),
    ],
)
def test_each_tool_installs_extras_and_groups(files, expected):
    assert expected in plan(PYTHON | files, extras=["postgres", "prod.only"]).script


@pytest.mark.parametrize(
    ("files", "expected"),
    [({}, "no extra pg. It has: all, dev, postgres"), ({"requirements.txt": ""}, "build.command")],
)
def test_an_extra_that_cannot_be_installed_is_rejected(files, expected):
    with pytest.raises(BuildError, match=expected):
        plan(PYTHON | files, extras=["pg"])


def test_the_manifests_packages_count_like_those_of_an_aptfile():
    found = plan(GO | {"Aptfile": "jq"}, packages=["ffmpeg"])
    assert (found.system_packages, plan(GO, packages=["jq"]).run_image) == (["ffmpeg", "jq"], None)


def test_only_a_command_gets_the_toolchains_of_the_other_buildpacks():
    buildpacks = ("ruby", "go", "node", "python")
    found = plan({"main.py": "", ".go-version": "1.25"}, buildpacks, command="make")
    assert {x.name: x.version for x in found.tool_images} == {"node": "24", "golang": "1.25"}
    assert "ruby-bundler" in found.system_packages
    assert [x.name for x in plan({"main.py": ""}, buildpacks).tool_images] == ["node"]


@pytest.mark.parametrize(("version", "packages"), [("24", []), ("25", ["libatomic1"])])
def test_a_new_node_as_a_tool_gets_libatomic(version, packages):
    files = GO | package_json(scripts={"build": "vite build"}) | {".nvmrc": version}
    assert plan_build(files).system_packages == packages


def test_the_command_follows_the_script_of_a_plugin_and_stops_at_its_first_error():
    own = BuildPlan(summary="x", build_image=BaseImage("a", "1"), script="echo own; exit 0")
    steps = BuildSteps(command='echo "it\'s" $((1 + 1))\nno-such-program\necho never')
    script = with_command(AppSource(MemorySource({}), steps=steps), own, "deno").script
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, check=False)
    lines = done.stdout.splitlines()
    assert (done.returncode, lines[0]) == (127, "own")
    assert ("it's 2" in lines, "never" in lines, "build.packages" in lines[-2]) == (
        True,
        False,
        True,
    )


def task_for(config, **options):
    build = with_databases(config, "shop")
    fields = {"app": "shop", "domain": "d", "source_layer": "", "base_images": {}}
    return staging_task(plan(GO), **fields, build=build, config=config, **options)


def test_the_build_and_the_image_get_the_commit():
    task = task_for(AppConfig(), commit="abc")
    for variables in (task.environment_variables, task.output_image.environment_variables):
        assert variables["SOURCE_VERSION"] == "abc"
    assert "SOURCE_VERSION" not in task_for(AppConfig()).output_image.environment_variables


def test_a_build_gets_only_its_apps_bindings_and_only_on_request():
    keys = {"url": "DATABASE_URL", "DB_CONNECTION": "DB_CONNECTION"}
    bound = [
        {"name": binding_secret("main", "shop"), "key": k, "environment_variable": v}
        for k, v in keys.items()
    ]
    other = {
        "name": binding_secret("main", "blog"),
        "key": "url",
        "environment_variable": "BLOG_URL",
    }
    assert not task_for(AppConfig(secrets=[*bound, other])).secrets
    task = task_for(AppConfig(secrets=[*bound, other], build={"uses_databases": True}))
    assert [each.environment_variable for each in task.secrets] == [*keys.values()]
    assert any("secret_variables=DATABASE_URL\n" in x.content for x in task.volume_mounted_files)


@pytest.mark.parametrize(
    ("release", "expired", "expected"),
    [
        ("11.11", False, "based on Debian 11, which is retired"),
        ("12.9", True, "the package index of php:7.4 has expired"),
        ("12.9", False, "Check that the cell can reach the package mirror"),
    ],
)
def test_a_failure_of_apt_names_its_cause(tmp_path, release, expired, expected):
    (tmp_path / "debian_version").write_text(release)
    (tmp_path / "parameters.sh").write_text("build_image=php:7.4 packages=jq")
    (tmp_path / "find").write_text("#!/bin/sh\n")
    status = 0 if expired else 100
    apt = f'#!/bin/sh\ncase "$*" in *Valid-Until=false*) exit {status} ;; esac\nexit 100\n'
    (tmp_path / "apt-get").write_text(apt)
    for name in ("find", "apt-get"):
        (tmp_path / name).chmod(0o755)
    script = read_script("scripts/apt.sh")
    for directory in ("/tmp", "/diegod/scripts", "/diegod/cache", "/usr/share/man", " /etc"):
        script = script.replace(f"{directory}/", " " * (directory[0] == " ") + "${TOP}/")
    environ = {"PATH": f"{tmp_path}:{os.defpath}", "DIEGOD_BASE_ID": "", "TOP": str(tmp_path)}
    done = subprocess.run(
        ["sh", "-c", script], env=environ, capture_output=True, text=True, check=False
    )
    assert (done.returncode, expected in done.stdout) == (1, True), done.stdout + done.stderr


@pytest.mark.parametrize("version", ["3.13", "3.12", "3.10.4"])
@pytest.mark.parametrize(
    ("buildpack", "files"),
    [
        ("node", {**package_json(), "server.js": ""}),
        ("node", {**package_json(), "server.js": "", ".nvmrc": "26"}),
        ("ruby", {"app.rb": "", ".ruby-version": "3.1"}),
        ("go", GO),
    ],
)
def test_a_command_gets_a_python_that_runs_on_the_build_image(version, buildpack, files):
    found = plan({**files, ".python-version": version}, ["python", buildpack], command="make")
    images = (tool_images(found, {})["python"], plan_images(found, {})[0])
    python, build = (DEBIAN_RELEASES[each.removeprefix("docker://")] for each in images)
    assert python <= build


@pytest.mark.parametrize(
    ("directory", "fields", "script"),
    [
        ("shop/project-static", {"scripts": {"bundle": "node bundle.js"}}, "bundle"),
        ("src/shop/admin/js", {"scripts": {"build": "vite build"}}, "build"),
        ("src-ui", {"scripts": {"ng": "ng"}}, "ng build"),
        ("docs", {"scripts": {"build": "astro build"}}, ""),
        ("sdk", {"scripts": {"build": "tsc"}, "types": "index.d.ts"}, ""),
        ("shop/templates", {"devDependencies": {"prettier": "3"}}, ""),
    ],
)
def test_a_front_end_in_a_python_package_is_reported_with_its_script(directory, fields, script):
    text = package_json(**fields)["package.json"]
    files = {"app.py": "", "requirements.txt": "", f"{directory}/package.json": text}
    notes = notes_of(files | {f"{directory}/widget/package.json": text})
    command = f"cd {directory} && npm install && npm run {script}"
    assert re.findall("`build.command: (.*?)`", notes) == [command] * bool(script)
    assert "node" in {each.name for each in plan(files, command=command).tool_images}

"""For any content of the files that they read, the builders return a plan or raise BuildError."""

import json
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.builders.app_json import cron_advice
from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.aptfile import parse_aptfile
from diegod.builders.builtin import diegod_builders
from diegod.builders.detection import weigh_evidence
from diegod.builders.dockerfile.advice import dockerfile_advice
from diegod.builders.dockerfile.recipe import Recipe
from diegod.builders.plan_rules import plan_problems
from diegod.builders.platform_files import unapplied_settings
from diegod.contracts.builder import BuildError
from diegod.testing.memory_source import MemorySource
from tests.fuzz.damage import damaged
from tests.unit.builders.plans import Files, package_json
from tests.unit.deploy.test_push_notes import LARAVEL, RAILS, RAILS_DOCKERFILE, SYMFONY

SAMPLES = {
    "Aptfile": b"# tools\njq libpq5=15.1-1 curl:amd64/stable\n",
    "Staticfile": b"root: 'dist' # output\npushstate: enabled\n",
    "Procfile": b"web: gunicorn app:app\nrelease: npm run migrate\n",
    ".nvmrc": b"v22.1 # pinned\n",
    ".python-version": b"3.12.1\n",
    "requirements.txt": b"-r requirements.txt\n-e ./lib[x]\nflask>=3 ; os_name=='posix'\n./a.whl\n",
    "uv.lock": b'[[package]]\nsource = { editable = "." }\nx = { directory = "lib" }\n',
    "app.py": b"from flask import Flask\napp = Flask(__name__)\n",
    "pyproject.toml": b'[project]\nname = "a"\nrequires-python = ">=3.9"\ndependencies = ["b"]\n'
    b'[tool.uv]\nrequired-version = "0.9"\n[build-system]\nbuild-backend = "hatchling.build"\n',
    "package.json": b'{"main": "dist/a.js", "packageManager": "yarn@4.1.0", "engines": {"node": '
    b'">=20"}, "scripts": {"build": "tsc"}, "devDependencies": {"vite": "7"}}',
    "Pipfile": b'[packages]\na = {path = "."}\n[requires]\npython_version = "3.12"\n'
    b'[scripts]\na = "b"',
    ".tool-versions": b"nodejs 22.1\npython 3.12\ngolang 1.25\nruby 3\nphp 8\nrust 1.90\njava 21\n",
    "mise.toml": b'[tools]\nnode = ["22"]\ngo = {version = "1"}\nruby = 3.4\n[env]\nA = "1"\n',
    "go.mod": b"module a/b/v2\ngo 1.25\n// +heroku goVersion 1.25\n// +heroku install ./...\n",
    "Cargo.toml": b'[package]\nname = "a"\n[[bin]]\nname = "b"\n[workspace]\nmembers = ["c/*"]\n',
    "rust-toolchain.toml": b'[toolchain]\nchannel = "1.90"\ntargets = ["a"]\n',
    "pom.xml": b"<!-- a --><packaging>jar</packaging><java.version>1.8</java.version>",
    "META-INF/MANIFEST.MF": b"Main-Class: a.\n B\nClass-Path: a.jar b.jar\nBuild-Jdk: 17.0.1\n",
    "Gemfile": b'ruby "~> 3.3", ">= 3.3.1"\ngem "puma"\n',
    "composer.json": b'{"require": {"php": "^8.1|~7.4", "ext-gd": "*"}, '
    b'"extra": {"public-dir": "a"}}',
    ".bp-config/options.json": b'{"WEBDIR": "a", "PHP_VERSION": "8.2", "PHP_EXTENSIONS": ["gd"]}',
    "nginx.conf": b"location ~ /\\. { deny all; }\nlisten {{port}};\n",
}
ENTRY_POINTS = {"main.go": "package main", "src/main.rs": "", "a/index.php": "", "app.rb": ""}
RANGE_PARTS = [*"0123.x*^~<>=!, -v", "||", "3.", "22", ">=", "==", "99999", "rc1"]


def check(files: Files) -> None:
    source = MemorySource(files)
    with suppress(BuildError):
        parse_aptfile(source.read_text("Aptfile") or "")
    for plugin in diegod_builders():
        plugin.factory().detect(source)
        with suppress(BuildError):
            plan = plugin.factory().plan(source)
            assert list(plan_problems(plan)) == []
            assert all(line.isprintable() for line in (*plan.notes, *plan.processes.values()))
            plan.script.encode()
    with suppress(BuildError):
        found = {p.name: each for p in diegod_builders() if (each := p.factory().detect(source))}
        weigh_evidence(AppSource(source), found, "static")
    assert all(note.isprintable() for note in unapplied_settings(AppSource(source)))


@pytest.mark.parametrize("name", SAMPLES)
@given(data=st.data())
def test_a_damaged_file_gives_a_plan_or_a_build_error(name: str, data: st.DataObject) -> None:
    others = {path: SAMPLES[path] for path in ("package.json", "pyproject.toml")}
    check({**ENTRY_POINTS, **others, name: data.draw(damaged([SAMPLES[name]]))})


@given(st.lists(st.sampled_from(RANGE_PARTS), max_size=8).map("".join))
def test_any_version_range_gives_a_plan_or_a_build_error(text: str) -> None:
    project = f'project.requires-python = "{text}"'
    check({**package_json(engines={"node": text, "npm": text}), "pyproject.toml": project})
    check({"composer.json": json.dumps({"require": {"php": text}}), "Gemfile": f'ruby "{text}"'})


@pytest.mark.parametrize("framework", [RAILS, LARAVEL, SYMFONY])
@given(data=st.data())
def test_advice_accepts_damaged_files(framework: dict[str, str], data: st.DataObject) -> None:
    cron = '{"cron": [{"command": "a/b.sh -c", "schedule": "0 1 * * *"}]}'
    files = {**framework, **RAILS_DOCKERFILE, "app.json": cron}
    name = data.draw(st.sampled_from([name for name in files if files[name]]))
    content = data.draw(damaged([files[name].encode()]))
    app = AppSource(MemorySource({**files, name: content}), commands={"web": "a"})
    recipe = Recipe("Dockerfile", readable_text(app, "Dockerfile"))
    list(dockerfile_advice(app, recipe, {}, app.paths().__contains__))
    assert all(map(str.isprintable, cron_advice(app, content.decode(errors="replace"), {})))

"""For any content of the files that they read, the builders return a plan or raise BuildError."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.builders.aptfile import parse_aptfile
from diegod.builders.builtin import diegod_builders
from diegod.builders.plan_rules import plan_problems
from diegod.contracts.builder import BuildError
from diegod.testing.memory_source import MemorySource
from tests.fuzz.damage import damaged
from tests.unit.builders.plans import Files, package_json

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
}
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


@pytest.mark.parametrize("name", SAMPLES)
@given(data=st.data())
def test_damaged_files(name: str, data: st.DataObject) -> None:
    others = {path: SAMPLES[path] for path in ("package.json", "pyproject.toml")}
    check({**others, name: data.draw(damaged([SAMPLES[name]]))})


@given(st.lists(st.sampled_from(RANGE_PARTS), max_size=8).map("".join))
def test_version_ranges(text: str) -> None:
    project = f'project.requires-python = "{text}"'
    check({**package_json(engines={"node": text, "npm": text}), "pyproject.toml": project})

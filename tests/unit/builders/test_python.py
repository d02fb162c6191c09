"""The Python builder's choice of version, tool, cache key and start command."""

import pytest

from diegod.builders.app_source import AppSource
from diegod.builders.python.builder import PythonBuilder
from diegod.builders.python.dependencies import editable_layout, find_dependencies
from diegod.builders.python.pyproject import Pyproject
from diegod.contracts.builder import BuildError
from diegod.testing.memory_source import MemorySource
from tests.unit.builders.plans import FLASK, Files, notes_of, package_json, plan_build

FASTAPI = "from fastapi import FastAPI\napi: FastAPI = FastAPI()\n"
MANAGE = {"manage.py": "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'shop.settings.prod')"}


def requiring(versions: str) -> Files:
    return {"pyproject.toml": f'[project]\nrequires-python = "{versions}"'}


@pytest.mark.parametrize(
    ("files", "summary"),
    [
        ({}, "3.13 with pip"),
        ({".python-version": "\ufeff# pinned\r\n3.12\r\n3.11"}, "3.12 with pip"),
        ({"runtime.txt": "python-3.11.9"}, "3.11.9 with pip"),
        ({"runtime.txt": "python-3.11.x"}, "3.11 with pip"),
        ({"Pipfile": 'requires.python_version = "3.11"'}, "3.11 with Pipenv"),
        ({".tool-versions": "python 3.12.4"}, "3.12.4 with pip"),
        ({".tool-versions": "python 3.7", **requiring(">=3.9")}, "3.13 with pip"),
        (requiring(">=3.9"), "3.13 with pip"),
        (requiring(">= 3.9, < 3.12"), "3.11 with pip"),
        (requiring("~=3.12.2"), "3.12 with pip"),
        (requiring("==3.12.2"), "3.12.2 with pip"),
        ({**requiring("==3.12.2"), ".python-version": "3.12"}, "3.12.2 with pip"),
        ({**requiring(">=3.14"), "uv.lock": "", "requirements.txt": ""}, "3.14 with uv"),
        ({**requiring("^3.10"), "poetry.lock": ""}, "3.13 with Poetry"),
        ({"pyproject.toml": 'tool.poetry.dependencies.python = "~2.7||~3.9"'}, "3.9 with Poetry"),
    ],
)
def test_the_python_version_and_package_tool_are_detected(files: Files, summary: str) -> None:
    plan = plan_build(files, "python")
    assert plan.summary == f"Python {summary}"
    assert plan.build_image.version == summary.partition(" ")[0]


@pytest.mark.parametrize(
    ("files", "place"),
    [
        ({".python-version": "pypy3.10"}, ".python-version"),
        ({".python-version": "3.9", **requiring(">=3.12")}, ".python-version"),
        (requiring("<3"), "pyproject.toml"),
        (requiring("new"), "pyproject.toml"),
        ({"pyproject.toml": "[project"}, "pyproject.toml"),
        ({"pyproject.toml": "project.dependencies = [1]"}, "pyproject.toml"),
        ({"requirements.txt": "six\n-r base.txt"}, "requirements.txt:2"),
        ({"uv.lock": ""}, "uv.lock"),
        ({"environment.yml": ""}, "environment.yml"),
        ({"Pipfile": "[packages"}, "Pipfile"),
        ({"runtime.txt": "python-<%= version %>"}, "runtime.txt"),
    ],
)
def test_an_error_names_its_file(files: Files, place: str) -> None:
    with pytest.raises(BuildError, match=f"^{place}"):
        plan_build(files, "python")


@pytest.mark.parametrize(
    ("files", "start"),
    [
        ({**MANAGE, "a/wsgi.py": "", "shop/wsgi.py": ""}, "gunicorn shop.wsgi:application "),
        ({**MANAGE, "shop/asgi.py": ""}, "uvicorn shop.asgi:application "),
        ({"main.py": "", "app.py": FLASK}, "gunicorn app:app "),
        ({"app.py": "import streamlit as st"}, "streamlit run app.py "),
        ({"hello.py": FLASK}, "gunicorn hello:app "),
        ({"blog/__init__.py": "import flask\ndef create_app():"}, "gunicorn 'blog:create_app()' "),
        ({"app/main.py": FASTAPI}, "uvicorn app.main:api "),
        ({"main.py": "app = create_app()", "requirements.txt": "fastapi"}, "uvicorn main:app "),
        ({"main.py": "", "tests/app.py": FLASK}, "python main.py"),
    ],
)
def test_the_start_command_is_detected(files: Files, start: str) -> None:
    assert plan_build(files).processes["web"].startswith(start)


def test_included_files_and_local_packages_are_inputs_of_the_cache() -> None:
    source = MemorySource(
        {
            "requirements.txt": "-r deps/a.txt\n./lib[x]\nvendor/b.whl\n-e ./own\nsix # a/b",
            "deps/a.txt": "-c ../requirements.txt\n--find-links wheels",
        }
    )
    found = find_dependencies(source, Pyproject(source))
    assert found.inputs == {"requirements.txt", "deps/a.txt", "./lib", "vendor/b.whl", "wheels"}
    assert found.editable == {"own/"}


def test_an_editable_package_with_a_build_step_is_never_reused() -> None:
    source = MemorySource({"setup.py": ""})
    assert editable_layout(source, find_dependencies(source, Pyproject(source))) is None


def test_django_development_settings_are_reported() -> None:
    notes = " ".join(plan_build({**MANAGE, "shop/settings.py": "DEBUG = True"}, "python").notes)
    assert "DEBUG" in notes
    assert "release: python manage.py migrate" in notes
    settings = {"shop/settings/dev.py": "DEBUG = True", "shop/settings/prod.py": "DEBUG = False"}
    assert "DEBUG" not in " ".join(plan_build({**MANAGE, **settings}, "python").notes)


NESTED = {"api/manage.py": "django", "api/shop/wsgi.py": ""}
STATIC = "STATIC_ROOT = 'out'; INSTALLED_APPS = ['django.contrib.staticfiles']"


def test_the_dependencies_next_to_manage_py_apply_if_the_top_has_none() -> None:
    files = {**NESTED, "api/pyproject.toml": "[project]", "api/uv.lock": ""}
    plan = plan_build({**files, "api/.python-version": "3.12", "pyproject.toml": "[tool.ruff]"})
    assert plan.summary == "Python 3.12 with uv in api/"
    assert "project_directory=./api/\n" in plan.script
    assert "no requirements.txt" not in "".join(plan.notes)
    assert plan_build({**files, ".python-version": "3.11"}).summary.startswith("Python 3.11")
    assert plan_build({**files, "requirements.txt": ""}).summary == "Python 3.13 with pip"


@pytest.mark.parametrize(
    ("procfile", "directory"),
    [
        ("", "api"),
        ("web: cd ./api && gunicorn shop.wsgi", "api"),
        ("web: gunicorn --pythonpath api shop.wsgi", "."),
        ("web: gunicorn --chdir api/shop wsgi", "."),
    ],
)
def test_static_files_are_collected_where_the_web_process_runs(procfile, directory) -> None:
    plan = plan_build({**NESTED, "api/shop/settings.py": STATIC, "Procfile": procfile})
    assert f"static_directory={directory}\n" in plan.script


@pytest.mark.parametrize("source", ["BASE_DIR / 'node_modules'", "'npm.finders.NpmFinder'", ""])
def test_npm_packages_are_installed_if_django_collects_them(source: str) -> None:
    files = {**NESTED, **package_json(), "api/shop/settings.py": f"{STATIC}; X = [{source}]"}
    assert ("Node.js" in plan_build(files).summary) == bool(source)


def test_a_script_of_the_web_process_can_run_the_migrations() -> None:
    files = {**NESTED, "Procfile": "web: cd api && ./start.sh"}
    assert "Migrations" in notes_of(files | {"api/start.sh": "gunicorn shop.wsgi"})
    assert "Migrations" not in notes_of(files | {"api/start.sh": "./manage.py migrate"})


OLD_WHEEL = '{file = "Py_Old-1.0-cp39-cp39-manylinux1_x86_64.whl"}\n'


@pytest.mark.parametrize(
    ("lock", "is_reported"),
    [
        (OLD_WHEEL, True),
        (OLD_WHEEL.replace('file = "', 'url = "https://example.com/a/'), True),
        (OLD_WHEEL + OLD_WHEEL.replace("39", "313"), False),
        (OLD_WHEEL + '{file = "py_old-1.0-py3-none-any.whl"}', False),
        (OLD_WHEEL + '{file = "py_old-1.0-py2.py3-none-any.whl"}', False),
        (OLD_WHEEL.replace("cp39-many", "abi3-many"), False),
        (OLD_WHEEL + r'py-old = {version = "*", markers = "python_version < \"3.10\""}', False),
        (OLD_WHEEL + """  { name = "py-old", marker = "python_full_version < '3.10'" }""", False),
    ],
)
def test_a_lock_file_with_wheels_for_an_older_python_is_reported(lock, is_reported) -> None:
    files = {**requiring(">=3.8"), "poetry.lock": lock}
    assert ("of py-old, so" in notes_of(files)) == is_reported
    assert ("base-image: python:3.9" in notes_of(files)) == is_reported
    assert "wheels" not in notes_of(files | {".python-version": "3.13"})


@pytest.mark.parametrize(
    ("image", "version"), [("example.com/python:3.9-slim", "3.9"), ("python:{version}", "3.13")]
)
def test_the_tag_of_the_base_image_selects_the_version(image: str, version: str) -> None:
    files = MemorySource({**requiring(">=3.8"), "poetry.lock": OLD_WHEEL})
    plan = PythonBuilder().plan(AppSource(files, base_image=image))
    assert plan.summary == f"Python {version} with Poetry"
    assert ("wheels" in "".join(plan.notes)) == (version == "3.13")


def test_nested_requirements_can_include_a_file_of_another_directory() -> None:
    files = {**NESTED, "api/requirements.txt": "-r ../pins/base.txt", "pins/base.txt": "gunicorn"}
    assert "../pins/base.txt" in plan_build(files).script
    assert "needs gunicorn" not in notes_of(files)


def test_a_dockerfile_in_a_usual_directory_is_reported() -> None:
    files = {"app.py": FLASK, "docker/Dockerfile": "FROM python"}
    assert "docker/Dockerfile is not used" in notes_of(files)
    assert "Dockerfile" not in notes_of(files, "python")

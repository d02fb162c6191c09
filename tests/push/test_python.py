"""Real builds with pip, uv and Poetry."""

import pytest

from tests.push.base_images import INDEX_URL
from tests.push.cluster import PushCluster

pytestmark = [pytest.mark.root, pytest.mark.cluster]

FLASK = """
import getpass, importlib.metadata, sys, flask
app = flask.Flask(__name__)
@app.get("/")
def describe():
    packages = [each.name for each in importlib.metadata.distributions()]
    return dict(version="first", python=sys.version, user=getpass.getuser(), packages=packages)
"""
PYPROJECT = """
[project]
name = "hello"
version = "1"
dependencies = ["flask"]
[build-system]
requires = ["hatchling"]
build-backend = "hatchling.build"
"""
#: The commands that create a project with a package in src/hello.
CREATE_PROJECT = {
    "pyproject": f"echo '{PYPROJECT}' >pyproject.toml",
    "uv": "pip install uv; uv init --package --name hello; uv add flask; uv add --dev iniconfig",
    "poetry": "pip install --no-compile poetry; poetry new --name hello .;"
    f"poetry source add local {INDEX_URL}/pypi;"
    "poetry add --lock flask; poetry add --lock --group dev iniconfig",
}


@pytest.mark.parametrize("app", CREATE_PROJECT)
def test_a_project_is_installed_without_dev_dependencies(cluster: PushCluster, app: str) -> None:
    cluster.develop(app, "python:3.13", CREATE_PROJECT[app])
    cluster.write(app, {"src/hello/__init__.py": FLASK})
    assert "gunicorn hello:app" in cluster.push(app)
    packages = set(cluster.request(app).json["packages"])
    assert {"hello", "Flask"} <= packages
    assert not packages & {"iniconfig", "uv", "poetry"}
    cluster.write(app, {"src/hello/__init__.py": FLASK.replace("first", "later")})
    cluster.push_from_cache(app)
    cluster.await_text(app, "later")


def test_the_cache_follows_the_requirements_and_the_version(cluster: PushCluster) -> None:
    files = {"app.py": FLASK, "requirements.txt": "-r base.txt", "base.txt": "flask"}
    cluster.write("pip", {**files, ".python-version": "3.12"})
    cluster.push("pip")
    described = cluster.request("pip").json
    assert (described["python"][:5], described["user"]) == ("3.12.", "app")
    cluster.write("pip", {".python-version": "3.13"})
    cluster.push("pip")
    cluster.await_text("pip", '"3.13.')
    cluster.write("pip", {"base.txt": "flask\nsix"})
    cluster.push("pip")
    cluster.await_text("pip", '"six"')
    before = cluster.count_index_requests()
    cluster.push("pip", "--no-cache")
    assert cluster.count_index_requests() > before


def test_fastapi_starts_without_a_procfile(cluster: PushCluster) -> None:
    main = "from fastapi import FastAPI\napi = FastAPI(title='hello')\n"
    project = '[project]\nname = "api"\ndependencies = ["fastapi"]\n'
    cluster.write("fastapi", {"app/main.py": main, "pyproject.toml": project})
    assert "uvicorn app.main:api" in cluster.push("fastapi")
    assert cluster.request("fastapi", "/openapi.json").json["info"]["title"] == "hello"


def test_an_outdated_lock_file_is_rejected(cluster: PushCluster) -> None:
    script = "pip install uv; uv init; uv lock; uv add --frozen six"
    cluster.develop("outdated", "python:3.13", script)
    cluster.write("outdated", {"main.py": ""})
    done = cluster.try_push("outdated")
    assert done.status == 1
    assert "run: uv lock" in done.err

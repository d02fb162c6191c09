"""Real builds with pip, uv and Poetry."""

import pytest

from tests.push.cluster import PushCluster
from tests.push.generated_apps import append_text
from tests.push.image_parts import INDEX_URL
from tests.push.packages import add_pypi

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


def test_the_build_cache_depends_on_the_requirements_and_python_version(
    cluster: PushCluster,
) -> None:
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


@pytest.mark.parametrize(
    ("flags", "cause"),
    [
        ((), "satisfies the requirement nosuch==1"),
        (("--build-env", "PIP_INDEX_URL=http://127.0.0.1:9/simple"), "Connection refused"),
    ],
    ids=["missing", "unreachable"],
)
def test_a_failed_installation_quotes_its_cause(cluster: PushCluster, flags, cause: str) -> None:
    cluster.write("uninstalled", {"requirements.txt": "nosuch==1", "Procfile": "web: sleep 60"})
    failed = cluster.try_push("uninstalled", *flags)
    [error] = (x for x in failed.err.splitlines() if "the build failed" in x)
    assert (failed.status, cause in error, "compiler" in error) == (1, True, False), failed.shown


def test_pipenv_installs_the_lock_file_and_runs_its_scripts(cluster: PushCluster) -> None:
    add_pypi("pipenv", "pip")
    pipfile = f'[[source]]\nname = "local"\nurl = "{INDEX_URL}/pypi"\nverify_ssl = false\n'
    pipfile += '[packages]\nflask = "*"\ngunicorn = "*"\n[dev-packages]\niniconfig = "*"\n'
    pipfile += '[scripts]\nserve = "gunicorn app:app"\n'
    cluster.write("pipenv", {"Pipfile": pipfile, "app.py": FLASK})
    assert "gunicorn app:app" in cluster.push("pipenv")
    cluster.develop("pipenv", "python:3.13", "pip install --no-compile pipenv; pipenv lock")
    cluster.write("pipenv", {"Procfile": "web: pipenv run serve --workers 1"})
    assert "from Pipfile.lock" in cluster.push("pipenv")
    packages = set(cluster.request("pipenv").json["packages"])
    assert "Flask" in packages
    assert not packages & {"iniconfig", "pipenv"}


def test_heroku_files_and_uv_run_are_supported(cluster: PushCluster) -> None:
    state = (
        "import flask, os, six\napp = flask.Flask(__name__)\n"
        "app.get('/')(lambda: [os.environ['MODE'], *sorted(n for n in os.listdir() if 'txt' in n)])"
    )
    files = {
        "app.py": state,
        "requirements.txt": "flask",
        "Procfile": "web: uv run --frozen gunicorn app:app\nrelease: poetry run python -V",
        ".profile.d/a.sh": "export MODE=pro",
        ".profile": "[[ $MODE ]] && export MODE=${MODE}duction",
        ".slugignore": "private.txt",
        "private.txt": "",
        "bin/pre_compile": "#!/bin/sh\ntouch before.txt",
        "bin/post_compile": "#!/bin/sh\r\nflask --version && pip install six >after.txt\r\n",
    }
    cluster.write("hooks", files)
    for _ in ("installs", "reuses"):
        assert "Python 3.13" in cluster.push("hooks")
        expected = ["production", "after.txt", "before.txt", "requirements.txt"]
        assert cluster.request("hooks").json == expected
    assert cluster.run("app", "run", "hooks", "--", "printenv", "MODE").out == "production\n"


def test_django_deploys_from_a_subdirectory_with_built_and_compressed_assets(
    cluster: PushCluster,
) -> None:
    add_pypi("django-compressor", "django==5.2.*")
    cluster.add_images("node:24-slim")
    script = "pip install django; mkdir src; django-admin startproject site1 src"
    settings = cluster.develop("nested", "python:3.13", script) / "src/site1/settings.py"
    append_text(
        settings,
        'STATIC_ROOT = BASE_DIR / "collected"\nSTATICFILES_DIRS = ["/app/built"]\nDEBUG = False\n'
        'ALLOWED_HOSTS = ["*"]\nMIDDLEWARE += ["whitenoise.middleware.WhiteNoiseMiddleware"]\n'
        'INSTALLED_APPS += ["compressor"]\nCOMPRESS_OFFLINE = True\n'
        'TEMPLATES[0]["DIRS"] = ["/app/templates"]\n'
        'STATICFILES_FINDERS = ["django.contrib.staticfiles.finders.FileSystemFinder",'
        ' "compressor.finders.CompressorFinder"]\n',
    )
    package = (
        '{"scripts": {"build": "tsc --outDir built a.ts"}, "devDependencies": {"typescript": "5"}}'
    )
    files = {
        "requirements.txt": "django\nwhitenoise\ndjango-compressor",
        "package.json": package,
        "a.ts": "let a = 1",
        "templates/404.html": "{% load compress %}{% compress js %}"
        '<script src="/static/a.js"></script>{% endcompress %}',
    }
    cluster.write("nested", files)
    cluster.push("nested", "-e", "DISCARD_CONTAINER_DATA=1")  # it has the default SQLite database
    assert cluster.request("nested", "/static/a.js").body == b"var a = 1;\n"
    page = cluster.request("nested", "/missing")
    assert page.status == 404
    assert b"var a=1;" in cluster.request("nested", page.body.decode().split('"')[1]).body
    assert cluster.run("app", "run", "nested", "--", "command -v node || ls").out.count("node") == 0


def test_an_app_builds_on_an_image_with_an_old_pip(cluster: PushCluster) -> None:
    cluster.add_images("python:3.10.4")
    add_pypi("flask", "gunicorn", "pip", python="3.10")
    files = {"runtime.txt": "python-3.10.4", "requirements.txt": "flask", "app.py": FLASK}
    cluster.write("old", files)
    cluster.push("old")
    assert cluster.request("old").json["python"].startswith("3.10.4 ")


def test_streamlit_starts_without_a_procfile(cluster: PushCluster) -> None:
    add_pypi("streamlit")
    cluster.write("streamlit", {"requirements.txt": "streamlit", "app.py": "import streamlit"})
    cluster.push("streamlit")
    assert cluster.request("streamlit", "/_stcore/health").body == b"ok"

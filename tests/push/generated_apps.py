"""Apps that their frameworks' own tools generate, with the edits that a deployment needs."""

from dataclasses import dataclass
from pathlib import Path

from tests.push.cluster import PushCluster
from tests.push.packages import add_django, add_npm, add_npm_project

_DJANGO_SETTINGS = """
import dj_database_url, pymysql
pymysql.install_as_MySQLdb()
DEBUG = False
ALLOWED_HOSTS = [".localhost"]
DATABASES = {"default": dj_database_url.config(default="sqlite://:memory:")}
INSTALLED_APPS += ["notes"]
MIDDLEWARE.insert(1, "whitenoise.middleware.WhiteNoiseMiddleware")
STATIC_ROOT = BASE_DIR / "staticfiles"
"""
_DJANGO_URLS = """
from django.http import HttpResponse, JsonResponse
from notes.models import Note
urlpatterns += [
    path("", lambda request: HttpResponse("version-1")),
    path("note", lambda request: JsonResponse(Note.objects.values().get(pk=Note.objects.create().pk))),
]
"""  # noqa: E501


@dataclass(frozen=True)
class GeneratedApp:
    name: str
    page: Path  # the source file whose text "version-1" is in the response for /

    def set_version(self, number: int) -> None:
        replace_text(self.page, f"version-{number - 1}", f"version-{number}")


def replace_text(file: Path, old: str, new: str) -> None:
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def append_text(file: Path, text: str) -> None:
    file.write_text(file.read_text() + text)


def generate_django(cluster: PushCluster) -> GeneratedApp:
    """Generate a Django app. As is usual, the virtual environment stays in its directory."""
    add_django()
    directory = cluster.develop(
        "django",
        "python:3.13",
        "python -m venv .venv; . .venv/bin/activate; echo __pycache__ >.gitignore;"
        "pip install 'django==5.2.*' 'psycopg[binary]' dj-database-url whitenoise gunicorn pymysql;"
        "pip freeze >requirements.txt; django-admin startproject shop .;"
        "./manage.py startapp notes",
    )
    append_text(directory / "shop/settings.py", _DJANGO_SETTINGS)
    append_text(directory / "shop/urls.py", _DJANGO_URLS)
    append_text(directory / "notes/models.py", "class Note(models.Model):\n")
    add_django_field(cluster, "title")
    return GeneratedApp("django", directory / "shop/urls.py")


def add_django_field(cluster: PushCluster, name: str) -> None:
    field = f"    {name} = models.TextField(null=True)\n"
    append_text(cluster.sources / "django/notes/models.py", field)
    cluster.develop("django", "python:3.13", ".venv/bin/python manage.py makemigrations")


def generate_express(cluster: PushCluster) -> GeneratedApp:
    add_npm("express-generator@4")
    directory = _generate_with_npx(cluster, "express", "express-generator@4 --view=ejs --git")
    replace_text(directory / "routes/index.js", "'Express'", "'version-1'")
    return GeneratedApp("express", directory / "routes/index.js")


def generate_vite(cluster: PushCluster) -> GeneratedApp:
    generator = "create-vite@8 . --template react --no-interactive"
    directory = _generate_with_npx(cluster, "vite", generator)
    replace_text(directory / "index.html", "<title>", "<title>version-1 ")
    return GeneratedApp("vite", directory / "index.html")


def generate_next(cluster: PushCluster) -> None:
    """Generate a Next.js app from the empty template. The default one downloads fonts to build."""
    add_npm("create-next-app@15")
    options = "--yes --ts --app --empty --no-eslint --no-tailwind --skip-install --disable-git"
    _generate_with_npx(cluster, "next-app", f"create-next-app@15 . {options}")


def _generate_with_npx(cluster: PushCluster, app: str, generator: str) -> Path:
    cluster.add_images("node:24")
    add_npm_project(cluster.develop(app, "node:24", f"npx --yes {generator}"))
    return cluster.develop(app, "node:24", "npm install --no-audit")

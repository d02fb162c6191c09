"""Reads a Django project's settings as text, to advise on what a deployment needs."""

import posixpath
import re
from collections.abc import Iterator

from diegod.builders.app_source import AppSource, readable_text, table_at, text_at
from diegod.builders.guesses import guess
from diegod.builders.python.django_uploads import upload_advice
from diegod.builders.python.django_values import URL_VARIABLE, deployed_values
from diegod.builders.python.start_command import manage_file
from diegod.builders.storage_advice import sqlite_file_advice, storage_advice
from diegod.contracts.builder import Source

_SETTINGS_FILE = re.compile(r"([\w-]+/){0,3}(\w*settings\w*|settings/\w+)\.py")
_MOVED = "/data/db.sqlite3"


def _settings_paths(source: Source) -> list[str]:
    return sorted(filter(_SETTINGS_FILE.fullmatch, source.paths()))


def settings_text(source: Source) -> str:
    paths = _settings_paths(source)
    return re.sub(r"(?m)^[ \t]*#.*", "", "\n".join(readable_text(source, path) for path in paths))


def collects_static_files(settings: str) -> bool:
    return "STATIC_ROOT" in settings and "staticfiles" in settings


def collects_node_modules(settings: str) -> bool:
    """Whether static files come from npm's packages, by their path or through django-npm."""
    return "node_modules" in settings or "NpmFinder" in settings


def compresses_offline(settings: str) -> bool:
    """Whether django-compressor is in offline mode.

    Every page then fails until `manage.py compress` has run.
    """
    return bool(set(re.findall(r"\bCOMPRESS_OFFLINE\s*=\s*(\S+)", settings)) - {"False"})


def django_advice(settings: str, manage: str, has_release_command: bool) -> Iterator[str]:
    if re.findall(r"ALLOWED_HOSTS\s*\+?=\s*(\[\]|.)", settings) == ["[]"]:
        yield guess(
            "ALLOWED_HOSTS is empty, so Django rejects requests for the app's host name, except "
            "*.localhost with DEBUG. Add the host name to ALLOWED_HOSTS."
        )
    if set(re.findall(r"(?m)^DEBUG = (\S+)", settings)) == {"True"}:
        yield guess(
            "DEBUG is True, so error pages show code and settings. Disable it in production."
        )
    if not has_release_command:
        yield guess(
            "Migrations do not run automatically. To run them before each rollout, add this line "
            f"to Procfile: release: python {manage} migrate"
        )
    if "staticfiles" in settings and not re.search("(?i)whitenoise|storages", settings):
        fix = "Add" if collects_static_files(settings) else "Set STATIC_ROOT and add"
        yield guess(
            f"gunicorn does not serve static files, such as the admin's styles. {fix} WhiteNoise."
        )


def django_storage_advice(app: AppSource) -> Iterator[str]:
    if not (manage := manage_file(app)):
        return
    top, settings = posixpath.dirname(manage), settings_text(app)
    values = deployed_values(app, top)
    has_server = re.search("postgres|mysql|DATABASE_URL|database_url", settings)
    uses_sqlite = "backends.sqlite3" in settings and not has_server
    if uses_sqlite and "DATABASE_URL" in app.variables and "env.db" not in settings:
        yield guess(
            "Django's settings use SQLite, and do not read DATABASE_URL. Add dj-database-url and "
            'psycopg[binary], and set DATABASES = {"default": dj_database_url.config()}.'
        )
    what, edit = "Django stores its SQLite database", f"set NAME in DATABASES to {_MOVED}"
    has_sqlite_url = "sqlite:///" in settings and "DATABASE_URL" not in app.variables
    database = table_at(values, "DATABASES.default")
    file, variable = text_at(database, "NAME"), text_at(database, URL_VARIABLE)
    if text_at(database, "ENGINE").endswith(".sqlite3") and file:
        moves, edit = ([f"{variable}=sqlite:///{_MOVED}"], "") if variable else ([], edit)
        if ":memory:" not in file:
            file = posixpath.join(top, file)
            yield from sqlite_file_advice(app, what, file, "/data", *moves, edit=edit)
    elif (uses_sqlite or has_sqlite_url) and not app.volume_paths:
        yield from storage_advice(app, what, "/data", is_named=False, edit=edit)
    yield from upload_advice(app, _settings_paths(app), top, values)

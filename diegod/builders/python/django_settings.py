"""Reads a Django project's settings as text, to advise on what a deployment needs."""

import re
from collections.abc import Iterator

from diegod.builders.app_source import readable_text
from diegod.contracts.builder import Source

_SETTINGS_FILE = re.compile(r"([\w-]+/){0,3}(\w*settings\w*|settings/\w+)\.py")


def settings_text(source: Source) -> str:
    paths = sorted(filter(_SETTINGS_FILE.fullmatch, source.paths()))
    return re.sub(r"(?m)^[ \t]*#.*", "", "\n".join(readable_text(source, path) for path in paths))


def collects_static_files(settings: str) -> bool:
    return "STATIC_ROOT" in settings and "staticfiles" in settings


def django_advice(settings: str, manage: str, has_release_command: bool) -> Iterator[str]:
    if re.findall(r"ALLOWED_HOSTS\s*\+?=\s*(\[\]|.)", settings) == ["[]"]:
        yield (
            "ALLOWED_HOSTS is empty, so Django rejects requests for the app's host name, except "
            "*.localhost with DEBUG. Add the host name to ALLOWED_HOSTS."
        )
    if set(re.findall(r"(?m)^DEBUG = (\S+)", settings)) == {"True"}:
        yield "DEBUG is True, so error pages show code and settings. Disable it in production."
    if not has_release_command:
        yield (
            "Migrations do not run automatically. To run them before each rollout, add this line "
            f"to Procfile: release: python {manage} migrate"
        )
    if "backends.sqlite3" in settings and not re.search(
        "postgres|mysql|DATABASE_URL|database_url", settings
    ):
        yield (
            "The database is SQLite. Each instance has its own copy, and loses its changes when "
            "it is replaced. Use a database server such as PostgreSQL."
        )
    if "staticfiles" in settings and not re.search("(?i)whitenoise|storages", settings):
        yield (
            "gunicorn does not serve static files, such as the admin's styles. "
            "Set STATIC_ROOT and add WhiteNoise."
        )

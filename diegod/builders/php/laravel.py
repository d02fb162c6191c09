"""Reports what a Laravel app needs in production, with the PHP builder or a Dockerfile. Pure."""

import re
from collections.abc import Iterator

from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.guesses import guess
from diegod.builders.php.project import requires_package
from diegod.builders.storage_advice import (
    BIND_ADVICE,
    container_path,
    directory_advice,
    is_in_volume,
    storage_note,
)
from diegod.specs.databases.credentials import LARAVEL_DRIVER, LARAVEL_URL

LARAVEL = "laravel/framework"
#: A volume at database/ would hide the migrations. One at storage/ would retain compiled views.
_STORAGE = "storage/app"
_DEFAULT = re.compile(r"""["']default["'] *=> *(?:env\(["'](\w+)["'], *)?["'](\w+)["']""")


def laravel_advice(app: AppSource) -> Iterator[str]:
    if not requires_package(app, LARAVEL):
        return
    if "APP_KEY" not in app.variables:
        yield guess(
            "Laravel needs APP_KEY. Store the output of `php artisan key:generate --show` with "
            "`diegod secret set`, and pass it with --secret NAME/KEY=APP_KEY."
        )
    is_sqlite = _selected(app, "database", "DB_CONNECTION", "sqlite") == "sqlite"
    reads_old_name = _reads_old_name(app)
    url = "DATABASE_URL" if reads_old_name else "DB_URL"
    file = app.variables.get("DB_DATABASE", "database/database.sqlite")
    loses_database = is_sqlite and not is_in_volume(app, file)
    if loses_database and url not in app.variables:
        move = f"DB_DATABASE={container_path(app, _STORAGE)}/database.sqlite"
        yield storage_note(app, "Laravel stores its SQLite database and uploads", _STORAGE, move)
    elif _selected(app, "filesystems", "FILESYSTEM_DISK", "local") in ("local", "public"):
        yield from directory_advice(app, "Laravel stores uploads", _STORAGE)
    if loses_database or not (is_sqlite or {url, "DB_HOST"} & {*app.variables}):
        yield guess(
            f"{BIND_ADVICE} For another server, set DB_CONNECTION to pgsql or mysql, and pass its "
            f"URL with --secret NAME/KEY={url}."
            + ("" if reads_old_name else " Laravel does not read DATABASE_URL.")
        )


def laravel_variables(app: AppSource) -> list[str]:
    """Return the variables that a binding must set in addition to DATABASE_URL."""
    if not requires_package(app, LARAVEL):
        return []
    return [LARAVEL_DRIVER] if _reads_old_name(app) else [LARAVEL_URL, LARAVEL_DRIVER]


def _reads_old_name(app: AppSource) -> bool:
    """Whether the app reads DATABASE_URL, which Laravel 11 renamed to DB_URL."""
    return "DATABASE_URL" in readable_text(app, "config/database.php")


def _selected(app: AppSource, config: str, variable: str, default: str) -> str:
    """Return the `default` setting of a file in config/. The arguments apply without that file."""
    if found := _DEFAULT.search(readable_text(app, f"config/{config}.php")):
        variable, default = found.groups("")
    return app.variables.get(variable, default)

"""Reports what a Laravel app needs in production, with the PHP builder or a Dockerfile. Pure."""

import posixpath
import re
from collections.abc import Iterator

from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.guesses import guess
from diegod.builders.php.project import requires_package
from diegod.builders.storage_advice import (
    BIND_ADVICE,
    container_path,
    has_own_directory,
    is_in_volume,
    storage_advice,
)
from diegod.specs.databases.credentials import LARAVEL_DRIVER, LARAVEL_URL

LARAVEL = "laravel/framework"
#: A volume at database/ would hide the migrations. One at storage/ would retain compiled views.
_STORAGE = "storage/app"
_DEFAULT = re.compile(r"""["']default["'] *=> *(?:env\(["'](\w+)["'], *)?["'](\w+)["']""")
_STORES_FILES = re.compile(r"Storage::|->store(Publicly)?(As)?\(|FileUpload::|InteractsWithMedia")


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
    loses_database = is_sqlite and file != ":memory:" and not is_in_volume(app, file)
    yield from _storage_advice(app, file if loses_database and url not in app.variables else None)
    if loses_database or not (is_sqlite or {url, "DB_HOST"} & {*app.variables}):
        yield guess(
            f"{BIND_ADVICE} For another server, set DB_CONNECTION to pgsql or mysql, and pass its "
            f"URL with --secret NAME/KEY={url}."
            + ("" if reads_old_name else " Laravel does not read DATABASE_URL.")
        )


def _storage_advice(app: AppSource, database: str | None) -> Iterator[str]:
    """`database` is the SQLite file outside the volumes. It is empty if a secret names it."""
    is_known = ".env" not in app.paths()  # that file can change any setting
    if database is not None:
        what = "Laravel stores its SQLite database"
        config = readable_text(app, "config/database.php")
        is_named = is_known and bool(database and _DEFAULT.search(config))
        if not (database.startswith("/") and has_own_directory(app, database)):
            move = f"DB_DATABASE={container_path(app, _STORAGE)}/database.sqlite"
            yield from storage_advice(app, f"{what} and uploads", _STORAGE, move, is_named=is_named)
            return
        yield from storage_advice(app, what, posixpath.dirname(database), is_named=is_named)
    if (disk := _selected(app, "filesystems", "FILESYSTEM_DISK", "local")) in ("local", "public"):
        is_named = is_known and _uses_default_root(app, disk)
        yield from storage_advice(app, "Laravel stores uploads", _STORAGE, is_named=is_named)


def _uses_default_root(app: AppSource, disk: str) -> bool:
    """Whether the disk is in storage/app, and the code stores files. Every new project has it."""
    config = readable_text(app, "config/filesystems.php").replace('"', "'")
    root = re.search(rf"'{disk}' *=> *\[[^\]]*?'root' *=> *storage_path\('app['/]", config)
    is_moved = "useStoragePath" in readable_text(app, "bootstrap/app.php")
    if not root or is_moved or "LARAVEL_STORAGE_PATH" in app.variables:
        return False
    code = (x for x in app.paths() if x.startswith(("app/", "routes/")) and x.endswith(".php"))
    return any(_STORES_FILES.search(readable_text(app, each)) for each in code)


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

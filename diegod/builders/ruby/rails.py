"""Reports what a Rails app needs in production, with the Ruby builder or a Dockerfile. Pure."""

import posixpath
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from diegod.builders.app_source import (
    AppSource,
    first_path,
    has_processes,
    procfile_commands,
    readable_text,
    text_at,
)
from diegod.builders.guesses import guess
from diegod.builders.ruby.database_config import DATABASE_CONFIG, production_databases, url_variable
from diegod.builders.ruby.gemfile import Gemfile, read_gemfile
from diegod.builders.storage_advice import (
    BIND_ADVICE,
    container_path,
    has_own_directory,
    is_in_volume,
    storage_advice,
)
from diegod.contracts.builder import Source
from diegod.specs.databases.binding_values import MYSQL_SCHEMES
from diegod.specs.databases.credentials import RAILS

#: The scheme of DATABASE_URL for each driver of a database server.
_SCHEMES = {"pg": "postgres", "mysql2": "mysql2", "trilogy": "trilogy"}
_STORAGE = "storage"
_PRODUCTION = "config/environments/production.rb"
_LOCAL_ROOT = re.compile(r"""(?m)^local:.*(\n .*)*\n +root:.*Rails\.root\.join\(.storage.\)""")
_SECONDARY_SCHEMA = re.compile(r"db/(cache|queue|cable)_(schema\.rb|structure\.sql)")


def is_rails_app(source: Source, gemfile: Gemfile) -> bool:
    return gemfile.has("rails", "railties") and "config/application.rb" in source.paths()


def server_scheme(gemfile: Gemfile) -> str:
    """Return the scheme of DATABASE_URL, or "" if the app has no driver of a database server."""
    return next((scheme for gem, scheme in _SCHEMES.items() if gemfile.has(gem)), "")


def migration_task(source: Source) -> str:
    """Return "" if there is no schema. `db:migrate` does not create Rails 8's other databases."""
    if any(map(_SECONDARY_SCHEMA.fullmatch, source.paths())):
        return "db:prepare"
    return "db:migrate" if any(path.startswith("db/migrate/") for path in source.paths()) else ""


def rails_advice(app: AppSource) -> Iterator[str]:
    gemfile = read_gemfile(app)
    if not is_rails_app(app, gemfile):
        return
    has_key = first_path(app, "config/master.key", "config/credentials/production.key")
    if not has_key and not {"SECRET_KEY_BASE", "RAILS_MASTER_KEY"} & {*app.variables}:
        yield guess(
            "Rails needs RAILS_MASTER_KEY (the content of config/master.key) or SECRET_KEY_BASE. "
            "Store it with `diegod secret set`, and pass it with "
            "--secret NAME/KEY=RAILS_MASTER_KEY."
        )
    files = dict(_sqlite_files(app, gemfile))
    yield from _storage_advice(app, files)
    if DATABASE_CONFIG not in app.paths():
        yield from _missing_config_advice(app, gemfile)
    elif server_scheme(gemfile):
        yield from _address_advice(app, files)
    yield from _process_advice(app)


def rails_variables(app: AppSource) -> list[str]:
    """Return the variables of Rails 8's other databases, unless they are configured elsewhere.

    The list also has the scheme of the app's MySQL driver, unless the app supports PostgreSQL.
    """
    gemfile = read_gemfile(app)
    scheme = server_scheme(gemfile) if is_rails_app(app, gemfile) else ""
    driver = [scheme] if scheme in MYSQL_SCHEMES else []
    adapters = ["postgresql", *driver]
    variables = {name: x for name, x in app.variables.items() if name not in RAILS.values()}
    bound = replace(app, variables={**variables, "DATABASE_URL": ""})
    return driver + [
        RAILS[name]
        for name, settings in production_databases(app).items()
        if name in RAILS
        and settings.get("adapter", "postgresql") in adapters
        and not _has_address(bound, settings)
    ]


def _bind_advice(app: AppSource) -> str:
    can_bind = server_scheme(read_gemfile(app)) and "DATABASE_URL" not in app.variables
    return f" {BIND_ADVICE}" if can_bind else ""


def _url(app: AppSource, database: str) -> str | None:
    """Return None if no variable has the database's URL, and "" if a secret has it."""
    names = (f"{database.upper()}_DATABASE_URL", url_variable(database))
    return next((app.variables[name] for name in names if name in app.variables), None)


def _sqlite_files(app: AppSource, gemfile: Gemfile) -> Iterator[tuple[str, str]]:
    """Yield the name and the path of each SQLite database. The path can be empty or ERB code."""
    default = "sqlite3" if gemfile.has("sqlite3") and not server_scheme(gemfile) else ""
    for name, settings in production_databases(app).items():
        if (url := _url(app, name)) is not None:
            if url.startswith("sqlite3:"):
                yield name, url.removeprefix("sqlite3:").removeprefix("//")
        elif settings.get("adapter", default) == "sqlite3":
            yield name, text_at(settings, "database")


def _storage_advice(app: AppSource, files: dict[str, str]) -> Iterator[str]:
    storage = container_path(app, _STORAGE)
    unsaved = {
        name: container_path(app, path)
        for name, path in files.items()
        if path != ":memory:"
        if not (app.volume_paths if "<%" in path else is_in_volume(app, path))
    }
    is_production = app.variables.get("RAILS_ENV", "production") == "production"
    is_named = is_production and all(files[x] and "<%" not in files[x] for x in unsaved)
    outside = {name: x for name, x in unsaved.items() if not x.startswith(f"{storage}/")}
    apart = {x for x in outside.values() if is_named and has_own_directory(app, x)}
    what = "Rails stores its SQLite database"
    for directory in sorted({*map(posixpath.dirname, apart)}):
        yield from storage_advice(app, what, directory, is_named=True)
    if {*unsaved.values()} - apart:
        # Before Rails 7.1, the file is in db/, where a volume would hide the migrations.
        moves = (
            f"{url_variable(name)}=sqlite3:{storage}/{name}.sqlite3"
            for name, path in outside.items()
            if path not in apart
        )
        yield from storage_advice(app, f"{what} and uploads", _STORAGE, *moves, is_named=is_named)
    elif _may_store_uploads_locally(app) and _has_attachments(app):
        is_named = is_production and _has_setting(app, "active_storage.service", "local")
        is_named &= bool(_LOCAL_ROOT.search(readable_text(app, "config/storage.yml")))
        yield from storage_advice(app, "Active Storage stores uploads", _STORAGE, is_named=is_named)


def _may_store_uploads_locally(app: AppSource) -> bool:
    """The service `local` can also be one branch of a condition, or the default of a variable."""
    pattern = r"(?m)^[ \t]*config\.active_storage\.service *=\s*((?s:if\b.*?\bend\b)|[^#\n]*)"
    for value in re.findall(pattern, readable_text(app, _PRODUCTION)):
        variable = re.match(r"""ENV(?:\.fetch\(|\[)["'](\w+)[^?]*$""", value)
        if re.search(r"\blocal\b", app.variables.get(variable[1], value) if variable else value):
            return True
    return False


def _has_setting(source: Source, name: str, symbol: str) -> bool:
    pattern = rf"(?m)^[ \t]*config\.{re.escape(name)} *= *:{symbol}\b"
    return re.search(pattern, readable_text(source, _PRODUCTION)) is not None


def _has_attachments(source: Source) -> bool:
    schemas = (readable_text(source, path) for path in ("db/schema.rb", "db/structure.sql"))
    migrations = (path for path in source.paths() if path.startswith("db/migrate/"))
    return any("active_storage" in text for text in (*schemas, *migrations))


def _missing_config_advice(app: AppSource, gemfile: Gemfile) -> Iterator[str]:
    cause = f"{DATABASE_CONFIG} is missing or ignored"
    upload = f"create the file without passwords, and add !{DATABASE_CONFIG} to .cfignore."
    if "database.yml" in gemfile.text:
        yield guess(f"{cause}, but the Gemfile reads it. To upload it, {upload}")
    elif gemfile.has("sqlite3", *_SCHEMES) and "DATABASE_URL" not in app.variables:
        yield (
            f"{cause}, so Rails needs DATABASE_URL. Set that variable, or {upload}"
            + _bind_advice(app)
        )


def _address_advice(app: AppSource, files: dict[str, str]) -> Iterator[str]:
    missing = [
        url_variable(name)
        for name, settings in production_databases(app).items()
        if name not in files and _url(app, name) is None and not _has_address(app, settings)
    ]
    if missing:
        yield guess(
            f"Rails needs a URL for each production database in {DATABASE_CONFIG}, and each must "
            f"name a different database. Set {', '.join(missing)}, as in "
            f"--secret NAME/KEY={missing[0]}.{_bind_advice(app)}"
        )


def _has_address(app: AppSource, settings: dict[str, Any]) -> bool:
    address = text_at(settings, "url") or text_at(settings, "host")
    if names := re.findall(r"""ENV(?:\[|\.fetch[( ])["'](\w+)""", address):
        return any(name in app.variables for name in names)
    return address not in ("", "localhost", "127.0.0.1") or "PGHOST" in app.variables


def _process_advice(app: AppSource) -> Iterator[str]:
    commands, task = procfile_commands(app), migration_task(app)
    text = "\n".join(commands.values())
    has_migration = "release" in commands or "db:" in text or "docker-entrypoint" in text
    if task and has_processes(app) and not has_migration:
        yield guess(
            "Migrations do not run automatically. To run them before each rollout, add this line "
            f"to Procfile: release: bundle exec rails {task}"
        )
    has_worker = "SOLID_QUEUE_IN_PUMA" in app.variables or re.search("jobs|solid_queue", text)
    if _has_setting(app, "active_job.queue_adapter", "solid_queue") and not has_worker:
        yield guess(
            "No process runs the jobs of Solid Queue. To run them in the web process, push with: "
            "-e SOLID_QUEUE_IN_PUMA=1"
        )

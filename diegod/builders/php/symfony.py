"""Reports what a Symfony app needs in production, with the PHP builder or a Dockerfile. Pure."""

import re
from collections.abc import Iterator

from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.guesses import guess
from diegod.builders.php.project import requires_package
from diegod.builders.storage_advice import BIND_ADVICE, container_path, sqlite_file_advice
from diegod.contracts.builder import Source

SYMFONY = "symfony/framework-bundle"
#: A volume at var/ would retain the compiled code of an earlier release.
_STORAGE = "var/storage"
_ASSIGNMENT = re.compile(r"(?m)^(?:export +)?(\w+)=(.*)")
_CONFIG_FILE = re.compile(r"config/(packages/(prod/)?)?[^/]+\.ya?ml")
_REQUIRED = re.compile(r"%env\((?:(?!default:)\w+:)*(\w+)\)%", re.ASCII)


def committed_defaults(source: Source) -> dict[str, str]:
    text = "\n".join(readable_text(source, path) for path in (".env", ".env.prod"))
    return {name: value.strip("\"' ") for name, value in _ASSIGNMENT.findall(text)}


def symfony_advice(app: AppSource) -> Iterator[str]:
    if not requires_package(app, SYMFONY):
        return
    defaults = committed_defaults(app)
    vault = (path for path in app.paths() if path.startswith("config/secrets/prod/prod."))
    given = {*app.variables, *(path.split(".")[1] for path in vault)}
    if ".env" not in app.paths() and (missing := sorted(_required_variables(app) - given)):
        yield guess(
            f"Symfony needs these variables: {', '.join(missing)}. Set them, or run `git add .env` "
            "to upload their defaults."
        )
    if "APP_SECRET" in defaults.keys() - given:
        yield guess(
            "Symfony needs an APP_SECRET that is not in the source. Store a random value with "
            "`diegod secret set`, and pass it with --secret NAME/KEY=APP_SECRET."
        )
    url = (app.variables if "DATABASE_URL" in given else defaults).get("DATABASE_URL", "")
    if url.startswith("sqlite:///"):
        file = url.removeprefix("sqlite:///").replace("%kernel.project_dir%", ".")
        what = "Symfony stores its SQLite database"
        move = f"DATABASE_URL=sqlite:///{container_path(app, _STORAGE)}/data.db"
        if file != ":memory:":
            yield from sqlite_file_advice(app, what, file, _STORAGE, move)
    elif "DATABASE_URL" not in given and re.search(r"[@/](127\.0\.0\.1|localhost)[:/]", url):
        yield guess(
            f"DATABASE_URL in .env is for local development. {BIND_ADVICE} For another server, "
            "pass its URL with --secret NAME/KEY=DATABASE_URL."
        )


def _required_variables(source: Source) -> set[str]:
    texts = (readable_text(source, path) for path in filter(_CONFIG_FILE.fullmatch, source.paths()))
    text = re.sub(r"(?m)(^| )#.*|^when@(dev|test):.*(\n( .*)?$)*", "", "\n".join(texts))
    return {*_REQUIRED.findall(text)} - {*re.findall(r"env\((\w+)\)['\"]?:", text)}

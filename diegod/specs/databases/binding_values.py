"""The forms in which frameworks need a database's address. Each is a key of a binding's secret."""

from collections.abc import Iterable, Iterator
from itertools import groupby
from urllib.parse import SplitResult, urlsplit

from diegod.models.errors import Problem
from diegod.models.validation.field_rules import environment_name
from diegod.specs.databases.credentials import (
    JDBC,
    LARAVEL_DRIVER,
    LARAVEL_URL,
    RAILS,
    SPRING,
    URL_KEY,
)

SQL_VARIABLE = "DATABASE_URL"
DEFAULT_VARIABLES = {SQL_VARIABLE, "REDIS_URL"}
FRAMEWORK_VARIABLES = {*SPRING, *JDBC, LARAVEL_URL, LARAVEL_DRIVER, *RAILS.values()}
#: Rails selects its driver by the URL's scheme, so the secret has each URL with each scheme, as
#: KEY.SCHEME. An app's `database_variables` name the scheme that it needs, unless it is the first.
MYSQL_SCHEMES = ("mysql", "mysql2", "trilogy")
MARIADB_SCHEME = "mariadb"
#: The other scheme that a binding can choose, by that of the engine's URL. The secret has the URL
#: with it too. A reference to that key records the choice.
OTHER_SCHEMES = {"postgresql": "postgres", "mysql": MARIADB_SCHEME}
SCHEMES = (*OTHER_SCHEMES, *OTHER_SCHEMES.values())
#: Spring Boot selects its driver by the scheme, so these keys also exist for mysql and mariadb.
JDBC_URLS = (SPRING[0], JDBC[0])
#: Without the first, MySQL's driver cannot read MariaDB's metadata, and Hibernate finds no dialect.
#: Without the second, MariaDB's driver rejects the scheme.
_MYSQL_OPTIONS = ("useInformationSchema=false", "permitMysqlScheme")
#: The cell, the backend or a preview sets these, in addition to the reserved prefixes.
_SET_BY_DIEGOD = {
    *("PORT", "PATH", "HOME", "HOSTNAME", "INSTANCE_GUID", "INSTANCE_INDEX"),
    *("PREVIEW_BRANCH", "PREVIEW_HOST"),
}


def variable_problems(path: str, name: str) -> Iterator[Problem]:
    """Validate the variable for a URL. An app that expects another value can log the password."""
    yield from environment_name(path, name)
    if name in _SET_BY_DIEGOD:
        yield Problem(path, f"diegod sets {name}. Choose another name, such as REPORTS_URL")


def scheme_problems(path: str, scheme: str) -> Iterator[Problem]:
    if scheme and scheme not in SCHEMES:
        yield Problem(path, f"the scheme must be one of {', '.join(sorted(SCHEMES))}")


def url_key(scheme: str) -> str:
    """The key of a MySQL URL has its scheme, so that a client needs no plugin to change that."""
    key = f"{URL_KEY}.{scheme}"
    return key if scheme_of(key) else URL_KEY


def scheme_of(key: str) -> str:
    """Return the SCHEME of KEY.SCHEME, or ""."""
    scheme = key.partition(".")[2]
    return scheme if scheme in (*MYSQL_SCHEMES, *OTHER_SCHEMES.values()) else ""


def chosen_scheme(key: str) -> str:
    """Return the scheme of a URL's key if an operator has chosen it, or ""."""
    return scheme_of(key) if scheme_of(key) in OTHER_SCHEMES.values() else ""


def without_scheme(key: str) -> str:
    return key.partition(".")[0] if scheme_of(key) else key


def url_schemes(url: str) -> tuple[str, ...]:
    """Return the schemes among which a binding can choose. The first is the default."""
    own = url.partition(":")[0]
    return (own, OTHER_SCHEMES[own]) if own in OTHER_SCHEMES else (own,)


def binding_values(url: str, variable: str) -> dict[str, str]:
    parts = urlsplit(url)
    role, password, database = parts.username or "", parts.password or "", parts.path[1:]
    values = {URL_KEY: url, "host": parts.hostname or "", "port": str(parts.port)}
    values |= {"username": role, "password": password}
    values |= {"database": database} if database else {}
    for scheme in url_schemes(url):
        values[url_key(scheme)] = scheme + url.removeprefix(parts.scheme)
    if variable != SQL_VARIABLE:
        return values
    for names in (SPRING, JDBC):
        login = (f"user={role}", f"password={password}") if names is JDBC else ()
        values |= zip(names, (_jdbc_url(parts, parts.scheme, login), role, password), strict=True)
        for scheme in ("mysql", MARIADB_SCHEME) if parts.scheme in MYSQL_SCHEMES else ():
            values[f"{names[0]}.{scheme}"] = _jdbc_url(parts, scheme, login)
    values[LARAVEL_URL] = url
    values[LARAVEL_DRIVER] = "pgsql" if parts.scheme == "postgresql" else parts.scheme
    for name, key in RAILS.items():
        values[key] = parts._replace(path=f"{parts.path}_{name}").geturl()
    for scheme in MYSQL_SCHEMES if parts.scheme in MYSQL_SCHEMES else ():
        for key in (URL_KEY, *RAILS.values()):
            values[f"{key}.{scheme}"] = scheme + values[key].removeprefix(parts.scheme)
    return values


def _jdbc_url(parts: SplitResult, scheme: str, login: tuple[str, ...]) -> str:
    query = "&".join(login + _MYSQL_OPTIONS * (scheme == "mysql"))
    return f"jdbc:{scheme}://{parts.hostname}:{parts.port}/{parts.path[1:]}{query and '?'}{query}"


def variable_groups(names: Iterable[str]) -> list[list[str]]:
    """Group an engine's separate variables, such as DB_HOST with DB_USER."""
    return [[*x] for _, x in groupby(sorted(names), key=lambda name: name.rpartition("_")[0])]

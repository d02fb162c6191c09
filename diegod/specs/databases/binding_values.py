"""The forms in which frameworks need a database's address. Each is a key of a binding's secret."""

from collections.abc import Iterable
from itertools import groupby
from urllib.parse import urlsplit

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


def url_key(url: str) -> str:
    """The key of a MySQL URL has its scheme, so that a client needs no plugin to change that."""
    scheme = url.partition(":")[0]
    return f"{URL_KEY}.{scheme}" if scheme in MYSQL_SCHEMES else URL_KEY


def without_scheme(key: str) -> str:
    start, _, scheme = key.rpartition(".")
    return start if scheme in MYSQL_SCHEMES else key


def binding_values(url: str, variable: str) -> dict[str, str]:
    parts = urlsplit(url)
    role, password, database = parts.username or "", parts.password or "", parts.path[1:]
    values = {URL_KEY: url, "host": parts.hostname or "", "port": str(parts.port)}
    values |= {"username": role, "password": password}
    values |= {"database": database} if database else {}
    if variable != SQL_VARIABLE:
        return values
    jdbc = f"jdbc:{parts.scheme}://{parts.hostname}:{parts.port}/{database}"
    values |= zip(SPRING, (jdbc, role, password), strict=True)
    values |= zip(JDBC, (f"{jdbc}?user={role}&password={password}", role, password), strict=True)
    values[LARAVEL_URL] = url
    values[LARAVEL_DRIVER] = "pgsql" if parts.scheme == "postgresql" else parts.scheme
    for name, key in RAILS.items():
        values[key] = parts._replace(path=f"{parts.path}_{name}").geturl()
    for scheme in MYSQL_SCHEMES if parts.scheme in MYSQL_SCHEMES else ():
        for key in (URL_KEY, *RAILS.values()):
            values[f"{key}.{scheme}"] = scheme + values[key].removeprefix(parts.scheme)
    return values


def variable_groups(names: Iterable[str]) -> list[list[str]]:
    """Group an engine's separate variables, such as DB_HOST with DB_USER."""
    return [[*x] for _, x in groupby(sorted(names), key=lambda name: name.rpartition("_")[0])]

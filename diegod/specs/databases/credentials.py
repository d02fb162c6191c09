"""The role and the secret with which one app or other workload connects to one database."""

import re
from collections.abc import Iterable
from hashlib import sha256
from typing import NamedTuple

from diegod.database_tools.layout import READER_KEY, READER_PREFIX, ROLE_KEY
from diegod.models.databases.names import WRITER_PREFIX, binding_secret

URL_KEY = "url"
#: The prefix avoids reserved roles, such as `postgres`, `public` and `default`.
_APP_PREFIX = "app_"
_KEY_PREFIXES = (ROLE_KEY + _APP_PREFIX, ROLE_KEY + WRITER_PREFIX, READER_KEY + READER_PREFIX)
_ROLE_BYTES_MAX = 63

#: The variables that frameworks read instead of DATABASE_URL. Each is also a key of the secret.
SPRING = ("SPRING_DATASOURCE_URL", "SPRING_DATASOURCE_USERNAME", "SPRING_DATASOURCE_PASSWORD")
JDBC = ("JDBC_DATABASE_URL", "JDBC_DATABASE_USERNAME", "JDBC_DATABASE_PASSWORD")
LARAVEL_URL, LARAVEL_DRIVER = "DB_URL", "DB_CONNECTION"
RAILS = {name: f"{name.upper()}_DATABASE_URL" for name in ("cache", "queue", "cable")}


class Binding(NamedTuple):
    """One workload's access to one database.

    Clients of 0.5 recognize only an app's writable binding. They would revoke any other, or make it
    writable, so its secret has a name that they do not match.
    """

    database: str = ""
    name: str = ""  # of the app, LRP or task
    prefix: str = ""  # READER_PREFIX, WRITER_PREFIX, or empty for an app's writable binding

    @property
    def is_read_only(self) -> bool:
        return self.prefix == READER_PREFIX

    @property
    def secret(self) -> str:
        return binding_secret(self.database, self.prefix + self.name)

    @property
    def role(self) -> str:
        role = self.prefix + self.name if self.prefix else _APP_PREFIX + self.name.replace("-", "_")
        if len(role) < _ROLE_BYTES_MAX:
            return role
        return role[: _ROLE_BYTES_MAX - 12] + sha256(self.name.encode()).hexdigest()[:12]

    @property
    def key(self) -> str:
        """The key of its password in the database's secret."""
        return (READER_KEY if self.is_read_only else ROLE_KEY) + self.role


def is_public_key(secret: str, key: str) -> bool:
    """Whether this value of a binding has no password, so that an image may contain it."""
    return any(binding_of(secret)) and key in (SPRING[1], JDBC[1], LARAVEL_DRIVER)


def binding_of(secret: str) -> Binding:
    """Return the binding that has this secret. Its fields are empty for any other secret."""
    owner = f"(?:({READER_PREFIX}|{WRITER_PREFIX})(.+)|([^_]+))"
    found = re.fullmatch(binding_secret("([^_]+)", owner), secret)
    return Binding(found[1], found[3] or found[4], found[2] or "") if found else Binding()


def possible_bindings(database: str, name: str) -> list[Binding]:
    found = (Binding(database, name, each) for each in ("", READER_PREFIX, WRITER_PREFIX))
    return [each for each in found if binding_of(each.secret) == each]


def binding_keys(keys: Iterable[str]) -> set[str]:
    """Return those keys of a database's secret that have the passwords of bindings."""
    return {each for each in keys if each.startswith(_KEY_PREFIXES)}

"""The role and the secret with which one app connects to one database."""

import re
from hashlib import sha256

from diegod.models.databases.names import binding_secret

URL_KEY = "url"
#: The prefix avoids reserved roles, such as `postgres`, `public` and `default`.
ROLE_PREFIX = "app_"
_ROLE_BYTES_MAX = 63

#: The variables that frameworks read instead of DATABASE_URL. Each is also a key of the secret.
SPRING = ("SPRING_DATASOURCE_URL", "SPRING_DATASOURCE_USERNAME", "SPRING_DATASOURCE_PASSWORD")
JDBC = ("JDBC_DATABASE_URL", "JDBC_DATABASE_USERNAME", "JDBC_DATABASE_PASSWORD")
LARAVEL_URL, LARAVEL_DRIVER = "DB_URL", "DB_CONNECTION"
RAILS = {name: f"{name.upper()}_DATABASE_URL" for name in ("cache", "queue", "cable")}


def role_name(app: str) -> str:
    role = ROLE_PREFIX + app.replace("-", "_")
    if len(role) < _ROLE_BYTES_MAX:
        return role
    return role[: _ROLE_BYTES_MAX - 12] + sha256(app.encode()).hexdigest()[:12]


def binding_of(secret: str) -> tuple[str, str]:
    """Return the database and the app. Both are empty for any other secret."""
    found = re.fullmatch(binding_secret("([^_]+)", "([^_]+)"), secret)
    return (found[1], found[2]) if found else ("", "")

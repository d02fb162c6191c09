"""The database engines. This interface is private."""

from dataclasses import dataclass, replace

from diegod.database_tools.layout import CONSOLE_ROLE, DATABASE
from diegod.specs.databases.names import PREFIX, is_valid_name
from diegod.v1.secret_pb2 import Secret


@dataclass(frozen=True, kw_only=True)
class DatabaseEngine:
    name: str
    title: str
    major: str
    debian: str  # the release whose packages it uses
    packages: tuple[str, ...]  # the first one is the server
    port: int
    variable: str  # has the URL in a bound app
    console: tuple[str, ...]  # the command of `db shell`
    memory_mb: int  # the default. It is halved on small servers
    memory_mb_min: int

    @property
    def data_format(self) -> str:
        """The name of the data format, which is also a key of the database's secret.

        Files never move between data formats.
        """
        return f"{self.name}-{self.major}-debian-{self.debian}"

    def for_members(self) -> "DatabaseEngine":
        """Return the engine with the packages that replication needs.

        A single server's image omits them, because it is built on small machines.
        """
        return replace(self, packages=(*self.packages, "patroni", "python3-etcd", "etcd-server"))


POSTGRES = DatabaseEngine(
    name="postgres",
    title="PostgreSQL",
    major="17",
    debian="13",
    packages=(
        "postgresql-17",
        "postgresql-17-pgvector",
        "pgbackrest",
        "zstd",  # for compressed dumps
        "lz4",
        "ca-certificates",
        "python3",
    ),
    port=5432,
    variable="DATABASE_URL",
    console=("env", f"PGUSER={CONSOLE_ROLE}", f"PGDATABASE={DATABASE}", "psql"),
    memory_mb=512,
    memory_mb_min=128,
)
VALKEY = DatabaseEngine(
    name="valkey",
    title="Valkey",
    major="8",
    debian="13",
    packages=("valkey-server", "python3"),
    port=6379,
    variable="REDIS_URL",
    console=("valkey-cli", "-e", "--user", CONSOLE_ROLE),
    memory_mb=192,
    memory_mb_min=48,
)
#: A new database gets the first one with the requested name. Existing databases retain theirs, so
#: add a new major version or distribution as another entry.
ENGINES = (POSTGRES, VALKEY)
_OTHER_NAMES = {"postgresql": "postgres", "pg": "postgres", "redis": "valkey"}


def engine_named(text: str) -> DatabaseEngine | None:
    name = _OTHER_NAMES.get(text.lower(), text.lower())
    return next((each for each in ENGINES if each.name == name), None)


def engine_of_secret(secret: Secret) -> DatabaseEngine | None:
    """Return None unless this is the secret of a database."""
    if not (secret.name.startswith(PREFIX) and is_valid_name(secret.name.removeprefix(PREFIX))):
        return None
    return next((each for each in ENGINES if each.data_format in secret.keys), None)

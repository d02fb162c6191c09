"""Connection options that override the settings of a server, and those of its databases."""

_UNLIMITED = (
    *("statement_timeout=0", "lock_timeout=0", "transaction_timeout=0", "idle_session_timeout=0"),
    *("idle_in_transaction_session_timeout=0", "default_transaction_read_only=off"),
)


def pg_options(*settings: str) -> str:
    """Return a value of PGOPTIONS for a session that can write, and has no time limits."""
    return " ".join(f"-c{each}" for each in (*_UNLIMITED, *settings))


#: Starts the command of a superuser who connects to a database that the owner has configured.
SUPERUSER_ENV = (
    "env",
    "PGOPTIONS=" + pg_options("role=none", "search_path=pg_catalog", "local_preload_libraries="),
)

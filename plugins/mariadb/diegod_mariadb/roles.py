"""Creates and removes the server's accounts.

A view, trigger, routine or event runs with the rights of the account that has defined it. A removed
role that has defined one therefore remains as a locked account without a password.
"""

from collections.abc import Iterator, Mapping
from hashlib import sha1

from diegod.database_tools.api import CONSOLE_ROLE, READER_PREFIX
from diegod_mariadb.sql import DATABASE, literal, query

#: Rails creates app_cache, app_queue and app_cable.
_DATABASES = (f"`{DATABASE}`.*", rf"`{DATABASE}\_%`.*")
_DEFINERS = " union ".join(
    f"select definer from information_schema.{each}"
    for each in ("views", "triggers", "routines", "events")
)
_LOCKED = "identified via mysql_native_password using 'invalid' account lock"


def set_roles(passwords: Mapping[str, str]) -> None:
    query("".join(f"{each};\n" for each in _role_statements(passwords)))


def remove_role(role: str) -> None:
    account = f"{literal(role)}@'%'"
    query(f"alter user if exists {account} {_LOCKED}; kill connection user {account};")
    if [f"{role}@%"] not in query(_DEFINERS):
        query(f"drop user if exists {account};")


def start_statements(passwords: Mapping[str, str]) -> Iterator[str]:
    """Yield the lines that give a starting server exactly these roles, whatever its files have."""
    lock = literal(f"@'%' {_LOCKED}")
    yield (
        "for stored in (select user from mysql.global_priv where host = '%') do execute immediate "
        f"concat('alter user ', quote(stored.user), {lock}); end for"
    )
    yield from _role_statements(passwords)
    # The console can list and kill sessions, and can connect when the apps have all connections.
    console = f"{CONSOLE_ROLE}@localhost"
    yield f"create user if not exists {console} identified via unix_socket as 'nobody'"
    yield f"grant process, connection admin on *.* to {console}"
    yield f"grant select on mysql.slow_log to {console}"
    yield from (f"grant all on {each} to {console}" for each in _DATABASES)


def _role_statements(passwords: Mapping[str, str]) -> Iterator[str]:
    for role, password in passwords.items():
        account = f"{literal(role)}@'%'"
        rights = "select, show view" if role.startswith(READER_PREFIX) else "all"
        yield f"create user if not exists {account} {_LOCKED}"
        yield from (f"grant {rights} on {each} to {account}" for each in _DATABASES)
        yield f"alter user {account} identified by password '{_hashed(password)}' account unlock"


def _hashed(password: str) -> str:
    """Return the format of mysql_native_password, which all drivers support."""
    return "*" + sha1(sha1(password.encode()).digest()).hexdigest().upper()  # noqa: S324

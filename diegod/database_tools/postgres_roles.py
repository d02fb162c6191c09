"""Implements `roles.RolesModule` for PostgreSQL.

`session` has statements that precede the changes.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress

from diegod.database_tools.layout import (
    CONSOLE_ROLE,
    DATABASE,
    GUEST_MARK,
    INTERIM_MARK,
    OWNER_ROLE,
    READER_PREFIX,
    READERS_ROLE,
)
from diegod.database_tools.sql import identifier, literal, query
from diegod.database_tools.system import DatabaseToolError

#: The comment of the roles that follow the secret. Roles that a user has created remain.
_MANAGED = "'managed by diegod'"
#: Rails and Prisma create further databases. An operator's settings must not affect the backups
#: and Patroni.
_BUILT_IN = rf"""
select 'create role {OWNER_ROLE} createdb in role pg_read_all_stats, pg_signal_backend'
    where not exists (select from pg_roles where rolname = '{OWNER_ROLE}') \gexec
grant set on parameter session_replication_role to {OWNER_ROLE};
select 'create database {DATABASE} owner {OWNER_ROLE}'
    where not exists (select from pg_database where datname = '{DATABASE}') \gexec
select format('alter role postgres set %s_timeout = 0', kind) from unnest(
    '{{statement, lock, transaction, idle_session, idle_in_transaction_session}}'::text[]
) kind \gexec
alter role postgres set default_transaction_isolation = 'read committed';
"""


def apply_roles(passwords: Mapping[str, str], session: str = "") -> None:
    """Give the server exactly these roles."""
    roles = "".join(_role_script(*each) for each in passwords.items())
    query(session + _BUILT_IN + roles, timeout_s=None)
    for role in _enabled_roles() - set(passwords):
        remove_role(role, session)


def remove_guests(retained: Collection[str], session: str) -> None:
    """Remove the temporary roles that a former primary has added."""
    for role in _enabled_roles().difference(retained):
        if GUEST_MARK in role:
            remove_role(role, session)


def _enabled_roles() -> set[str]:
    managed = f"select rolname from pg_roles where shobj_description(oid, 'pg_authid') = {_MANAGED}"
    return set(query(f"{managed} and rolcanlogin").splitlines())


def set_roles(passwords: Mapping[str, str]) -> None:
    query("".join(_role_script(*each) for each in passwords.items()))


def _role_script(role: str, password: str) -> str:
    name, group, default = identifier(role), OWNER_ROLE, f"role = {OWNER_ROLE}"
    if role.startswith(READER_PREFIX):  # its privileges prevent writes. This is for its client
        group, default = READERS_ROLE, "default_transaction_read_only = on"
    reserve = f"grant pg_use_reserved_connections to {name};" if role == CONSOLE_ROLE else ""
    return rf"""
        begin;
        set local client_min_messages = warning;
        select {literal(f"create role {name} in role {group}")}
            where not exists (select from pg_roles where rolname = {literal(role)}) \gexec
        alter role {name} login password {literal(password)};
        alter role {name} set {default};
        comment on role {name} is {_MANAGED};
        {reserve}
        commit;
    """


def remove_role(role: str, session: str = "") -> None:
    """Disable a role. Drop only a temporary one, because a grant or policy can name others."""
    sessions = f"pg_stat_activity where usename = {literal(role)}"
    # It signals all sessions at once, and then waits for them to exit.
    query(rf"""
        {session}
        select format('alter role %I nologin password null', rolname)
            from pg_roles where rolname = {literal(role)} \gexec
        select pg_terminate_backend(pid) from {sessions};
        select pg_terminate_backend(pid, 2000) from {sessions};
    """)
    if GUEST_MARK in role or INTERIM_MARK in role:
        with suppress(DatabaseToolError):  # it owns an object
            query(f"{session} drop role if exists {identifier(role)}")

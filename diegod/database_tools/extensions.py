"""Creates the extensions that an operator has listed, as the superuser.

They are also in the template database, so the owner's new databases have them. That includes the
staging database of an import, which therefore needs no superuser.
"""

from collections.abc import Sequence

from diegod.database_tools import system
from diegod.database_tools.layout import DATABASE, OWNER_ROLE
from diegod.database_tools.session_options import SUPERUSER_ENV
from diegod.database_tools.sql import literal
from diegod.database_tools.system import DatabaseToolError

_TEMPLATE = "template1"
_TIMEOUT_S = 120
_MISSING = "select unnest(:names) except select extname from pg_extension"
#: An extension's script would call the owner's function, operator or domain if that is the best
#: match for a name. They are therefore in other schemas while it runs, and no session can add one.
#: PostGIS's scripts also execute the text of the database's search_path, so that is replaced.
_CREATE = r"""
create schema if not exists public authorization pg_database_owner;
lock pg_proc, pg_operator, pg_type in exclusive mode;
select pg_terminate_backend(pid, 10000) from pg_stat_activity where datname = current_database()
    and backend_type = 'client backend' and pid <> pg_backend_pid();

create temporary table hidden on commit drop as
    select case kind when 'pg_proc'::regclass then 'routine' else type end as type,
        kind, id, nspname, 'diegod_hidden_' || n.oid as hiding_schema
    from (
        select tableoid, oid, pronamespace, proowner from pg_proc
        union all select tableoid, oid, oprnamespace, oprowner from pg_operator
        union all select tableoid, oid, typnamespace, typowner from pg_type where typtype = 'd'
    ) objects (kind, id, namespace, owner)
    join pg_namespace n on n.oid = namespace, pg_identify_object(kind, id, 0)
    where owner <> 'postgres'::regrole and (
        nspname = 'public' or n.oid in (select extnamespace from pg_extension)
        or nspname in (select v.schema from pg_available_extension_versions v)
    );
select count(*) > 0 as has_path, min(substr(entry, length('search_path=') + 1)) as path
    from pg_db_role_setting join pg_database d on d.oid = setdatabase, unnest(setconfig) entry
    where datname = current_database() and setrole = 0 and starts_with(entry, 'search_path=') \gset
alter database :"DBNAME" set search_path = public;
select distinct format('create schema %I', hiding_schema) from hidden \gexec
select format('alter %s %s set schema %I', type, (pg_identify_object(kind, id, 0)).identity,
    hiding_schema) from hidden \gexec

set local search_path = public;
select format('create extension if not exists %I cascade', name) from unnest(:names) name \gexec
reset search_path;

select format('alter %s %s set schema %I', type, (pg_identify_object(kind, id, 0)).identity,
    nspname) from hidden \gexec
select distinct format('drop schema %I', hiding_schema) from hidden \gexec
alter database :"DBNAME" reset search_path;
\if :has_path
    select set_config('search_path', :'path', true);
    alter database :"DBNAME" set search_path from current;
    reset search_path;
\endif
"""
#: Apps and imports add rows to tables such as spatial_ref_sys. They cannot add triggers.
_GRANT = rf"""
select format('grant %s on %s to {OWNER_ROLE}',
    case relkind when 'S' then 'all' else 'select, insert, update, delete' end, c.oid::regclass)
    from pg_extension join pg_class c on c.oid = any(extconfig) \gexec
select 'grant usage on foreign data wrapper postgres_fdw to {OWNER_ROLE}'
    where 'postgres_fdw' = any(:names) \gexec
"""


def create_extensions(names: Sequence[str], session: str = "") -> None:
    """Create the missing extensions. `session` has statements that precede the changes.

    Raises DatabaseToolError only at the first start with an extension, which an update can undo.
    At later starts, nothing that the owner has done to its database is fatal.
    """
    if not names:
        return
    unknown = "select unnest(:names) except select name from pg_available_extensions"
    if absent := _run(_TEMPLATE, names, unknown):
        raise DatabaseToolError(
            f"the image has no extension {', '.join(absent)}. "
            "To list its extensions: select name from pg_available_extensions"
        )
    is_first_start = bool(_run(_TEMPLATE, names, _MISSING))
    try:
        _create_in(DATABASE, names, session)
    except DatabaseToolError as error:
        why = f"cannot create the extensions in the database {DATABASE}: {error}"
        if is_first_start:
            raise DatabaseToolError(why) from None
        system.log(why)
    if is_first_start:
        _create_in(_TEMPLATE, names, session)


def _create_in(database: str, names: Sequence[str], session: str) -> None:
    create = _CREATE if _run(database, names, _MISSING) else ""
    _run(database, names, f"{session}; begin; set lock_timeout = '20s'; {create}{_GRANT}commit")


def _run(database: str, names: Sequence[str], script: str) -> list[str]:
    """Return the words of the output. The script has the names as the array :names."""
    array = f"array[{', '.join(map(literal, names))}]"
    psql = ("psql", "-XqAt", "-vON_ERROR_STOP=1", f"-vnames={array}", "-Upostgres", database)
    given = f"set client_min_messages = error; set standard_conforming_strings = on; {script}"
    return system.run(*SUPERUSER_ENV, *psql, given=given, timeout_s=_TIMEOUT_S).split()

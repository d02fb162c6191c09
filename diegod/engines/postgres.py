"""The engine PostgreSQL."""

import shlex

from diegod.contracts.database import OmittedDatabases, SampleStatements
from diegod.database_tools import layout
from diegod.database_tools.layout import CONSOLE_ROLE, DATABASE
from diegod.database_tools.row_security import UNENFORCED_TABLES
from diegod.database_tools.session_options import SUPERUSER_ENV
from diegod.database_tools.setting_rules import patroni_objection, postgres_objection
from diegod.models.databases.servers import tool_command
from diegod.specs.databases.engine import ManagedEngine

_MAJOR = "17"
#: The JIT compiler would double the layer's size.
_BEFORE_PACKAGES = r"""
mkdir -p /etc/postgresql-common
echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
printf 'path-exclude=%s\n' '/usr/lib/*/libLLVM*' '/usr/lib/*/libz3*' \
    '/usr/lib/postgresql/*/llvmjit*' '/usr/lib/postgresql/*/bitcode/*' >>/etc/dpkg/dpkg.cfg.d/diegod
"""
#: Migrations create these extensions without a superuser, as on Heroku.
_TRUSTED = "vector pg_stat_statements moddatetime bloom"
_AFTER_PACKAGES = f"""
mkdir -p "$root/usr/lib/locale"
localedef --no-archive -i en_US -f UTF-8 "$root/usr/lib/locale/en_US.utf8"
for extension in {_TRUSTED}; do
    echo 'trusted = true' >>"$root/usr/share/postgresql/{_MAJOR}/extension/$extension.control"
done
"""
_EXTENSIONS = f"""
    {_TRUSTED} amcheck autoinc btree_gin btree_gist citext cube dblink dict_int dict_xsyn
    earthdistance file_fdw fuzzystrmatch hstore insert_username intagg intarray isn lo ltree
    pageinspect pg_buffercache pg_freespacemap pg_prewarm pg_trgm pg_visibility pg_walinspect
    pgcrypto pgrowlocks pgstattuple postgres_fdw refint seg sslinfo tablefunc tcn tsm_system_rows
    tsm_system_time unaccent uuid-ossp xml2 postgis postgis_raster postgis_sfcgal postgis_topology
    """
_MEMORY_SETTINGS = """
    shared_buffers effective_cache_size work_mem maintenance_work_mem autovacuum_work_mem
    temp_buffers wal_buffers logical_decoding_work_mem
    """
#: After a full disk, the server is read-only until an operator has dropped a table.
_CAN_WRITE = "PGOPTIONS=-cdefault_transaction_read_only=off"
#: It runs in the database `postgres`, in which only the superuser can create tables.
_DATABASES = f"""
select replace(datname, chr(10), '\\n') from pg_database
where datname not in ('template0', 'template1') and datname !~ '{layout.IMPORT_DATABASES}'
    and (datname <> 'postgres' or exists (select from pg_stat_user_tables))"""  # noqa: S608

#: pg_dump locks all tables, and the server has max_locks_per_transaction locks for each connection.
#: Together they need about 10 kB of memory for each table or index.
_EXPORT_NEEDS = """
select (2 ^ ceil(log(2, relations / 100.0)))::int,
    case when locks > current_setting('max_locks_per_transaction')::int
    then 'max_locks_per_transaction=' || (2 ^ ceil(log(2, locks)))::int end
from (
    select count(*) as relations,
        1.25 * count(*) filter (where relkind <> 'i')
            / current_setting('max_connections')::int as locks
    from pg_class where relkind in ('r', 'p', 'i')
) counts"""

_SAMPLES = SampleStatements(
    client='psql -XqAtw -vON_ERROR_STOP=1 "postgresql://$ROLE:$PASSWORD@$HOST/app"',
    create="create table numbers (n integer);",
    write="begin;" + 2 * "insert into numbers values (NUMBER);" + "commit;",
    read="select n from numbers;",
    privileged=(
        "create role x;",
        "alter system set fsync = off;",
        "select pg_read_file('PG_VERSION');",
    ),
)


def _as_superuser(*command: str) -> tuple[str, ...]:
    """Return a command that takes a database's name. A client could parse that as a URL."""
    return (*SUPERUSER_ENV, "sh", "-c", f"PGDATABASE=$0 exec {shlex.join(command)} -Upostgres")


#: Only the superuser can read all rows of a table with forced row-level security.
_PG_DUMP = _as_superuser("pg_dump", "-Fc")
_LIST = (*_as_superuser("psql", "-XAt", f"-c{_DATABASES}"), "postgres")
_UNENFORCED = f"""select concat(nullif(current_database(), '{DATABASE}') || '.', name)
    from {UNENFORCED_TABLES}"""  # noqa: S608
_EACH_DATABASE = f'{shlex.join(_LIST)} | while IFS= read -r name; do "$@" "$name"; done'

POSTGRES = ManagedEngine(
    name="postgres",
    other_names=("postgresql", "pg"),
    title="PostgreSQL",
    major=_MAJOR,
    memory_mb=512,
    memory_mb_min=128,
    debian="13",
    packages=(
        f"postgresql-{_MAJOR}",
        f"postgresql-{_MAJOR}-pgvector",
        "pgbackrest",
        "zstd",  # for compressed dumps
        "lz4",
        "ca-certificates",
        "python3",
    ),
    script_before_packages=_BEFORE_PACKAGES,
    script_after_packages=_AFTER_PACKAGES,
    image_variables=(
        ("PATH", f"/usr/lib/postgresql/{_MAJOR}/bin:${{PATH}}"),
        ("PGHOST", layout.RUNTIME),
    ),
    port=5432,
    variable="DATABASE_URL",
    url="postgresql://{role}:{password}@{address}/" + DATABASE,
    console=("env", f"PGUSER={CONSOLE_ROLE}", f"PGDATABASE={DATABASE}", _CAN_WRITE, "psql"),
    termination_arguments=("-c", "select pg_terminate_backend({pid})"),
    queries_command=(*tool_command("postgres_activity"),),
    export_command=(*_PG_DUMP, DATABASE),
    export_diagnosis=_as_superuser("psql", "-XAt", f"-c{_EXPORT_NEEDS}"),
    omitted_databases=OmittedDatabases(_LIST, (DATABASE,), _PG_DUMP),
    row_security_command=(
        *("sh", "-c", _EACH_DATABASE, "sh"),
        *_as_superuser("psql", "-XAt", f"-c{_UNENFORCED}"),
    ),
    setting_objection=postgres_objection,
    memory_settings=tuple(_MEMORY_SETTINGS.split()),
    extensions=tuple(_EXTENSIONS.split()),
    extension_packages=(("postgis", f"postgresql-{_MAJOR}-postgis-3"),),
    can_import=True,
    has_read_only_roles=True,
    samples=_SAMPLES,
    has_archive=True,
    member_packages=("patroni", "python3-etcd", "etcd-server"),
    member_objection=patroni_objection,
)

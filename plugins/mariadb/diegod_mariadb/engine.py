"""Describes MariaDB to clients: its image, its bindings and its programs."""

from diegod.contracts.database import DatabaseEngine, OmittedDatabases, SampleStatements
from diegod.database_tools.api import CONSOLE_ROLE
from diegod_mariadb.settings import setting_objection
from diegod_mariadb.sql import DATABASE, SOCKET, SYSTEM_DATABASES

#: Each omitted program has 5 MB. Only omitted programs need Perl's modules.
_BEFORE_PACKAGES = r"""
printf 'path-exclude=%s\n' '/usr/share/perl/*' '/usr/lib/*/perl/*' '/usr/lib/*/libperl*' \
    /usr/bin/innochecksum /usr/bin/mariadb-binlog /usr/bin/mariadb-import /usr/bin/mariadb-plugin \
    /usr/bin/mariadb-conv /usr/bin/mariadb-show /usr/bin/mariadb-slap /usr/bin/mariadb-waitpid \
    /usr/bin/perror /usr/bin/replace /usr/bin/resolve_stack_dump >>/etc/dpkg/dpkg.cfg.d/diegod
"""
_AFTER_PACKAGES = f"""
rm -f "$root/etc/mysql/my.cnf"
printf '[client]\\nsocket={SOCKET}\\ndefault-character-set=utf8mb4\\n' >"$root/etc/mysql/my.cnf"
"""
#: It reads one snapshot, and blocks no writes.
_DUMP = (
    *("mariadb-dump", "--single-transaction", "--routines", "--events", "--dump-history"),
    # The import can check 65,535 warnings of a statement, and each generated value causes one.
    *("--max-allowed-packet=1G", "--net-buffer-length=128K"),
)
_VARIABLES = {
    "DB_HOST": "host",
    "DB_PORT": "port",
    "DB_NAME": "database",
    "DB_DATABASE": "database",
    "DB_USER": "username",
    "DB_USERNAME": "username",
    "DB_PASSWORD": "password",
    "WORDPRESS_DB_HOST": "host",
    "WORDPRESS_DB_NAME": "database",
    "WORDPRESS_DB_USER": "username",
    "WORDPRESS_DB_PASSWORD": "password",
}
_SAMPLES = SampleStatements(
    client=f'MYSQL_PWD=$PASSWORD mariadb -N -h "$HOST" -u "$ROLE" {DATABASE}',
    create="create table numbers (n integer) engine = MyISAM;",  # it becomes an InnoDB table
    write="begin;" + 2 * "insert into numbers values (NUMBER);" + "commit;",
    read="select n from numbers;",
    privileged=(
        "create user x;",
        "set global innodb_flush_log_at_trx_commit = 0;",
        "set session enforce_storage_engine = null;",
        "select 1 into outfile 'x';",
        "select * from mysql.global_priv;",
        "create definer = root@localhost view x as select 1;",
        "shutdown;",
    ),
)

MARIADB = DatabaseEngine(
    name="mariadb",
    other_names=("mysql",),
    title="MariaDB",
    major="11",
    memory_mb=384,
    memory_mb_min=192,
    debian="13",
    packages=("mariadb-server-core", "mariadb-client", "tzdata", "zstd", "lz4", "python3"),
    script_before_packages=_BEFORE_PACKAGES,
    script_after_packages=_AFTER_PACKAGES,
    tools="diegod_mariadb.tools",
    tools_version=2,
    port=3306,
    variable="DATABASE_URL",
    url="mysql://{role}:{password}@{address}/" + DATABASE,
    separate_variables=_VARIABLES,
    console=("mariadb", f"--user={CONSOLE_ROLE}", f"--database={DATABASE}"),
    termination_arguments=("-e", "kill {pid}"),
    export_command=(*_DUMP, DATABASE),
    omitted_databases=OmittedDatabases(
        ("mariadb", "-Ne", "show databases"), (DATABASE, *SYSTEM_DATABASES), _DUMP
    ),
    can_import=True,
    has_read_only_roles=True,
    setting_objection=setting_objection,
    samples=_SAMPLES,
)

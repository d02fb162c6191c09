"""The configuration of a PostgreSQL server. It is generated at each start, outside the volume.

`ALTER SYSTEM` writes to the volume, and takes precedence, except over `db update --set`.
"""

from collections.abc import Mapping

from diegod.database_tools.layout import (
    CONSOLE_ROLE,
    CONSOLE_USER,
    OWNER_ROLE,
    READERS_ROLE,
    RUNTIME,
)
from diegod.database_tools.sql import literal, query
from diegod.database_tools.system import write_file

LOCALE = "en_US.UTF-8"
CONFIG_FILE = f"{RUNTIME}/postgresql.conf"
ACCESS_FILES = {"hba_file": f"{RUNTIME}/hba.conf", "ident_file": f"{RUNTIME}/ident.conf"}
#: The superuser cannot connect through the network, and no app can replicate.
OWN_ACCESS = "local all all peer map=local\nhost all postgres all reject\n"
APP_ACCESS = f"host all +{OWNER_ROLE},+{READERS_ROLE} all scram-sha-256\n"
_USERS = f"local postgres postgres\nlocal {CONSOLE_USER} {CONSOLE_ROLE}\n"


def server_settings(memory_mb: int, disk_mb: int) -> dict[str, str]:
    """Return the server's settings. `disk_mb` is the size of the file system."""
    return {
        "listen_addresses": "*",
        "max_connections": "100",
        "reserved_connections": "4",  # for `db shell`. The superuser has 3 more
        "shared_buffers": f"{memory_mb // 4}MB",
        "effective_cache_size": f"{memory_mb * 3 // 4}MB",
        "work_mem": f"{min(64, max(1, memory_mb // 128))}MB",
        "maintenance_work_mem": f"{min(2048, memory_mb // 8)}MB",
        "autovacuum_work_mem": f"{min(512, memory_mb // 32)}MB",
        "max_parallel_workers_per_gather": "2" if memory_mb >= 1024 else "0",
        "max_wal_size": f"{min(max(1024, memory_mb), max(128, disk_mb // 32))}MB",
        "random_page_cost": "1.1",
        "jit": "off",  # the image omits LLVM
        "shared_preload_libraries": "pg_stat_statements",
        "pg_stat_statements.track_utility": "off",  # it would store passwords
        # The locks of an app whose machine has failed are released after two minutes.
        "tcp_keepalives_idle": "60",
        "tcp_keepalives_interval": "10",
        "tcp_keepalives_count": "6",
        "log_checkpoints": "off",
        "timezone": "UTC",
        "log_timezone": "UTC",
        "default_text_search_config": "pg_catalog.english",
        **dict.fromkeys(("lc_monetary", "lc_numeric", "lc_time"), LOCALE),
    }


def server_command(directory: str, settings: Mapping[str, str]) -> list[str]:
    """Write the configuration, and return the command that serves a data directory with it."""
    write_configuration(settings)
    return ["postgres", "-D", directory, f"--config-file={CONFIG_FILE}"]


def write_configuration(settings: Mapping[str, str]) -> None:
    write_file(ACCESS_FILES["hba_file"], OWN_ACCESS)
    write_file(ACCESS_FILES["ident_file"], _USERS)
    complete = {**ACCESS_FILES, "unix_socket_directories": RUNTIME, **settings}
    lines = (f"{name} = {literal(value)}\n" for name, value in complete.items())
    write_file(CONFIG_FILE, "".join(lines).replace("\\", "\\\\"))


def admit_apps() -> None:
    """Call it after the roles are applied, because restored files can have replaced passwords."""
    write_file(ACCESS_FILES["hba_file"], OWN_ACCESS + APP_ACCESS)
    query("select pg_reload_conf()")

"""The paths, names and sizes on which a database's container and its clients agree."""

#: The volume's mount point.
VOLUME = "/data"
#: Names the engine, major version and distribution that wrote the volume's files.
FORMAT_FILE = f"{VOLUME}/format"
#: A `DatabaseReport` in JSON, in the volume's top directory.
REPORT_NAME = "diegod-database.json"
#: The same as `FORMAT_FILE`, for the programs of the image.
IMAGE_FORMAT_FILE = "/etc/diegod-database-format"
#: Has a file for each key of the database's secret, as of the container's start.
SECRETS = "/run/secrets/database"
#: Has the sockets and the generated configuration.
RUNTIME = "/run/database"
READY_FILE = f"{RUNTIME}/ready"
#: A console that Valkey has rejected writes to this pipe, and can then connect.
ADMISSION_PIPE = f"{RUNTIME}/admit"
#: With less free disk space, PostgreSQL cannot rely on its next two WAL segments.
FULL_DISK_BYTES = 32 << 20
#: The directory in PYTHONPATH that has this package.
TOOLS = "/opt/diegod"
#: A module in that directory, whose attribute `tools` is the code of an engine's plugin.
PLUGIN_MODULE = "diegod_engine"

#: The secret's key for a role's password is this prefix and the role's name.
ROLE_KEY = "role."
#: The same for a read-only role. Earlier tools ignore it, and would let a `ROLE_KEY` write.
READER_KEY = "reader."
#: The start of the name of each read-only role.
READER_PREFIX = "read_"
#: Only the name of a temporary role of `db connect` contains it.
GUEST_MARK = "guest."
#: The same for a role that bound workloads use while `db rotate` replaces their passwords.
INTERIM_MARK = "interim."
#: The role of `db shell` and `db import`, which has the permissions of a binding.
CONSOLE_ROLE = "diegod"
#: The system user of `db shell`, who can read neither the data files nor the secret.
CONSOLE_USER = "nobody"
#: The PostgreSQL role that owns all objects. It cannot log in; the other roles act as it.
OWNER_ROLE = "owner"
#: The PostgreSQL role whose members can read all tables.
READERS_ROLE = "pg_read_all_data"
#: The database in the PostgreSQL server. The name is fixed, so a restore renames nothing.
DATABASE = "app"
PGDATA = f"{VOLUME}/postgres"
VALKEY_DIRECTORY = f"{VOLUME}/valkey"
#: The variable that accepts the repair of an append-only file, and where the original is retained.
REPAIR_VARIABLE, DAMAGED_DIRECTORY = "DATABASE_REPAIR", f"{VOLUME}/valkey-damaged"
#: In the volume. An off-site backup can omit it, and the server then restores it before it starts.
TABLE_DIRECTORY = "postgres/base"
#: Has the WAL of such a backup during that restore.
SAVED_WAL = f"{VOLUME}/saved-wal"

#: The secret's keys for a database's own repository: its settings in JSON, the database's directory
#: in it, and the encryption key.
REPOSITORY_KEY = "repository"
REPOSITORY_DIRECTORY_KEY = "repository.directory"
REPOSITORY_CIPHER_KEY = "repository.cipher"
#: Replaces `REPOSITORY_KEY` in a drill. The server restores from it once, and never writes to it.
DRILL_REPOSITORY_KEY = "repository.original"
#: The secret has this key until `db restore` has filled the volume.
RESTORING_KEY = "restoring"
#: The mount point of the source's volume in a restore.
SOURCE_VOLUME = "/source"
#: The mount point of a trial restore's temporary directory.
TRIAL_DIRECTORY = "/var/lib/database"
RESULT_FILE = f"{RUNTIME}/result"
#: The exit statuses of an import, after which the database is certainly unchanged or empty.
HAS_TABLES, LOAD_FAILED = 3, 4
#: Has the number of tables and the counts of skipped statements. Warnings go to standard output.
IMPORT_RESULT_FILE = f"{RUNTIME}/import.json"
#: An import loads the first database, and renames the empty `DATABASE` to the second.
IMPORT_STAGING, IMPORT_REPLACED = "diegod_import", "diegod_import_replaced"
#: Matches both, also with the numbers that they have for the further databases of an archive.
IMPORT_DATABASES = f"^({IMPORT_STAGING}|{IMPORT_REPLACED})[0-9]*$"
#: The advisory lock that an import holds, in the database `postgres`.
IMPORT_LOCK = int.from_bytes(b"diegod")

#: The number of servers of a replicated database.
MEMBERS = 3
#: The secret's key for their private key and certificate.
MEMBER_KEY = "member.pem"
#: The memory of etcd, Patroni and the supervisor.
MEMBER_OVERHEAD_MB = 128
STORE_DIRECTORY = f"{VOLUME}/etcd"
PATRONI_CONFIG = f"{RUNTIME}/patroni.yaml"
#: Marks the directory of a member.
MEMBER_FILE = f"{VOLUME}/member"
#: A client creates it before a conversion. It exists for as long as there is no second member.
CONVERTING_FILE = f"{VOLUME}/converting"
#: For a member's checks: it accepts writes, it has caught up, and why it has not.
PRIMARY_FILE, CURRENT_FILE = f"{RUNTIME}/primary", f"{RUNTIME}/current"
PROBLEM_FILE = f"{RUNTIME}/problem"


def member_host(database: str, index: int) -> str:
    return f"{index}.{database}.internal"


def check_pipe(file: str) -> str:
    """Return the FIFO that wakes the check of a marker file. It is not on a disk."""
    return f"/dev/shm/diegod-{file.rpartition('/')[2]}"  # noqa: S108


def max_memory_mb(limit_mb: int) -> int:
    """Return the size at which Valkey rejects writes.

    The processes need 24 MB. Saving the data copies each page that changes meanwhile.
    """
    return (limit_mb - 24) // 2

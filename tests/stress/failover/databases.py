"""The two databases: their image, their start commands, and their integrity checks."""

import shlex
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.images import debian, packing, postgres
from tests.packages.machines.host import SystemdHost
from tests.repo import tree
from tests.stress.failover.connections import Connection, PostgresConnection, SqliteConnection

_CACHE = tree.ROOT / ".cache/packages"
_TABLE = (
    "create table writes (id bigint primary key, payload text);"
    "create index by_payload on writes (payload); create table bulk (payload text)"
)
_NEW_WRITER = "export WRITER=$(cat /proc/sys/kernel/random/uuid)"


@dataclass(frozen=True)
class Database:
    name: str  # also the name of its image, LRP and volume
    port: int
    user: str
    directory: str
    connection: type[Connection]
    server: str
    schema: str
    integrity_check: str  # returns only "ok"
    bulk_write: str  # writes at least 8 MB
    offline_read: str  # a shell command that prints the ids in `directory`, without a server

    def start(self, operator: SystemdHost, name: str, port: int) -> None:
        """Run the LRP `name` on the volume `name`, with `port` as its host port."""
        script = shlex.quote(f"{_NEW_WRITER}; {self.server}")
        operator.run(
            f"diegod lrp run {name} --image {self.name} --user {self.user} --memory 1024 "
            f"-p {port}:{self.port} -v {name}:{self.directory} -- sh -ec {script}"
        )

    @contextmanager
    def connect(self, host: SystemdHost, timeout_s: float = 90) -> Iterator[Connection]:
        """Connect from the machine to itself, which also works during a partition."""
        if not host.is_on:
            raise ConnectionError(f"{host.name} is off")
        with host.network.socket(socket.SOCK_STREAM) as opened:
            opened.connect((host.address, self.port))
            opened.settimeout(timeout_s)
            # Keepalives detect a container whose network was removed without a reset.
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 5000)
            with closing(self.connection(opened)) as connection:
                connection.start()
                yield connection


POSTGRES = Database(
    name="postgres",
    port=5432,
    user="postgres",
    directory="/var/lib/postgresql/data",
    connection=PostgresConnection,
    server=(
        'if [ ! -e "$PGDATA/PG_VERSION" ]; then initdb --data-checksums;'
        'echo "host all all all trust" >>"$PGDATA/pg_hba.conf"; fi;'
        'exec postgres -c cluster_name="$WRITER"'
    ),
    schema=f"create extension amcheck; {_TABLE}",
    integrity_check=(
        "select msg from pg_class, verify_heapam(oid, check_toast => true) "
        "where relkind in ('r', 't');"
        "select 'ok' from pg_class where relkind = 'i' having count(bt_index_check(oid, true)) > 0;"
        "select 'checksum failures' from pg_stat_database where checksum_failures > 0"
    ),
    bulk_write=(
        "truncate bulk; insert into bulk select md5(random()::text) from generate_series(1, 120000)"
    ),
    offline_read=(
        "rm -f postmaster.pid; echo \"copy (select id from writes) to '/tmp/ids'\" | "
        "/usr/lib/postgresql/15/bin/postgres --single -F -D . -c exit_on_error=on "
        "-c dynamic_shared_memory_type=mmap postgres >&2; cat /tmp/ids; rm /tmp/ids"
    ),
)
SQLITE = Database(
    name="sqlite",
    port=7000,
    user="root",
    directory="/data",
    connection=SqliteConnection,
    server="exec nc -ll -p 7000 -e sh -c 'echo $WRITER; exec sqlite3 -batch -bail /data/db 2>&1'",
    schema=f"pragma journal_mode = wal; {_TABLE}",
    integrity_check="pragma integrity_check",
    bulk_write="delete from bulk; insert into bulk values (randomblob(9000000))",
    offline_read="sqlite3 -bail db 'select id from writes'",
)
DATABASES = (POSTGRES, SQLITE)


class DatabaseImages:
    """Builds the images in a site's shared directory, and retains their root file systems."""

    def __init__(self, shared: Path) -> None:
        self._shared = shared

    def install(self, database: Database, operator: SystemdHost) -> None:
        name = database.name
        if database is POSTGRES:
            postgres.make(self._shared / name, "root", _CACHE, self._shared)
        else:
            packages = ("sqlite3", "libsqlite3-0", "libreadline8", "libtinfo6", "zlib1g")
            debian.unpack(packages, _CACHE, self._root(database))
            packing.pack(self._shared / name, "root", self._root(database))
        operator.run(
            f"tar -C /mnt/shared/{name} -cf image.tar .;"
            f"diegod image import image.tar --name {name}; rm image.tar"
        )

    def ids_in(self, database: Database, files: Path) -> set[int]:
        """Run the database's crash recovery on a copy of the files, and read its rows."""
        root, script = self._root(database), f"cd /copy; {database.offline_read}"
        command = ["unshare", "--ipc", "--net", "chroot", f"--userspec={database.user}", root]
        try:
            subprocess.run(["cp", "-a", files, root / "copy"], check=True)
            done = subprocess.run([*command, "sh", "-ec", script], capture_output=True, text=True)
        finally:
            shutil.rmtree(root / "copy", ignore_errors=True)
        assert done.returncode == 0, f"{database.name} cannot open {files}: {done.stderr}"
        return set(map(int, done.stdout.split()))

    def _root(self, database: Database) -> Path:
        return self._shared / f"{database.name}-root"

"""A root file system with a PostgreSQL and a SQLite database in /data, each behind a TCP port.

Each connection gets the database's shell, which exits at the first error. The databases are created
here, because `initdb` takes minutes in an emulated machine.
"""

import os
import stat
from pathlib import Path

from tests.images import postgres
from tests.images.packing import run

POSTGRES_PORT, SQLITE_PORT = 7001, 7002
COMMAND = "/serve"
_BIN = "/usr/lib/postgresql/15/bin"
_TABLE = "create table numbers (n int primary key, padding text)"
_CREATE = f"""
mkdir /data
chown postgres /data
su postgres -c '{_BIN}/initdb --data-checksums --wal-segsize 1 --no-locale --no-sync /data/postgres'
echo 'create extension amcheck; {_TABLE}' |
    su postgres -c '{_BIN}/postgres --single -D /data/postgres postgres'
sqlite3 /data/sqlite 'pragma journal_mode = wal; {_TABLE}'
"""
_SERVE = f"""#!/bin/sh -e
rm -f /data/postgres/postmaster.pid
gosu postgres {_BIN}/pg_ctl start -t 600 -D /data/postgres -o '-c shared_buffers=8MB -c jit=off'
nc -ll -p {POSTGRES_PORT} -e {_BIN}/psql -U postgres -qAt -v ON_ERROR_STOP=1 &
exec nc -ll -p {SQLITE_PORT} -e sqlite3 -bail -cmd '.timeout 60000' \\
    -cmd 'pragma synchronous = full' /data/sqlite
"""


def create_root(root: Path, cache: Path) -> None:
    postgres.create_root(root, cache, ("sqlite3", "libsqlite3-0"))
    null = root / "dev/null"
    os.mknod(null, stat.S_IFCHR, os.makedev(1, 3))
    null.chmod(0o666)
    run("chroot", str(root), "sh", "-ec", _CREATE)
    null.unlink()
    (root / COMMAND[1:]).write_text(_SERVE)
    (root / COMMAND[1:]).chmod(0o755)

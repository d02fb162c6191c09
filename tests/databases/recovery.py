"""Inspects and damages the archive of a database."""

import json
from contextlib import contextmanager

from diegod.database_tools import pgbackrest
from diegod.database_tools.layout import REPORT_NAME
from diegod.models.databases.servers import tool_command
from tests.cluster.waiting import until
from tests.push.database_packages import BASE_IMAGE, RELEASE
from tests.push.packages import PACKAGES
from tests.small_disk import tmpfs

LOCAL_WAL = "/data/repository/archive/db/17-1/0*/*.zst"
PGBACKREST = " ".join(pgbackrest.COMMAND)


def insert(db, name, value):
    """Insert a row, and return a timestamp after its commit, as psql prints it."""
    script = f"create table if not exists t (n int); insert into t values ({value}); select now();"
    return db.sql(name, script)


def rows(db, name):
    return [int(each) for each in db.sql(name, "select n from t order by n").split()]


def restored_rows(db, name, *flags):
    db.run("restore", name, "--as", "copy", *flags)
    found = rows(db, "copy")
    db.run("rm", "copy", "--delete-data")
    return found


def rejection(db, *arguments):
    done = db.attempt(*arguments)
    assert done.status, done.shown
    assert "Traceback" not in done.err, done.shown
    return done.err


def in_server(db, name, script):
    return db.cluster.run("exec", name, "--", "sh", "-ec", script).out


def volume_of(db, name):
    domain = db.cluster.dev.terminal.environ.get("DIEGOD_DOMAIN", "default")
    return f"db_{name}_{domain}"


def data_directory(db, name):
    """Return the host's directory of the volume. Other tests leave volumes next to it."""
    shown = db.cluster.run("volume", "show", volume_of(db, name), "-o", "json").out
    (folder,) = json.loads(shown)["volume"]["folders"]
    (data,) = db.cluster.dev.directory.glob(f"parts/*/data/volumes/{folder['folder_id']}/data")
    return data


def in_volume(db, name, script):
    flags = ("--rm", "--image", BASE_IMAGE, "-v", f"{volume_of(db, name)}:/data", "-w", "/data")
    db.cluster.run("task", "run", *flags, "--", "sh", "-ec", script)


def archive_now(db, name):
    db.cluster.run("exec", name, "--", *tool_command("wal_queue"))


def expire_after(db, name, days):
    """Run the server's expiry with a clock that is ahead."""
    (package,) = (PACKAGES / RELEASE).glob("libfaketime_*.deb")
    unpack = "dpkg-deb --fsys-tarfile /dev/stdin | tar -xC /tmp ./usr"
    db.cluster.run("exec", "-i", name, "--", "sh", "-ec", unpack, given=package.read_bytes())
    library = "$(echo /tmp/usr/lib/*/faketime/libfaketime.so.1)"
    in_server(db, name, f"LD_PRELOAD={library} FAKETIME=+{days}d {PGBACKREST} expire")


def run_trial(db, name):
    schedule = f"trial_{volume_of(db, name)}"
    return db.cluster.dev.run("task", "dispatch", schedule, "--wait", timeout_s=300)


def await_report(db, name, is_expected):
    """Return the `RecoveryReport` in JSON."""
    report = {}

    def has_arrived():
        text = in_server(db, name, f"sleep 2; cat /data/{REPORT_NAME}")
        report.update(json.loads(text)["recovery"])
        return is_expected(report)

    try:
        until("the expected report", has_arrived, 240)
    finally:
        print(report)
    return report


@contextmanager
def offsite_backups(cluster, directory):
    """Set up the cluster's backups on another file system, which counts as off-site."""
    with tmpfs(directory / "offsite", "size=4g") as repository:
        cluster.run("backup", "setup", str(repository), f"--recovery-file={directory}/recovery")
        try:
            yield
        finally:
            cluster.run("backup", "off")

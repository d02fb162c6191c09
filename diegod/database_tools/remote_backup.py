"""Backs up to a database's own repository, also if an SFTP server closes idle sessions.

While a worker copies the files, pgBackRest 2.55's main process has one idle SFTP session for writes
and one for reads. It cannot reconnect, so the last steps of a long backup fail on such a server.
"""

import re
import shlex

from diegod.database_tools import pgbackrest, system, wal_queue
from diegod.database_tools.archive import DAY_S, segment_of
from diegod.database_tools.layout import RUNTIME
from diegod.database_tools.pgbackrest import RemoteReadError, call
from diegod.database_tools.replay import require_wal

#: `resume` saves the manifest after each percent, so the session for writes remains open. Without
#: the check of the WAL, the first read follows the final save of the manifest's copy.
_WITHOUT_READS = ("--resume", "--manifest-save-threshold=1MiB", "--no-archive-check")
_WAL_TIMEOUT_S = 600
_PGBACKREST = shlex.join(pgbackrest.COMMAND)
_COPY_MANIFEST = f"""
file={RUNTIME}/backup.manifest; trap 'rm -f $file' EXIT
{_PGBACKREST} repo-get --raw "$1.copy" >$file && {_PGBACKREST} repo-put --raw "$1" <$file
"""


def back_up_remotely(kind: str) -> None:
    backup = ("backup", f"--type={kind}")
    try:
        call(*backup, timeout_s=DAY_S)
    except RemoteReadError as error:
        if not pgbackrest.own_address().startswith("sftp:"):
            raise
        system.log(f"repeating the backup for a server that closes idle sessions: {error}")
        # A resumption would read more files than a server allows (see `replay.restore_backup`).
        for manifest in _unfinished_manifests():
            call("repo-rm", f"{manifest}.copy")
        try:
            call(*backup, *_WITHOUT_READS, "--no-expire-auto", timeout_s=DAY_S)
        except RemoteReadError:
            if not any(map(_finish, _unfinished_manifests())):
                raise
        call("expire", timeout_s=DAY_S)  # it also registers a backup that has a manifest


def _unfinished_manifests() -> list[str]:
    labels = call("repo-ls", "backup/db", "--filter=^[0-9]{8}-").split()
    registered = {each.label for each in pgbackrest.read_backups().backups}
    return [f"backup/db/{each}/backup.manifest" for each in labels if each not in registered]


def _finish(manifest: str) -> bool:
    """If the backup has all its files, check its WAL and store its manifest."""
    has_copy = call("repo-ls", f"{manifest}.copy")
    text = has_copy and call("repo-get", f"{manifest}.copy")
    ends = dict(re.findall(r'^backup-archive-(start|stop)="(\w+)"$', text, re.M))
    if "stop" not in ends:
        return False
    wal_queue.await_archived(last := segment_of(ends["stop"]), _WAL_TIMEOUT_S)
    contents = pgbackrest.read_backups()
    if contents.newest_segment < last:
        raise system.DatabaseToolError("the WAL of the backup has not been archived")
    require_wal(contents, segment_of(ends["start"]))
    system.run("sh", "-c", _COPY_MANIFEST, "sh", manifest, timeout_s=_WAL_TIMEOUT_S)
    return True

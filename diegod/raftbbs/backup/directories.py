"""Explains why a member cannot write to a backup directory, with the command that fixes it."""

import errno
import getpass
import os
import shlex
import tempfile
from pathlib import Path

from diegod.models.backups.destinations import CLUSTER_REPOSITORY

#: The package's unit hides these from the member, with ProtectHome= and PrivateTmp=.
_HIDDEN = ("/home", "/root", "/run/user", "/tmp", "/var/tmp")  # noqa: S108
_DROP_INS = "/etc/systemd/system/diegod-control.service.d"


def directory_problem(directory: Path, *, create: bool = False) -> str:
    """Return "" if this process can write to the directory. Blocks if an NFS server is down."""
    if _is_sandboxed() and any(map(directory.is_relative_to, _HIDDEN)):
        return f"systemd hides {directory} from diegod-control. Use a directory in /mnt"
    try:
        if create:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=directory):
            return ""
    except OSError as error:
        return f"cannot write to {directory} ({error.strerror}){_fix(directory, error)}"


def _fix(directory: Path, error: OSError) -> str:
    if error.errno not in (errno.ENOENT, errno.EACCES, errno.EROFS):
        return ""
    quoted, user = shlex.quote(str(directory)), _user()
    existing = next(each for each in (directory, *directory.parents) if os.path.exists(each))
    commands = [f"install -d -m 700 -o {user} {quoted}"]
    if existing != directory and not os.access(existing, os.X_OK):
        commands.append(f"chmod o+x {shlex.quote(str(existing))}")
    elif existing.name == CLUSTER_REPOSITORY:  # the user had another id on the lost machines
        commands = [f"chown -R {user} {quoted}"]
    if os.statvfs(existing).f_flag & os.ST_RDONLY:
        if not _is_sandboxed() or directory.is_relative_to("/mnt"):
            return ". Mount it read-write"
        commands += _allow_in_unit(directory)
    return f". Check that it is mounted, and run as root: {' && '.join(commands)}"


def _allow_in_unit(directory: Path) -> list[str]:
    escaped = str(directory).replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
    line = shlex.quote(f'ReadWritePaths="-{escaped}"')
    return [
        f"mkdir -p {_DROP_INS}",
        f"printf '%s\\n' '[Service]' {line} >> {_DROP_INS}/backups.conf",
        "systemctl daemon-reload",
        "systemctl restart diegod-control",
    ]


def _is_sandboxed() -> bool:
    return "INVOCATION_ID" in os.environ and bool(os.statvfs("/").f_flag & os.ST_RDONLY)


def _user() -> str:
    try:
        return shlex.quote(getpass.getuser())
    except (KeyError, OSError):
        return str(os.getuid())

"""Configures pgBackRest from the database's secret, and reads its repository.

As a program, it checks that the repository can be written and read.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Any, TypeVar, TypeVarTuple

from diegod.database_tools import layout, system
from diegod.database_tools.archive import (
    DIRECTORY_SEGMENTS,
    RETENTION_DAYS,
    ArchiveContents,
    BaseBackup,
    position_of,
    segment_of,
)
from diegod.database_tools.layout import RUNTIME, SECRETS, VOLUME
from diegod.database_tools.system import DatabaseToolError

#: The local repository's directory in the volume.
LOCAL_NAME = "repository"
_CONFIGURATION = f"{RUNTIME}/pgbackrest.conf"
COMMAND = ("pgbackrest", f"--config={_CONFIGURATION}", "--stanza=db")
LOCK_DIRECTORY = f"{RUNTIME}/pgbackrest"
_CHECKED = "diegod-databases"
_MARKS = "marks.json"
#: The status code of `info` for a repository that it cannot read.
_UNREADABLE = 99
#: The codes and names of pgBackRest's errors that show damage. Others can be due to the network.
_DAMAGE = {"026", "ChecksumError", "029", "FormatError"}
_DAMAGE |= {"055", "FileMissingError", "095", "CryptoError"}
#: pgBackRest 2.55 retries neither an SFTP request nor the HTTP status 429.
RETRY_DELAYS_S = (1, 2, 4, 8, 15)
_SETTINGS = f"""
lock-path={LOCK_DIRECTORY}
spool-path={RUNTIME}/pgbackrest
log-level-file=off
log-level-console=off
log-level-stderr=error
log-timestamp=n
neutral-umask=n
io-timeout=15
tcp-keep-alive-count=6
tcp-keep-alive-idle=30
tcp-keep-alive-interval=10
archive-timeout=600
buffer-size=256KiB
compress-type=zst
compress-level=1
start-fast=y
resume=n
repo1-bundle=y
repo1-retention-full-type=time
repo1-retention-full={RETENTION_DAYS}
repo1-retention-history=0
[db]
pg1-socket-path={RUNTIME}
pg1-user=postgres
"""
_repository_key = ContextVar("repository_key", default=layout.REPOSITORY_KEY)
_Result = TypeVar("_Result")
_Arguments = TypeVarTuple("_Arguments")


class RemoteReadError(DatabaseToolError):
    """A request to an S3 or SFTP repository has failed, and nothing shows that it is damaged."""


def _secret(key: str) -> str:
    file = Path(SECRETS, key)
    return file.read_text("utf-8") if file.exists() else ""


def is_replicated() -> bool:
    return bool(_secret(layout.MEMBER_KEY))


def _own_settings() -> Any:
    return json.loads(_secret(_repository_key.get()) or "{}")


def is_drill() -> bool:
    return bool(_secret(layout.DRILL_REPOSITORY_KEY)) and not own_address()


@contextmanager
def original_repository() -> Iterator[None]:
    """Use the repository of a drill's original database. The block must only read it."""
    token = _repository_key.set(layout.DRILL_REPOSITORY_KEY)
    try:
        configure(layout.PGDATA)
        yield
    finally:
        _repository_key.reset(token)
        configure(layout.PGDATA)


def own_address() -> str:
    """Return the address of the database's own repository, or "" for the local one."""
    own = _own_settings()
    return f"{own['address']}/{_secret(layout.REPOSITORY_DIRECTORY_KEY)}" if own else ""


def configure(directory: str, volume: str = VOLUME, *, local: bool = False) -> None:
    """Configure pgBackRest for the data files in `directory`.

    `local` forces the use of the volume's repository.
    """
    options = {"path": f"{volume}/{LOCAL_NAME}"}
    if not local and (own := _own_settings()):
        options = own["options"]
        options["path"] = str(Path(options["path"], _secret(layout.REPOSITORY_DIRECTORY_KEY)))
        options["cipher-type"] = "aes-256-cbc"
        options["cipher-pass"] = _secret(layout.REPOSITORY_CIPHER_KEY)
        for option, text in own["files"].items():
            options[option] = f"{RUNTIME}/{option}"
            system.write_file(options[option], f"{text.strip()}\n")
    # Each range of blocks would leave a file open on an SFTP server (see `replay.restore_backup`).
    options["block"] = "n" if options.get("type") == "sftp" else "y"
    lines = "\n".join(f"repo1-{name}={value}" for name, value in options.items())
    system.write_file(_CONFIGURATION, f"[global]\n{lines}{_SETTINGS}pg1-path={directory}\n")


def error_summary(output: str) -> str:
    """Omit the dump of an HTTP exchange, which can contain credentials, and the retries."""
    text = re.split(r"\*\*\* |HINT: |\[RETRY DETAIL|\[\w+\] on \d* ?retr", output)[0]
    text = re.sub(r"(P\d\d +)?ERROR: \[\d+\]: |\[\w+Error\] ", "", text)
    s3_code = re.findall(r"<Code>(\w+)</Code>", output)[:1]
    return " ".join([*text.split(), *s3_code])[:500].rstrip(":")


def failure_of(output: str) -> DatabaseToolError:
    """Return the error for the output of pgBackRest, or of a server that has run it."""
    codes = re.findall(r"ERROR: \[(\d+)\]", output) + re.findall(r"\[(\w+Error)\]", output)
    is_transfer = codes and _DAMAGE.isdisjoint(codes) and own_address()
    return (RemoteReadError if is_transfer else DatabaseToolError)(error_summary(output))


def retried(read: Callable[[*_Arguments], _Result], *arguments: *_Arguments) -> _Result:
    """Repeat a read of the repository after a RemoteReadError."""
    for delay_s in RETRY_DELAYS_S:
        try:
            return read(*arguments)
        except RemoteReadError as error:
            system.log(f"retrying in {delay_s} s: {error}")
            system.sleep(delay_s)
    return read(*arguments)


def call(*arguments: str, given: str = "", timeout_s: float = 120) -> str:
    try:
        return system.run(*COMMAND, *arguments, given=given, timeout_s=timeout_s)
    except DatabaseToolError as error:
        raise failure_of(str(error)) from None


def read_backups(timeout_s: float = 120) -> ArchiveContents:
    """Return the contents without their segments and marks."""
    (stanza,) = json.loads(call("info", "--output=json", timeout_s=timeout_s))
    if (status := stanza["repo"][0]["status"])["code"] == _UNREADABLE:
        raise failure_of(status["message"])
    contents = ArchiveContents()
    for each in stanza["backup"]:
        backup = BaseBackup(
            label=each["label"],
            is_full=each["type"] == "full",
            finished_at=each["timestamp"]["stop"] + 1,  # pgBackRest rounds it down
            first_segment=segment_of(each["archive"]["start"]),
            last_segment=segment_of(each["archive"]["stop"]),
            data_bytes=each["info"]["size"],
            end_position=position_of(each["lsn"]["stop"]),
        )
        contents.backups.append(backup)
    for each in stanza["archive"]:
        contents.wal_path = f"archive/db/{each['id']}"
        contents.newest_segment = segment_of(each["max"] or "")
    if contents.wal_path and is_replicated():
        names = call("repo-ls", contents.wal_path, "--filter=^[0-9A-F]{8}.history$").split()
        contents.histories = sorted(names)
        for name in contents.histories[-1:]:
            history = call("repo-get", f"{contents.wal_path}/{name}")
            contents.follow_history(int(name[:8], 16), history)
    return contents


def wal_directories(contents: ArchiveContents, first_segment: int = 0) -> list[int]:
    if not contents.wal_path:
        return []
    names = call("repo-ls", contents.wal_path, "--filter=^[0-9A-F]{16}$").split()
    numbers = (int(each, 16) for each in names)
    return [each for each in numbers if each >= first_segment // DIRECTORY_SEGMENTS]


def read_segments(contents: ArchiveContents, directories: Iterable[int]) -> None:
    """Add the segments of these directories. With SFTP, each file costs a round trip."""
    for each in directories:
        names = call("repo-ls", f"{contents.wal_path}/{each:016X}").split()
        contents.segments.update(filter(None, map(segment_of, names)))


def read_marks() -> dict[int, float]:
    """Read the segments' time marks. A missing file only shortens the restore windows."""
    if _MARKS not in call("repo-ls").split():
        return {}
    try:
        return dict(json.loads(call("repo-get", "--raw", _MARKS)))
    except ValueError:
        return {}


def write_marks(marks: dict[int, float]) -> None:
    call("repo-put", "--raw", _MARKS, given=json.dumps(list(marks.items())))


def is_checked_storage() -> bool:
    """Distinguish a repository that is new from one whose storage is missing or not mounted."""
    top = f"--repo1-path={Path(_own_settings()['options']['path'])}"
    return bool(call("repo-ls", top, f"--filter=^{_CHECKED}$").strip())


def main() -> None:
    """Write and read a probe file.

    The secret names no directory for the database, so the files are in the top directory.
    """
    configure(layout.PGDATA)
    probe = f"probe-{system.now():.6f}"
    for name in (probe, _CHECKED):
        call("repo-put", "--raw", name, given=name)
    is_stored = is_checked_storage() and call("repo-get", "--raw", probe) == probe
    call("repo-rm", probe)
    if not is_stored:
        raise DatabaseToolError("the repository does not return a file that was written to it")


if __name__ == "__main__":
    system.run_main(main)

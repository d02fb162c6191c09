"""The public names for the part of an engine plugin that runs in a database's container.

That part can import only this module, the standard library, and its own package.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Protocol

from diegod.database_tools.configuration import listed_settings, stored_passwords
from diegod.database_tools.layout import CONSOLE_ROLE, READER_PREFIX, RUNTIME, VOLUME
from diegod.database_tools.pipes import ChunkReader, ProcessFailedError, peek, pipe_through
from diegod.database_tools.system import (
    DatabaseToolError,
    memory_limit_mb,
    rename,
    run,
    sleep,
    start_piped,
    warn,
    write_file,
)

__all__ = [
    "CONSOLE_ROLE",
    "READER_PREFIX",
    "RUNTIME",
    "VOLUME",
    "ChunkReader",
    "DatabaseToolError",
    "EngineTools",
    "NotEmptyError",
    "PartialImportError",
    "ProcessFailedError",
    "listed_settings",
    "memory_limit_mb",
    "peek",
    "pipe_through",
    "rename",
    "run",
    "sleep",
    "start_piped",
    "stored_passwords",
    "warn",
    "write_file",
]


class NotEmptyError(DatabaseToolError):
    """The database has data, so the import has not started."""


class PartialImportError(DatabaseToolError):
    """An import has failed, and could not remove what it had loaded."""


class EngineTools(Protocol):
    """The functions of the module `DatabaseEngine.tools`. Each can raise DatabaseToolError.

    A role whose name starts with `READER_PREFIX` can only read, and no role is an administrator.
    `CONSOLE_ROLE` is that of `db shell` and `db import`.
    """

    def prepare(self) -> list[str]:
        """Create the missing files in `VOLUME`. Return the server's command, which SIGTERM stops.

        Before it admits clients, the server must have exactly the roles of `stored_passwords()`.
        Its files can come from an older backup, or from a crash at any moment.
        """

    def accepts_writes(self) -> bool:
        """Return whether the started server is ready. An error means that it is not."""

    def measure(self) -> dict[str, Any]:
        """Return fields of a `DatabaseReport`, such as data_bytes and activity, every 30 s.

        An error, or `is_read_only`, makes the cluster unhealthy. To report locks, set
        `lock_waiters` and `sessions` in `activity`. diegod derives `blocker` and `blocked_s`.
        """

    def set_roles(self, passwords: Mapping[str, str]) -> None:
        """Create these roles in the running server, or change their passwords."""

    def remove_role(self, role: str) -> None:
        """Reject a role's password, and close its connections. The role need not exist."""

    def check_settings(self, settings: Mapping[str, str], memory_mb: int) -> None:
        """Only with `setting_objection`: fail unless a server with this memory accepts these."""

    def import_dump(
        self, host: str, password: str, dump: Iterator[bytes], only: str
    ) -> tuple[int, Mapping[str, int]]:
        """Only with `can_import`: load a decompressed dump, in a container of its own.

        Return the number of tables, and of the skipped statements by topic. After any exception
        except NotEmptyError and PartialImportError, the database must be empty. The container is
        killed if its client exits, so the server must then remove the loaded part.
        """

    def import_databases(
        self, host: str, password: str, names: Sequence[str], dumps: Iterator[Iterator[bytes]]
    ) -> tuple[int, Mapping[str, int]]:
        """Only with `omitted_databases`: load all databases of an archive of `db export`, or none.

        `names` are distinct and untrusted. The first is "app", the database of `export_command`.
        `dumps` has a decompressed dump for each name, in that order. Read each to its end before
        you request the next one. A truncated archive raises DatabaseToolError while it is read.

        Create the missing databases. Raise NotEmptyError if one of `names` has data. The result,
        and the rules for failures, are those of `import_dump`, for all these databases together.
        Without this function, users can import only one database at a time, with `--only`.
        """

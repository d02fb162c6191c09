"""Lets a user's commands share one SSH connection to a machine, which closes when it is unused.

`ufw limit ssh` rejects the sixth connection in 30 s, and each one may prompt for a password.
"""

import asyncio
import hashlib
import os
import sys
import tempfile
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self, TypeVar

from diegod.world import SystemClock
from diegod.world.async_programs import run_program_async

Result = TypeVar("Result")

IDLE_S = 120
_TIMEOUTS = ("-o", "ConnectTimeout=15", "-o", "ServerAliveInterval=15")
#: A user's configuration can suit only interactive sessions. As scp does, commands override it.
_FOR_COMMANDS = {
    "remotecommand": "none",
    "requesttty": "false",
    "sessiontype": "default",
    "stdinnull": "no",
    "permitlocalcommand": "no",
}
_LOCAL_S = 30.0
#: macOS allows 103 bytes, and ssh appends 17 while it creates the socket.
_SOCKET_BYTES_MAX = 86
_LIMIT_PERIOD_S = 31.0
#: Fewer than ufw allows, because it also counts the user's own sessions.
_LIMIT_CONNECTIONS = 3


@dataclass(frozen=True)
class SshConnection:
    words: Sequence[str]  # the user's ssh command, and then the destination
    hostname: str  # after the user's SSH configuration; empty if ssh does not report it
    stem: Path  # its files have this name, with a suffix
    socket: Path | None  # None: ssh cannot share it, or the user has configured sharing
    overrides: Sequence[str] = ()  # only for the options that this version of ssh has reported

    @classmethod
    async def of(cls, words: Sequence[str]) -> Self:
        """Read the user's SSH configuration, without connecting. Raises OSError."""
        done = await run_program_async([*words[:-1], "-G", "--", words[-1]], _LOCAL_S)
        lines = [] if done.status else done.text.splitlines()
        options = dict(line.partition(" ")[::2] for line in lines)
        # Other options, or an alias that now names another host, must get another connection.
        digest = hashlib.sha256(repr((tuple(words), lines)).encode()).hexdigest()
        stem = _private_directory() / digest[:16]
        can_share = sys.platform != "win32" and len(os.fsencode(stem)) <= _SOCKET_BYTES_MAX
        is_shared = can_share and bool(options) and "controlpath" not in options
        overrides = [f"-o{k}={v}" for k, v in _FOR_COMMANDS.items() if options.get(k, v) != v]
        return cls(words, options.get("hostname", ""), stem, stem if is_shared else None, overrides)

    def command(self, *options: str) -> list[str]:
        """Return the command up to the destination. ssh uses the first value of each option."""
        if self.socket is not None:
            path = str(self.socket).replace("%", "%%")
            sharing = ("ControlMaster=auto", f"ControlPersist={IDLE_S}", f'ControlPath="{path}"')
            options = (*options, *(word for each in sharing for word in ("-o", each)))
        return [*self.words[:-1], *_TIMEOUTS, *self.overrides, *options, "--", self.words[-1]]

    async def retrying(
        self, attempt: Callable[[], Awaitable[Result]], has_connected: Callable[[Result], bool]
    ) -> Result:
        """Run `attempt`, which starts ssh. If a rate limit may have rejected it, wait and repeat.

        That can happen only if the connection is not shared, as on Windows.
        """
        record, now = self.stem.with_suffix(".times"), SystemClock().wall()
        is_new = self.socket is None or not self.socket.exists()
        recent = []
        with suppress(OSError, ValueError):
            times = map(float, record.read_text().split())
            recent = [each for each in times if 0 <= now - each < _LIMIT_PERIOD_S]
        result = await attempt()
        if not has_connected(result) and len(recent) >= _LIMIT_CONNECTIONS:
            record.unlink(missing_ok=True)
            await asyncio.sleep(_LIMIT_PERIOD_S)
            return await self.retrying(attempt, has_connected)
        if is_new and has_connected(result):
            record.write_text(" ".join(map(str, [*recent, now])))
        return result

    async def abandon(self) -> None:
        """Make later commands open a new connection. Those that use this one continue."""
        if self.socket is not None:
            await run_program_async(self.command("-O", "stop"), _LOCAL_S)


def _private_directory() -> Path:
    """The home directory may be read-only, or have too long a path for a socket."""
    if sys.platform == "win32":  # each user has a temporary directory
        (directory := Path(tempfile.gettempdir(), "diegod-ssh")).mkdir(exist_ok=True)
        return directory
    directory = Path(tempfile.gettempdir(), f"diegod-ssh-{os.geteuid()}")
    directory.mkdir(mode=0o700, exist_ok=True)
    found = directory.lstat()
    if found.st_uid != os.geteuid() or found.st_mode & 0o077:
        raise OSError(f"other users can access {directory}. Remove it, or set TMPDIR")
    return directory

"""Starts the archiver process, which streams a container's files as tar with its permissions."""

import asyncio
import errno
import json
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path

import diegod
from diegod.contracts.exec import FileAccess, StandardStreams
from diegod.v1.container_pb2 import FileTransfer

_ARCHIVER = "diegod.cellruntime.container_access.archiver"


class Archiver:
    """Implements `ExecProcess`."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process
        self.error_code = ""  # after `wait`, such as "ENOENT"

    async def wait(self) -> int:
        status = await self._process.wait()
        self.error_code = errno.errorcode.get(status, "") if status > 1 else ""
        return 128 - status if status < 0 else min(status, 1)

    async def signal(self, signal: str) -> None:
        """Whatever it is, it means that nobody wants it any more."""
        await self.kill()

    async def resized(self) -> None: ...

    async def kill(self) -> None:
        with suppress(ProcessLookupError):
            self._process.send_signal(signal.SIGKILL)
        await self._process.wait()


async def start_archiver(
    files: FileAccess, transfer: FileTransfer, streams: StandardStreams
) -> Archiver:
    """Starts the archiver, and closes the descriptors in `files`."""
    request = {
        "path": transfer.path,
        "write": transfer.write,
        "content": transfer.content,
        "root": files.root,
        "working_dir": files.working_dir,
        "uid": files.uid,
        "gid": files.gid,
        "groups": list(files.groups),
        "user_namespace": files.user_namespace,
        "capabilities": files.capabilities,
    }
    opened = [each for each in (files.root, files.user_namespace) if each is not None]
    try:
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-P", "-S", "-X", "utf8", "-m", _ARCHIVER, json.dumps(request)),
            stdin=streams.stdin,
            stdout=streams.stdout,
            stderr=streams.stderr,
            env={"PYTHONPATH": str(Path(diegod.__file__).parent.parent)},
            cwd="/",
            pass_fds=opened,
            start_new_session=True,
        )
    finally:
        for each in opened:
            os.close(each)
    return Archiver(process)

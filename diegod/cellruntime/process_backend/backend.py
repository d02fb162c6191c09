"""The `exec` backend, whose containers are plain processes on the host.

It reads a container's state from its records and the process table; the cell's supervisor makes all
changes. Processes run in the host's file system. A root file system is accepted, but only its bin
directories are used, at the end of PATH.
"""

import asyncio
import base64
import hashlib
import os
import re
import shutil
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.process_backend import files
from diegod.cellruntime.process_backend.attached import AttachedInput, WaitingInputs, recover_input
from diegod.cellruntime.process_backend.client import SupervisorClient, SupervisorGoneError
from diegod.cellruntime.process_backend.exec_process import PlainExecProcess
from diegod.cellruntime.process_backend.records import (
    CONTAINERS,
    WORK,
    ContainerFiles,
    Launch,
    UserIds,
    container_files,
    handles,
)
from diegod.cellruntime.process_backend.rendezvous import make_private, socket_path
from diegod.cellruntime.process_backend.signals import signal_number
from diegod.cellruntime.process_backend.stdin_fifo import InputState
from diegod.cellruntime.process_backend.usage import read_usage
from diegod.cellruntime.process_backend.users import resolve_user
from diegod.contracts.backend import (
    DEFAULT_PATH,
    BackendError,
    Capabilities,
    ContainerSpec,
    ContainerState,
    ContainerStatus,
    ExecResult,
    Exit,
    Owner,
    RootfsNotFound,
)
from diegod.contracts.exec import FileAccess, StandardStreams, Usage
from diegod.contracts.log_format import LOG_FILE

CAPABILITIES = Capabilities(
    isolation="none: plain processes",
    network_namespace=False,
    rootfs=False,
    limits=False,
    options=frozenset({"standard_input", "terminal", "discard_output"}),
    # no secret files: they would be in the host's file system
    secrets=frozenset({"secret_variables"}),
)

#: The default root file systems. "" means the host's own executables.
DEFAULT_PRELOADED: Mapping[str, str] = {"busybox": ""}

_HANDLE = re.compile(r"[A-Za-z0-9_-][A-Za-z0-9_.-]{0,127}")
_CHECK_EVERY_S = 0.2
_SUPERVISOR_EXIT_S = 5.0


class ExecBackend:
    """Implements `ContainerBackend`.

    The setting `preloaded` maps root file system names to directories, or to "" for the host's
    executables.
    """

    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        self._cell = state_dir.absolute() / f"exec-{_owner_hash(owner)}"
        self._preloaded = _parse_preloaded(settings.get("preloaded", DEFAULT_PRELOADED))
        self._supervisor = SupervisorClient(self._cell)
        self._waiting_inputs = WaitingInputs()

    @property
    def capabilities(self) -> Capabilities:
        return CAPABILITIES

    async def open(self) -> None:
        make_private(self._cell)
        await self._supervisor.connect()
        with suppress(BackendError):  # supervisors of earlier releases lack this request
            await self._supervisor.request("end strays")
        for handle in handles(self._cell):
            await recover_input(handle, self._files(handle), self._supervisor, self._waiting_inputs)

    async def close(self) -> None:
        self._waiting_inputs.close()
        await self._supervisor.close()

    async def rootfs_providers(self) -> Sequence[str]:
        return [*(f"preloaded:{name}" for name in sorted(self._preloaded)), "dir"]

    async def prepare(self, spec: ContainerSpec) -> None:
        link = self._link(_check_handle(spec.handle))
        launch = self._launch(spec)  # reject an invalid spec before the start is granted
        link.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not link.is_symlink():
            link.symlink_to(spec.directory.absolute())
        _create_work_directory(spec.directory / WORK, launch.user)

    async def create(self, spec: ContainerSpec) -> None:
        """Write the launch record."""
        if not self._link(_check_handle(spec.handle)).is_symlink():
            raise BackendError(f"container {spec.handle} does not exist: prepare it first")
        files = self._files(spec.handle)
        if files.process is None:
            files.write_launch(self._launch(spec))
            if spec.options.standard_input:
                files.stdin_fifo.create()

    async def start(self, handle: str) -> ContainerStatus:
        files = self._files(_check_handle(handle))

        def recorded() -> bool:
            """Return whether the process record exists. Without it, the command has never run."""
            return files.process is not None

        self._waiting_inputs.hold(handle, files)
        op = "start" if files.stdin_fifo.state is None else "start with input"
        try:
            await self._supervisor.request_with_retry(op, unless=recorded, handle=handle)
        except SupervisorGoneError:
            if not recorded():
                raise BackendError(
                    f"container {handle} was not started: the process supervisor keeps exiting"
                ) from None
        status = await self.inspect(handle)
        if status is None:
            raise BackendError(f"container {handle} was destroyed while it was starting")
        return status

    async def inspect(self, handle: str) -> ContainerStatus | None:
        if not _HANDLE.fullmatch(handle) or not self._link(handle).is_symlink():
            return None
        status = _status(handle, self._files(handle))
        if status.state is not ContainerState.LOST:
            return status
        # The process may have just exited. If so, its supervisor has the exit status.
        await self._supervisor.request_with_retry("wait", handle=handle)
        return _status(handle, self._files(handle)) if self._link(handle).is_symlink() else None

    async def wait(self, handle: str) -> ContainerStatus:
        """Wait until the container exits. Poll if the supervisor that started it was killed."""
        while True:
            status = await self.inspect(handle)
            if status is None:
                return ContainerStatus(handle, ContainerState.LOST)
            if status.state in (ContainerState.EXITED, ContainerState.LOST):
                return status
            answer = await self._supervisor.request_with_retry("wait", handle=handle)
            if not answer["known"]:
                await asyncio.sleep(_CHECK_EVERY_S)

    async def signal(self, handle: str, signal: str) -> None:
        number = signal_number(signal)
        await self._supervisor.request_with_retry(
            "signal", handle=_check_handle(handle), signal=number
        )

    async def reopen_log(self, handle: str) -> None:
        await self._supervisor.request_with_retry("reopen", handle=_check_handle(handle))

    async def destroy(self, handle: str) -> None:
        link = self._link(_check_handle(handle))
        if not link.is_symlink():
            return
        await self._supervisor.request_with_retry("destroy", handle=handle)
        self._waiting_inputs.release(handle)
        self._files(handle).remove()
        link.unlink(missing_ok=True)

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        answer = await self._supervisor.request(
            "exec",
            handle=_check_handle(handle),
            argv=list(argv),
            env=dict(env),
            timeout_s=timeout_s,
        )
        if answer["timed_out"]:
            raise TimeoutError(f"{argv[0]} timed out after {timeout_s:g} s and was killed")
        return ExecResult(answer["status"], base64.b64decode(answer["output"]))

    async def start_exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> PlainExecProcess:
        connection = await self._supervisor.open_connection()
        process = PlainExecProcess(connection)
        try:
            await process.start(_check_handle(handle), argv, env, streams)
        except BaseException:
            connection.close()  # this kills the process if it has started
            raise
        return process

    async def attach(self, handle: str, streams: StandardStreams) -> AttachedInput:
        files = self._files(_check_handle(handle))
        if files.stdin_fifo.state is not InputState.WAITING:
            raise BackendError(
                "the container does not accept input, or a client has already attached"
            )
        if files.process is None:
            raise BackendError(f"container {handle} is not running")
        attached = AttachedInput(handle, files, self._supervisor, self.wait)
        attached.start(streams)
        self._waiting_inputs.release(handle)
        return attached

    async def awaits_input(self, handle: str) -> bool:
        return self._files(_check_handle(handle)).stdin_fifo.state is InputState.WAITING

    async def open_files(self, handle: str) -> FileAccess:
        launch = self._files(_check_handle(handle)).launch
        if launch is None:
            raise BackendError(f"cannot access files: container {handle} does not exist")
        if launch.user is None:
            return FileAccess(None, launch.cwd, None)
        user = launch.user
        return FileAccess(None, launch.cwd, user.uid, user.gid, user.groups)

    async def usage(self, handles: Collection[str]) -> Mapping[str, Usage]:
        leaders = {}
        for handle in handles:
            process = self._files(_check_handle(handle)).process
            if process is not None and process.runs():
                leaders[handle] = process.pid
        return await asyncio.to_thread(read_usage, leaders)

    async def read_file(self, handle: str, path: str, bytes_max: int) -> bytes | None:
        launch = self._files(_check_handle(handle)).launch
        if launch is None:
            raise BackendError(f"cannot access files: container {handle} does not exist")
        try:
            return await asyncio.to_thread(
                files.read_beginning, Path(launch.cwd) / path, bytes_max, launch.user
            )
        except OSError as error:
            raise BackendError(f"cannot read {path}: {error.strerror}") from None

    async def handles(self) -> Sequence[str]:
        return handles(self._cell)

    async def sweep(self) -> None:
        """Destroy all containers, stop the supervisor and remove the cell's directory."""
        if not self._cell.exists():
            return
        await self._supervisor.request_with_retry("sweep")
        await self._supervisor.wait_closed(_SUPERVISOR_EXIT_S)
        for handle in handles(self._cell):
            self._files(handle).remove()
        shutil.rmtree(self._cell, ignore_errors=True)
        if socket_path(self._cell).parent != self._cell:
            shutil.rmtree(socket_path(self._cell).parent, ignore_errors=True)

    def _link(self, handle: str) -> Path:
        return self._cell / CONTAINERS / handle

    def _files(self, handle: str) -> ContainerFiles:
        return container_files(self._cell, handle)

    def _launch(self, spec: ContainerSpec) -> Launch:
        path = spec.env.get("PATH", DEFAULT_PATH)
        bin_dirs = _bin_directories(self._rootfs(spec.rootfs))
        log = os.devnull if spec.options.discard_output else spec.directory.absolute() / LOG_FILE
        return Launch(
            argv=list(spec.argv),
            env={**_without(spec.env, spec.secret_variables), "PATH": ":".join([path, *bin_dirs])},
            cwd=spec.working_dir or str(spec.directory.absolute() / WORK),
            log=str(log),
            user=resolve_user(spec.user),
            secrets={name: spec.env[name] for name in spec.secret_variables},
            standard_input=spec.options.standard_input,
            terminal=spec.options.standard_input and spec.options.terminal,
        )

    def _rootfs(self, rootfs: str) -> str:
        """Return the directory of a root file system, or "" for only the host's executables."""
        kind, _, name = rootfs.partition(":")
        if kind == "preloaded" and name in self._preloaded:
            directory = self._preloaded[name]
        elif kind == "dir" and name.startswith("/"):
            directory = name
        else:
            known = ", ".join(f"preloaded:{name}" for name in sorted(self._preloaded))
            raise RootfsNotFound(f"rootfs {rootfs}: this cell provides only {known} and dir:/PATH")
        if directory and not Path(directory).is_dir():
            raise RootfsNotFound(f"rootfs {rootfs}: directory {directory} does not exist")
        return directory


def _without(env: Mapping[str, str], names: Collection[str]) -> dict[str, str]:
    return {name: value for name, value in env.items() if name not in names}


def _owner_hash(owner: Owner) -> str:
    """Return a hash of the cluster id and the cell id, for use in a file name."""
    ids = f"{owner.cluster_id}\0{owner.cell_id}".encode()
    return hashlib.sha256(ids).hexdigest()[:12]


def _parse_preloaded(setting: object) -> dict[str, str]:
    if not isinstance(setting, Mapping):
        raise BackendError("setting `preloaded` must map names to directories")
    return {str(name): str(directory) for name, directory in setting.items()}


def _bin_directories(rootfs: str) -> list[str]:
    """Return the bin directories that exist in a root file system."""
    if not rootfs:
        return []
    directories = (os.path.join(rootfs, name) for name in ("usr/sbin", "usr/bin", "sbin", "bin"))
    return [directory for directory in directories if os.path.isdir(directory)]


def _create_work_directory(work: Path, user: UserIds | None) -> None:
    work.mkdir(exist_ok=True)
    if user is not None:
        os.chown(work, user.uid, user.gid)


def _check_handle(handle: str) -> str:
    """Validate a handle. It becomes a file name, so it must not escape its directory."""
    if not _HANDLE.fullmatch(handle):
        raise BackendError(f"{handle!r} is not a valid handle: use at most 128 of [A-Za-z0-9_.-]")
    return handle


def _status(handle: str, files: ContainerFiles) -> ContainerStatus:
    """Return the container's status. It always has the host's address, even after exit."""
    process = files.process
    runs = process is not None and process.runs()
    known = ContainerStatus(handle, ContainerState.PREPARED, address="127.0.0.1")
    exit_status = files.exit_status  # read last: it may have been written since
    if exit_status is not None and files.stdin_fifo.state is InputState.TRUNCATED:
        # its input was truncated, so the exit status is meaningless
        return replace(known, state=ContainerState.LOST)
    if exit_status is not None:
        return replace(known, state=ContainerState.EXITED, exit=Exit(exit_status))
    if process is None:
        return known
    if not runs:
        return replace(known, state=ContainerState.LOST)
    return replace(known, state=ContainerState.RUNNING, pid=process.pid)

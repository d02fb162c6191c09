"""A base class for backends that isolate containers with a host command such as bubblewrap.

    class BubblewrapBackend(SandboxBackend):
        isolation = "bubblewrap: own files and processes, the host's network"

        def sandbox(self, spec, root):
            return ["bwrap", "--bind", root, "/", "--proc", "/proc", "--unshare-pid", "--as-pid-1"]

Each container gets its own copy of the root file system. The cell's supervisor process, which
outlives the agent, starts the container at most once and records its output and exit status. Each
exec runs in a separate sandbox over the same files.
"""

import asyncio
import json
import os
import shutil
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from diegod.cellruntime.process_backend.backend import ExecBackend
from diegod.cellruntime.process_backend.exec_process import PlainExecProcess
from diegod.cellruntime.process_backend.records import Launch
from diegod.contracts.backend import (
    DEFAULT_PATH,
    BackendError,
    Capabilities,
    ContainerSpec,
    ExecResult,
    Owner,
    RootfsNotFound,
)
from diegod.contracts.exec import FileAccess, StandardStreams
from diegod.rootfs import within
from diegod.rootfs.busybox import build_busybox
from diegod.rootfs.program import check_program
from diegod.world.coreutils import copy_command
from diegod.world.programs import Silence, run_program

_ROOT = "root"
_COMMAND = "sandbox.json"
_BUSYBOX = "busybox"


class SandboxBackend(ExecBackend):
    """Implements `ContainerBackend`. A subclass overrides `sandbox` and sets `isolation`.

    The setting `preloaded` maps root file system names to directories. Without it, the backend
    offers `busybox`, which it builds from the host's busybox.
    """

    #: A description of the isolation, which is shown to users.
    isolation = "a sandbox"

    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        """Create the backend. The signature matches the factory of a `BackendPlugin`."""
        self._default_busybox = state_dir.absolute() / "preloaded" / _BUSYBOX
        given = settings.get("preloaded", {_BUSYBOX: str(self._default_busybox)})
        super().__init__(owner, state_dir, {**settings, "preloaded": given})
        self.settings = settings  # the table [backends.NAME] of the cell's configuration

    def sandbox(self, spec: ContainerSpec, root: str) -> Sequence[str]:
        """Return the command prefix that runs a process in the container's root directory `root`.

        It is called when the container is created. The container's command is appended to it, and
        so is each later exec. The sandbox command must:

        - pass its environment on. If it clears it, override `pass_variables`;
        - run the command as its first child process, which receives the container's signals;
        - exit with that command's exit status, or with 128+n if signal n ended it;
        - leave all of `root` visible, including /tmp, because files are read and written there;
        - allow several instances over the same `root` at a time.
        """
        raise NotImplementedError(f"{type(self).__name__} has no method `sandbox`")

    def pass_variables(self, names: Sequence[str]) -> Sequence[str]:
        """Return options that make the sandbox command pass the variables `names` to the process.

        The options are inserted after the first word of the sandbox command. This method is called
        for the container and for each exec. The variables' values are in the sandbox command's
        environment, because other users can read its arguments.
        """
        return ()

    @property
    def capabilities(self) -> Capabilities:
        """Return the process backend's capabilities, with `rootfs` on and `users` off."""
        return replace(super().capabilities, isolation=self.isolation, rootfs=True, users=False)

    async def open(self) -> None:
        """Build the default busybox root file system if needed, and open the process backend."""
        if (
            self._preloaded.get(_BUSYBOX) == str(self._default_busybox)
            and not self._default_busybox.exists()
        ):
            self._default_busybox.parent.mkdir(parents=True, exist_ok=True)
            await asyncio.to_thread(
                build_busybox, self._default_busybox, Path(_find_program(_BUSYBOX))
            )
        await super().open()

    async def prepare(self, spec: ContainerSpec) -> None:
        """Copy the root file system. Raise BackendError if the spec sets a user other than root."""
        if spec.user not in ("", "root", "0", "0:0"):
            raise BackendError(
                f"cannot run as user {spec.user}: this cell's backend supports only the"
                " container's root user"
            )
        source = self._rootfs(spec.rootfs)
        if not source:
            raise RootfsNotFound(f"rootfs {spec.rootfs} has no directory on this cell")
        await asyncio.to_thread(_copy, source, spec.directory / _ROOT)
        await super().prepare(spec)

    async def create(self, spec: ContainerSpec) -> None:
        """Check that the command can be run, and record the sandbox command for later execs."""
        check_program(spec.directory / _ROOT, spec.argv, spec.env, spec.working_dir)
        (spec.directory / _COMMAND).write_text(json.dumps(self._command(spec)))
        await super().create(spec)

    async def destroy(self, handle: str) -> None:
        """Stop the container and delete its copy of the root file system."""
        directory_link = self._link(handle)
        await super().destroy(handle)
        await asyncio.to_thread(shutil.rmtree, directory_link, ignore_errors=True)

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        """Run a command in a new sandbox over the container's files, and return its result."""
        return await super().exec(handle, self._exec_command(handle, argv, env), env, timeout_s)

    async def start_exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> PlainExecProcess:
        """Start an interactive command in a new sandbox over the container's files."""
        return await super().start_exec(handle, self._exec_command(handle, argv, env), env, streams)

    async def read_file(self, handle: str, path: str, bytes_max: int) -> bytes | None:
        """Return the start of a file, resolving links inside the container's root directory."""
        try:
            return await asyncio.to_thread(
                within.read_beginning, self._root(handle), path, bytes_max
            )
        except OSError as error:
            raise BackendError(f"cannot read {path}: {error.strerror}") from None

    async def open_files(self, handle: str) -> FileAccess:
        """Return access to the container's root directory, as its root user."""
        root = os.open(self._root(handle), os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        return FileAccess(root, "/", 0)

    def _launch(self, spec: ContainerSpec) -> Launch:
        command = self._with_variables(self._command(spec), {*_environment(spec), *spec.env})
        wrapped = replace(spec, argv=[*command, *spec.argv], working_dir="/", user="")
        return replace(super()._launch(wrapped), env=_environment(spec), sandboxed=True)

    def _command(self, spec: ContainerSpec) -> list[str]:
        program, *rest = self.sandbox(spec, str(spec.directory.absolute() / _ROOT))
        return [_find_program(program), *map(str, rest)]

    def _exec_command(self, handle: str, argv: Sequence[str], env: Mapping[str, str]) -> list[str]:
        launch = self._files(handle).launch
        if launch is None:
            raise BackendError(f"cannot run a command in container {handle}: it does not exist")
        check_program(self._root(handle), argv, {**launch.env, **env}, "/")
        command: list[str] = json.loads((self._link(handle) / _COMMAND).read_text())
        return [*self._with_variables(command, {*launch.env, *launch.secrets, *env}), *argv]

    def _with_variables(self, command: Sequence[str], names: Iterable[str]) -> list[str]:
        return [command[0], *self.pass_variables(sorted(names)), *command[1:]]

    def _root(self, handle: str) -> Path:
        root = (self._link(handle) / _ROOT).resolve()
        if not root.is_dir():
            raise BackendError(f"cannot access the files of container {handle}: it does not exist")
        return root


def _find_program(program: str) -> str:
    path = shutil.which(program) or shutil.which(program, path="/usr/sbin:/usr/bin:/sbin:/bin")
    if path is None:
        raise BackendError(f"{program} is not in PATH: install it")
    return path


def _environment(spec: ContainerSpec) -> dict[str, str]:
    own = {name: value for name, value in spec.env.items() if name not in spec.secret_variables}
    return {"PATH": DEFAULT_PATH, "HOME": "/root", **own}


def _copy(source: str, root: Path) -> None:
    """Copy the root file system atomically, even if another agent is copying it too."""
    if root.exists():
        return
    staging = Path(tempfile.mkdtemp(prefix=f"{root.name}.", dir=root.parent))
    try:
        result = run_program(copy_command(source, staging, "--reflink=auto"), Silence())
        if result.status:
            raise BackendError(f"cannot copy the root file system: {result.why}")
        with suppress(OSError):  # another agent was faster
            staging.rename(root)
    finally:
        shutil.rmtree(staging, ignore_errors=True)

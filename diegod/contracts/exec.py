"""Optional backend protocols for running containers: exec, attach, metrics and file access.

The cell detects each protocol by its methods. If a request needs one that the backend lacks, the
cell rejects it with an error that names the backend. None of these operations may disturb the
container's main process.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from socket import socket
from typing import Protocol, runtime_checkable


@dataclass(frozen=True)
class StandardStreams:
    """Open file descriptors for a process's standard streams. The caller owns and closes them."""

    stdin: int
    stdout: int
    stderr: int
    #: All three are the same terminal, which must become the process's controlling terminal.
    is_terminal: bool = False


class ExecProcess(Protocol):
    """A process in a container, as returned by `start_exec` or `attach`.

    After `wait`, the optional attribute `oom_killed` reports that the kernel killed a process at
    the container's memory limit while this one ran.
    """

    async def wait(self) -> int:
        """Wait for the process to exit. Return its exit status: 0–255, or 128+n for signal n.

        Its background processes are stopped when it exits. Several callers may wait at once.
        """

    async def signal(self, signal: str) -> None:
        """Send a signal (TERM, INT, …) to the process and its process group, as a terminal does.

        Do nothing if the process has exited.
        """

    async def resized(self) -> None:
        """Notify the process that the size of its terminal has changed."""

    async def kill(self) -> None:
        """Kill the process and its descendants, and return when they are gone. Safe at any time."""


@runtime_checkable
class SupportsInteractiveExec(Protocol):
    """Optional: `diegod exec`, which runs a command with live input and output."""

    async def start_exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> ExecProcess:
        """Start an additional process in a running container, and return once it is running.

        The process has the same user, capabilities, limits, working directory and environment as
        the main process, plus the variables in `env`. It stops when the container stops. If the
        agent dies, the process must be killed too: immediately if possible, and at the latest when
        the next agent opens the backend.

        Raise ProgramNotFound, ProgramNotExecutable or BackendError if no process was started.
        """


@dataclass(frozen=True)
class ExecOverrides:
    """How an additional process differs from the main process. An empty field is no difference."""

    user: str = ""  # same format as `ContainerSpec.user`
    working_dir: str = ""  # an absolute path in the container
    #: Its background processes continue if it exits before `kill`, and its output ends without
    #: waiting for them. Only a backend whose attribute `keeps_background` is true receives this.
    keep_background: bool = False


@runtime_checkable
class SupportsExecOverrides(Protocol):
    """Optional: `diegod exec --user` and `--workdir`."""

    async def start_exec_as(
        self,
        handle: str,
        argv: Sequence[str],
        env: Mapping[str, str],
        streams: StandardStreams,
        overrides: ExecOverrides,
    ) -> ExecProcess:
        """Do what `start_exec` does, as another user or in another directory.

        The process has no capability that the container lacks. Raise BackendError if the user or
        the directory does not exist in the container.
        """


@runtime_checkable
class SupportsAttach(Protocol):
    """Optional: send a client's input to the stdin of a container's main process."""

    async def attach(self, handle: str, streams: StandardStreams) -> ExecProcess:
        """Copy `streams.stdin` to the main process until end of file. Allowed once per container.

        The process's output still goes to the log. On the returned object, `wait` returns when the
        main process exits, and `kill` kills it if it has not received all of its input. If the
        agent dies, the next agent must do the same, so that the process never mistakes truncated
        input for complete input. The result of `wait` is unspecified: the backend's own `wait`
        reports the exit status.

        If the container has a terminal, `streams.stdin` is a terminal too. Forward its size and
        keystrokes.
        """

    async def awaits_input(self, handle: str) -> bool:
        """Return whether the container expects input and no client has attached yet."""


@dataclass(frozen=True)
class Usage:
    """The resource usage of a container."""

    memory_bytes: int  # current usage, excluding page cache that the kernel can reclaim
    cpu_ns: int  # total CPU time since the container started
    processes: int  # the current number of processes
    #: Total disk reads and writes since the container started; None if the kernel has no count.
    read_bytes: int | None = None
    written_bytes: int | None = None


@runtime_checkable
class MeasuresUsage(Protocol):
    """Optional: resource metrics for `diegod stats`."""

    async def usage(self, handles: Collection[str]) -> Mapping[str, Usage]:
        """Return the usage of each listed container that is running, keyed by handle.

        The cell calls this frequently, so it must be cheap.
        """


@runtime_checkable
class MeasuresDisk(Protocol):
    """Optional: disk usage, which the cell compares with a container's disk limit."""

    async def written_mb(self, handle: str) -> int:
        """Return the size of the data that the container currently stores outside its mounts.

        Count only data that the container wrote. Return 0 if the container does not exist. This
        call may be slow.
        """


@dataclass(frozen=True)
class FileAccess:
    """The container's view of its file system, and the identity that its process runs as."""

    root: int | None  # an open directory, which the caller closes; None means the host's root
    working_dir: str  # a path inside `root`
    uid: int | None  # None means the agent's user
    gid: int = 0
    groups: Sequence[int] = ()  # supplementary groups
    #: The open user namespace that these IDs belong to. The caller closes it. None means the
    #: host's.
    user_namespace: int | None = None
    #: The capabilities of the container's root user, as a bit mask (see linux/capability.h). None
    #: means the agent's capabilities.
    capabilities: int | None = None


@runtime_checkable
class SupportsFileAccess(Protocol):
    """Optional: copy files into and out of a container, as `diegod cp` does."""

    async def open_files(self, handle: str) -> FileAccess:
        """Return access to the file system of a running container, including its mounts.

        Raise BackendError if the container is not running.
        """


@runtime_checkable
class CopiesDirectories(Protocol):
    """Optional: retain an app's files when their path gets a volume."""

    async def copy_directory(self, handle: str, path: str, to: Path) -> None:
        """Copy a directory of a container that has exited to `to`, which does not exist yet.

        Retain modes, links, and the owners that the container sees. Create nothing if the container
        or the directory does not exist. Raise BackendError or OSError if the copy is incomplete.
        """


@runtime_checkable
class HasOwnSockets(Protocol):
    """Optional: for containers whose sockets are not the host kernel's, as under another kernel.

    Without it, the cell finds a container's sockets through `ContainerStatus.pid`.
    """

    async def listeners(self, handle: str) -> Sequence[tuple[str, int]]:
        """Return the address and the port of each TCP socket that listens in the container."""

    async def connect(self, handle: str, port: int) -> socket:
        """Connect to a TCP port of the container, even on loopback. Return a non-blocking socket.

        Raise ConnectionRefusedError if nothing listens there.
        """

"""The cell's ContainerService: starts exec sessions and port forwards, and reconnects clients.

For a task it uses the latest attempt on this cell. The method table decides who may call it; only
the user who started a session can reconnect to it.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import structlog

from diegod.cellruntime.container_access.detached import DetachedCommands, DetachedSession
from diegod.cellruntime.container_access.files import start_archiver
from diegod.cellruntime.container_access.flow import RateLimiter
from diegod.cellruntime.container_access.port_session import PortSession
from diegod.cellruntime.container_access.program import ExecSession, Start
from diegod.cellruntime.container_access.running import (
    ReachableContainer,
    ReachableContainers,
    of_instance,
    of_task,
)
from diegod.cellruntime.container_access.session import ResumableSession
from diegod.contracts.backend import BackendError, ContainerState
from diegod.contracts.exec import (
    ExecOverrides,
    ExecProcess,
    StandardStreams,
    SupportsAttach,
    SupportsExecOverrides,
    SupportsFileAccess,
    SupportsInteractiveExec,
)
from diegod.models.errors import DomainError, Reason
from diegod.security.identity import Principal, Role
from diegod.v1.container_pb2 import ExecBeginning, ExecReply, ExecRequest

#: How long a `diegod exec` command keeps running after its client disconnects. This allows for a
#: leader election.
RECONNECT_TIMEOUT_S = 15.0
#: Concurrent `diegod exec` sessions on one cell.
PROGRAMS_MAX = 400
#: Concurrent `diegod port-forward` connections on one cell.
FORWARDS_MAX = 400
_PORT_MAX = 65535
#: An attach request polls for up to a minute until the task's process is running.
_POLLS_MAX, _PAUSE_S = 3000, 0.02
_CONVERSATION_ID = re.compile(r"[A-Za-z0-9_-]{16,128}")

_log = structlog.get_logger("cell")


@dataclass(frozen=True)
class _OwnedSession:
    caller: Principal
    program: ResumableSession


class ContainerService:
    def __init__(
        self,
        cell_id: str,
        containers: ReachableContainers,
        reconnect_timeout_s: float = RECONNECT_TIMEOUT_S,
        until_started: Callable[[str], Awaitable[None]] | None = None,
    ) -> None:
        """`until_started` waits until the agent and a task's container have started."""
        self._until_started = until_started
        self._cell_id = cell_id
        self._containers = containers
        self._reconnect_timeout_s = reconnect_timeout_s
        self._pace = RateLimiter()
        self._detached = DetachedCommands(cell_id, self._pace)
        self._conversations: dict[str, _OwnedSession] = {}

    def handlers(self) -> dict[str, Callable[..., Any]]:
        return {"diegod.v1.ContainerService/Exec": self.exec}

    async def close(self) -> None:
        """Terminate all sessions."""
        for each in list(self._conversations.values()):
            each.program.end()
        for each in list(self._conversations.values()):
            await each.program.over
        await self._detached.close()

    async def exec(
        self, requests: AsyncIterator[ExecRequest], caller: Principal
    ) -> AsyncIterator[ExecReply]:
        first = await anext(requests, ExecRequest())
        begin = first.begin
        if self._until_started and not (begin.goes_on or begin.attach):
            # A task is RUNNING as soon as its start is granted.
            await self._until_started(begin.task_guid)
        program = self._program(begin, caller)

        async def all_requests() -> AsyncIterator[ExecRequest]:
            yield first
            async for request in requests:
                yield request

        async for reply in program.talk(all_requests()):
            yield reply

    def _program(self, begin: ExecBeginning, caller: Principal) -> ResumableSession:
        if not _CONVERSATION_ID.fullmatch(begin.conversation_id):
            raise _invalid(
                "begin.conversation_id: must be 16 to 128 random letters, digits, - or _"
            )
        known = self._conversations.get(begin.conversation_id)
        if known is not None and known.caller == caller:
            return known.program
        if known is not None or begin.goes_on:
            raise DomainError(
                Reason.RESOURCE_NOT_FOUND,
                f"the exec session no longer exists on cell {self._cell_id}: the cell restarted, "
                "or the client was disconnected for too long",
            )
        start = self._start_forward if begin.HasField("forward") else self._start_session
        session = start(begin, caller)
        self._conversations[begin.conversation_id] = _OwnedSession(caller, session)
        session.over.add_done_callback(
            lambda _: self._conversations.pop(begin.conversation_id, None)
        )
        return session

    def _count(self, kind: type[ResumableSession]) -> int:
        return sum(isinstance(each.program, kind) for each in self._conversations.values())

    def _start_forward(self, begin: ExecBeginning, caller: Principal) -> PortSession:
        forward = begin.forward
        if not 0 < forward.port <= _PORT_MAX:
            raise _invalid(f"begin.forward.port: {forward.port} is not a port (1–65535)")
        if self._count(PortSession) >= FORWARDS_MAX:
            raise DomainError(
                Reason.RESOURCE_EXHAUSTED,
                f"cell {self._cell_id} has reached its limit of {FORWARDS_MAX} forwarded "
                "connections: close some, or try again later",
            )
        container = self._container(begin)
        if not forward.check_only:
            _log.info("port.forwarded", handle=container.handle, port=forward.port, by=str(caller))
        return PortSession(container, forward, self._pace, self._reconnect_timeout_s)

    def _start_session(self, begin: ExecBeginning, caller: Principal) -> ResumableSession:
        if "\0" in "".join([*begin.command, begin.files.path, begin.user, begin.working_dir]):
            raise _invalid("begin: a path or an argument contains a NUL character")
        if self._count(ExecSession) + self._count(DetachedSession) >= PROGRAMS_MAX:
            raise DomainError(
                Reason.RESOURCE_EXHAUSTED,
                f"cell {self._cell_id} has reached its limit of {PROGRAMS_MAX} exec sessions: "
                "try again later",
            )
        if begin.detach or begin.follow:
            return self._detached_session(begin, caller)
        if begin.attach:
            start, handle = self._attachment(begin), begin.task_guid
        else:
            container = self._container(begin)
            start = self._transfer(container, begin) or self._command(container, begin)
            start, handle = _after_pause(container, start), container.handle
        program = ExecSession(begin, start, self._pace, self._reconnect_timeout_s)
        if caller.role is not Role.BBS:  # the leader polls Git repositories each minute
            _log.info("exec.started", handle=handle, what=_describe(begin), by=str(caller))
        return program

    def _detached_session(self, begin: ExecBeginning, caller: Principal) -> DetachedSession:
        if begin.attach or begin.HasField("files") or begin.HasField("terminal"):
            raise _invalid("begin: a detached command has no terminal, input or files")
        container = self._container(begin)
        handle = container.handle
        if begin.follow:
            command = self._detached.find(begin.follow, handle)
        else:
            start = _after_pause(container, self._command(container, begin))
            command = self._detached.start(
                begin.conversation_id, handle, start, self._containers.running()
            )
            _log.info("exec.detached", handle=handle, what=_describe(begin), by=str(caller))
        return DetachedSession(
            command, self._pace, self._reconnect_timeout_s, follows=bool(begin.follow)
        )

    def _command(self, container: ReachableContainer, begin: ExecBeginning) -> Start:
        backend, argv, env = container.backend, list(begin.command), dict(begin.environment)
        if not argv:
            raise _invalid("begin.command: a command is required")
        if begin.user or begin.working_dir or begin.keep_background:
            return self._overridden_command(container, begin)
        if not isinstance(backend, SupportsInteractiveExec):
            raise self._unsupported_error(container, "run commands in a running container")
        return lambda streams: backend.start_exec(container.handle, argv, env, streams)

    def _overridden_command(self, container: ReachableContainer, begin: ExecBeginning) -> Start:
        backend, argv, env = container.backend, list(begin.command), dict(begin.environment)
        if begin.working_dir and not begin.working_dir.startswith("/"):
            raise _invalid("the working directory must be an absolute path")
        if begin.keep_background and begin.HasField("terminal"):
            raise _invalid("begin.keep_background: cannot be combined with a terminal")
        if begin.keep_background and not getattr(backend, "keeps_background", False):
            raise self._unsupported_error(container, "keep the background processes of a command")
        if not isinstance(backend, SupportsExecOverrides):
            raise self._unsupported_error(container, "change the user or directory of a command")
        able, overrides = (
            backend,
            ExecOverrides(begin.user, begin.working_dir, begin.keep_background),
        )
        return lambda streams: able.start_exec_as(container.handle, argv, env, streams, overrides)

    def _attachment(self, begin: ExecBeginning) -> Start:
        """Attaches to a task, waiting for its process if the start was only just granted."""

        async def start(streams: StandardStreams) -> ExecProcess:
            for _ in range(_POLLS_MAX):
                container = of_task(self._containers, begin.task_guid)
                if container is not None and await _has_started(container):
                    break
                await asyncio.sleep(_PAUSE_S)
            else:
                raise BackendError("timed out waiting for the task's process to start")
            if not isinstance(container.backend, SupportsAttach):
                raise BackendError("this cell's backend does not support standard input")
            return await container.backend.attach(container.handle, streams)

        return start

    def _transfer(self, container: ReachableContainer, begin: ExecBeginning) -> Start | None:
        if not begin.HasField("files"):
            return None
        backend = container.backend
        if not begin.files.path:
            raise _invalid("begin.files.path: a file or directory is required")
        if not isinstance(backend, SupportsFileAccess):
            raise self._unsupported_error(container, "access files in containers")
        able = backend

        async def start(streams: StandardStreams) -> ExecProcess:
            files = await able.open_files(container.handle)
            return await start_archiver(files, begin.files, streams, begin.user)

        return start

    def _container(self, begin: ExecBeginning) -> ReachableContainer:
        found = (
            of_task(self._containers, begin.task_guid)
            if begin.task_guid
            else of_instance(self._containers, begin.instance_guid)
        )
        if found is None:
            raise DomainError(
                Reason.RESOURCE_NOT_FOUND,
                f"the task or instance is not running on cell {self._cell_id}",
            )
        return found

    def _unsupported_error(self, container: ReachableContainer, what: str) -> DomainError:
        name = container.backend_name or type(container.backend).__name__
        return DomainError(
            Reason.UNIMPLEMENTED, f"backend {name} on cell {self._cell_id} cannot {what}"
        )


def _after_pause(container: ReachableContainer, start: Start) -> Start:
    async def start_resumed(streams: StandardStreams) -> ExecProcess:
        await container.wait_until_resumed()
        return await start(streams)

    return start_resumed


async def _has_started(container: ReachableContainer) -> bool:
    """Queries the backend, because the agent lists a container once its start is requested."""
    status = await container.backend.inspect(container.handle)
    return status is not None and status.state is not ContainerState.PREPARED


def _describe(begin: ExecBeginning) -> str:
    """Describes a session for the log, without arguments, which may be secrets."""
    if begin.attach:
        return "attach"
    if begin.HasField("files"):
        return f"{'write' if begin.files.write else 'read'} {begin.files.path}"
    return begin.command[0]


def _invalid(message: str) -> DomainError:
    return DomainError(Reason.INVALID_REQUEST, message)

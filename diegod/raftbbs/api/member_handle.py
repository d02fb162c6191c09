"""The handle through which API handlers submit commands to their member and read its state."""

import asyncio
import hashlib
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Sequence
from contextlib import aclosing, asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

from google.protobuf.message import Message

from diegod.internal.v1.command_pb2 import Command, DatabaseStep, Outcome
from diegod.models.definitions.field_formats import newer_fields
from diegod.models.definitions.file_layers import layer_references
from diegod.models.errors import DomainError, Problem, Reason
from diegod.models.validation import admission
from diegod.models.validation.defaults import DEFAULT_DOMAIN
from diegod.models.validation.volume_combinations import combination_problems, combines_volumes
from diegod.raftbbs.api.resources.built_image_admission import (
    built_image_problems,
    involves_built_images,
)
from diegod.raftbbs.api.resources.secret_references import (
    has_secrets,
    unresolved,
    unusable_auth_secrets,
)
from diegod.raftbbs.api.workloads.lock_admission import LockAdmission
from diegod.raftbbs.api.workloads.quota_admission import QuotaAdmission
from diegod.raftbbs.core import FROM_FORMAT, RULES
from diegod.raftbbs.core.cluster.load_limits import NEW_WORK, QUEUE_DELAY_S_MAX, RETRY_AFTER_S
from diegod.raftbbs.core.formats import FORMAT_8
from diegod.raftbbs.core.record_kind import KEY_BYTES_MAX, USER
from diegod.raftbbs.member import Member
from diegod.raftbbs.store.counters import CLUSTER_FORMAT
from diegod.raftbbs.store.envelope import EnvelopeError
from diegod.raftbbs.store.state import StateView
from diegod.security.identity import Principal

M = TypeVar("M", bound=Message)
R = TypeVar("R")
T = TypeVar("T")

PAGE_ROWS = 500  # default number of rows in one page of a list
PAGE_ROWS_MAX = 5_000  # maximum page size that a caller may request, in rows
PAGE_BYTES_MAX = 2 << 20  # maximum size of a page: most gRPC clients accept 4 MiB
#: Concurrent list requests per member. Each uses its own read transaction. LMDB allows 126 readers,
#: and the thread that applies the log is one of them.
OPEN_SNAPSHOTS_MAX = 64
#: The maximum size of the replies that are buffered for one caller.
AHEAD_BYTES_MAX = 2 << 20
#: How long a caller may take to read one reply while a snapshot is held for the rest. The store
#: grows by every page that is written meanwhile.
SLOW_READER_TIMEOUT_S = 10.0
#: In place of a request's digest: the command is never treated as a retry.
ADDITIONAL_WRITE = b""
_ROWS_A_TURN = 500
_ROW_FRAME_BYTES = 8  # tag and length of a row in its page
_CAUSE_BYTES_MAX = 1024
_REQUEST_ID_BYTES_MAX = 128


@dataclass(frozen=True)
class StepCaller(Principal):
    """The user for whom the leader writes, in one step of a database's operation."""

    step: DatabaseStep = field(default_factory=DatabaseStep, compare=False)
    is_preview: bool = False


@dataclass
class _Held:
    """An open snapshot. It is released once: after use, or early to free its slot."""

    state: StateView
    turns: asyncio.Semaphore
    over: bool = False

    def end(self) -> None:
        if not self.over:
            self.over = True
            self.state.transaction.abort()
            self.turns.release()


@dataclass(frozen=True)
class MemberHandle:
    member: Member
    quotas: QuotaAdmission = field(default_factory=QuotaAdmission)
    _file_locks: LockAdmission = field(default_factory=LockAdmission)
    _snapshots: asyncio.Semaphore = field(
        default_factory=lambda: asyncio.Semaphore(OPEN_SNAPSHOTS_MAX)
    )

    async def write(
        self, caller: Principal, request: Any, command: Command, digest: bytes | None = None
    ) -> Outcome:
        """Submit a client's command and return its outcome. Raises DomainError if it is rejected.

        A handler that fills in the request from the state passes the original's `request_digest`.
        One that sends a command twice passes `ADDITIONAL_WRITE` for the one that may be repeated.
        """
        command = envelope(caller, request, command)
        kind = command.WhichOneof("command") or ""
        if command.request_id and RULES[kind].deduplicated:
            command.request_digest = request_digest(request) if digest is None else digest
        self._defer_new_work(command)
        async with self._file_locks.admitted(self, command):
            await self.quotas.admit(self, command)
            # For 0.6 only: a workload that precedes format 8 would leave its domain open.
            self.defer_until_format(FORMAT_8 if caller.role == USER else FROM_FORMAT.get(kind, 0))
            outcome = (await self.member.submit([command]))[0]
        raise_if_rejected(outcome)
        return outcome

    def _defer_new_work(self, command: Command) -> None:
        """Reject new workloads while the leader is overloaded.

        Raises UNAVAILABLE, which clients of all releases retry. Otherwise the call would time out,
        and its outcome would be unknown.
        """
        delay_s = self.member.queue_delay_s()
        if delay_s > QUEUE_DELAY_S_MAX and command.WhichOneof("command") in NEW_WORK:
            message = f"the leader is overloaded (writes wait for {delay_s:.0f} s): try again later"
            raise DomainError(Reason.UNAVAILABLE, message, retry_after_s=RETRY_AFTER_S)

    def has_format(self, needed: int) -> bool:
        """Return whether the cluster has format `needed`. See `defer_until_format` for errors."""
        self.defer_until_format(needed)
        with self.state() as state:
            return state.cluster_format() >= needed

    def defer_until_format(self, needed: int) -> None:
        """Raise UNAVAILABLE, which clients retry, if the cluster may soon have format `needed`.

        The leader raises the format shortly after the last member is upgraded. A request that
        arrives meanwhile must not be treated as if an old member were present.
        """
        known = self.member.leadership
        if known.cluster_format >= needed:
            return
        if not known.leader_id:
            raise self.member.no_leader()
        if needed <= known.readable_format:
            raise DomainError(Reason.UNAVAILABLE, "the cluster format is being upgraded; try again")

    async def admit(self, definition: admission.Definition) -> None:
        """Validate a definition.

        Raises InvalidRequest with all problems, including missing secrets.
        """
        found = admission.problems(definition)
        is_older = self.member.leadership.cluster_format < CLUSTER_FORMAT
        if (
            is_older
            and (newer := newer_fields(definition))
            and not self.has_format(newer.cluster_format)
        ):
            found.append(Problem("", str(newer)))
        if has_secrets(definition) and [*self._unresolved(definition)]:
            await self.read(stale=False)  # one of them may have been set a moment ago
            found += self._unresolved(definition)
        if not found and self._missing_layers(definition):
            await self.read(stale=False)  # it may have been uploaded a moment ago
            found += self._missing_layers(definition)
        if not found and involves_built_images(definition):
            await self.read(stale=False)  # it may have been built a moment ago
            with self.state() as state:
                found += built_image_problems(state, definition)
        if not found and combines_volumes(definition):
            await self.read(stale=False)  # one of them may have got replicas a moment ago
            with self.state() as state:
                found += combination_problems(definition, state.volume)
        if found:
            raise invalid(found)

    def _missing_layers(self, definition: admission.Definition) -> list[Problem]:
        if not isinstance(definition, admission.Work) or not definition.volume_mounts:
            return []
        domain = definition.domain or DEFAULT_DOMAIN
        with self.state() as state:
            return [
                Problem(path, f"domain {domain} has no file layer {digest}: upload the files again")
                for path, digest in layer_references(definition)
                if (layer := state.imported_image(digest)) is None or layer.layer_domain != domain
            ]

    def _unresolved(self, definition: admission.Definition) -> list[Problem]:
        with self.state() as state:
            return [*unresolved(state, definition), *unusable_auth_secrets(state, definition)]

    async def read(self, stale: bool) -> None:
        """Wait until the next read is linearizable. Return immediately if `stale` is set."""
        if not stale:
            await self.member.barrier()

    @contextmanager
    def state(self) -> Iterator[StateView]:
        """Open a snapshot of this member's state. Do not hold it across an await.

        A value that has become unreadable since startup is a fatal error for the member.
        """
        try:
            with self.member.environment.begin_read() as transaction:
                yield StateView(self.member.tables, transaction)
        except EnvelopeError as error:
            self.member.fail(error)
            raise

    @asynccontextmanager
    async def snapshot(self) -> AsyncIterator[StateView]:
        """Open a snapshot for a long read, waiting for a free slot if necessary.

        Do not send replies while it is open: use `sent` for that.
        """
        async with self._held() as held:
            yield held.state

    async def sent(
        self, replies: Callable[[StateView], AsyncGenerator[R, None]], size_of: Callable[[R], int]
    ) -> AsyncIterator[R]:
        """Yield replies that are built from one snapshot, at the caller's pace.

        A small result is buffered completely before the first reply is sent. A larger one is
        aborted if the caller takes too long to read a reply.
        """
        ahead: deque[R] = deque()
        size = 0
        async with self._held() as held, aclosing(replies(held.state)) as made:
            async for reply in made:
                ahead.append(reply)
                size += size_of(reply)
                while size > AHEAD_BYTES_MAX:
                    first = ahead.popleft()
                    size -= size_of(first)
                    waiting = asyncio.get_running_loop().call_later(SLOW_READER_TIMEOUT_S, held.end)
                    try:
                        yield first
                    finally:
                        waiting.cancel()
                    if held.over:
                        raise _too_slow()
        while ahead:
            yield ahead.popleft()

    @asynccontextmanager
    async def _held(self) -> AsyncIterator[_Held]:
        await self._snapshots.acquire()
        held: _Held | None = None
        try:
            with self.state() as state:
                held = _Held(state, self._snapshots)
                yield held
        finally:
            if held is None:
                self._snapshots.release()
            else:
                held.end()

    async def pages(
        self,
        rows: Callable[[StateView, bytes], AsyncIterator[tuple[bytes, M]]],
        request: Any,
        matches: Callable[[M], bool],
    ) -> AsyncIterator[tuple[Sequence[M], int, str]]:
        """Yield pages of rows from one transaction, each with its revision and next page token."""
        await self.read(request.stale)
        rows_max = min(request.page_size or PAGE_ROWS, PAGE_ROWS_MAX)
        after = decoded_token(request.page_token)

        async def pages(state: StateView) -> AsyncGenerator[_Page[M], None]:
            revision = state.counters().revision
            page = _Page[M](revision)
            async for key, row in rows(state, after):
                if not matches(row):
                    continue
                size = row.ByteSize() + _ROW_FRAME_BYTES
                if page.rows and page.size + size > PAGE_BYTES_MAX:
                    yield page
                    page = _Page(revision)
                page.add(row, size, key.hex())
                if len(page.rows) == rows_max:
                    yield page
                    page = _Page(revision)
            page.token = ""
            yield page

        async for page in self.sent(pages, lambda page: page.size):
            yield page.rows, page.revision, page.token


@dataclass
class _Page(Generic[M]):
    revision: int
    rows: list[M] = field(default_factory=list)
    size: int = 0
    token: str = ""

    def add(self, row: M, size: int, token: str) -> None:
        self.rows.append(row)
        self.size += size
        self.token = token


def _too_slow() -> DomainError:
    return DomainError(
        Reason.UNAVAILABLE,
        f"the client did not read a reply within {SLOW_READER_TIMEOUT_S:.0f} s, so the server "
        "released its snapshot: repeat the request from the last page_token",
    )


def envelope(caller: Principal, request: Any, command: Command) -> Command:
    """Add the caller and the request's metadata to a command. Raises if the metadata is invalid."""
    check_metadata_size(request)
    command.by = str(caller)
    command.credential_id = caller.credential_id
    command.request_id = request.request_id
    command.cause = request.cause
    command.app_lock_token = getattr(request, "app_lock_token", 0)
    if isinstance(caller, StepCaller):
        command.database_step.CopyFrom(caller.step)
    return command


def request_digest(request: Message) -> bytes:
    """Hash a request, to distinguish a retry from another request with the same `request_id`."""
    return hashlib.blake2b(request.SerializeToString(deterministic=True), digest_size=16).digest()


async def unhurried(rows: Iterator[T]) -> AsyncIterator[T]:
    """Yield all rows, and let the event loop run after every few hundred.

    The loop also handles the Raft heartbeats.
    """
    for number, row in enumerate(rows, 1):
        yield row
        if number % _ROWS_A_TURN == 0:
            await asyncio.sleep(0)


def decoded_token(token: str) -> bytes:
    try:
        after = bytes.fromhex(token)
    except ValueError:
        after = None
    if after is None or len(after) > KEY_BYTES_MAX:
        raise DomainError(
            Reason.INVALID_REQUEST, "page_token is not valid: use one from an earlier reply"
        )
    return after


def raise_if_rejected(outcome: Outcome) -> None:
    if outcome.reason:
        raise DomainError(Reason(outcome.reason), outcome.message)


def check_metadata_size(request: Any) -> None:
    """Reject a long request ID or cause, because they are stored with every row."""
    problems = []
    if len(request.request_id.encode()) > _REQUEST_ID_BYTES_MAX:
        problems.append(Problem("request_id", f"is longer than {_REQUEST_ID_BYTES_MAX} bytes"))
    if len(request.cause.encode()) > _CAUSE_BYTES_MAX:
        problems.append(Problem("cause", f"is longer than {_CAUSE_BYTES_MAX} bytes"))
    if problems:
        raise invalid(problems)


def invalid(problems: Sequence[Problem]) -> DomainError:
    message = "; ".join(str(problem) for problem in problems)
    return DomainError(Reason.INVALID_REQUEST, message, problems=problems)

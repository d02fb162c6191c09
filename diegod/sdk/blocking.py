"""The SDK without asyncio. Each call runs on one background event loop, and waits for it."""

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable, Iterable
from concurrent.futures import Future, wait
from functools import cache, wraps
from types import TracebackType
from typing import Any, Concatenate, Generic, ParamSpec, Self, TypeVar

from diegod.sdk.cluster import AsyncCluster, connect_async
from diegod.sdk.connection import OnEvent
from diegod.sdk.forwards import AsyncForward
from diegod.sdk.results import CommandResult
from diegod.sdk.sandbox import AsyncProcess, AsyncSandbox

A = TypeVar("A")
T = TypeVar("T")
U = TypeVar("U")
P = ParamSpec("P")

_THREAD = "diegod-sdk"
_starting = threading.Lock()


@cache
def _start_loop() -> tuple[asyncio.AbstractEventLoop, int]:
    """Return the loop, and the process that has its thread."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name=_THREAD, daemon=True).start()
    return loop, os.getpid()


def _future_of(task: "asyncio.Task[T]") -> Future[T]:
    """Return a future for a task.

    Cancelling the future cancels the task. `wait` returns once the task has cleaned up.
    """
    future: Future[T] = Future()

    def finish(task: "asyncio.Task[T]") -> None:
        error = None if task.cancelled() else task.exception()
        if task.cancelled():
            future.cancel()
        if not future.set_running_or_notify_cancel():
            return
        if error is None:
            future.set_result(task.result())
        else:
            future.set_exception(error)

    def cancel(future: Future[T]) -> None:
        if future.cancelled():
            task.get_loop().call_soon_threadsafe(task.cancel)

    task.add_done_callback(finish)
    future.add_done_callback(cancel)
    return future


def _call(work: Callable[[], Awaitable[T]]) -> T:
    """Run a coroutine on the background loop, and wait for it.

    Ctrl-C cancels it and waits for its cleanup. A second Ctrl-C does not wait.
    """
    if threading.current_thread().name == _THREAD:
        raise RuntimeError("a callback of diegod.sdk cannot call its blocking methods")
    with _starting:
        loop, pid = _start_loop()
    if pid != os.getpid():
        raise RuntimeError(
            "diegod.sdk does not work in a process that was forked after a connection. Use "
            'threads, or multiprocessing.get_context("spawn")'
        )

    async def run() -> T:
        return await work()

    async def start() -> Future[T]:
        return _future_of(asyncio.create_task(run()))

    future = asyncio.run_coroutine_threadsafe(start(), loop).result()
    try:
        return future.result()
    finally:
        if future.cancel():
            wait([future])


class _Blocking(Generic[A]):
    def __init__(self, inner: A) -> None:
        self._inner = inner


def _blocking(
    method: Callable[Concatenate[A, P], Awaitable[T]],
) -> Callable[Concatenate[_Blocking[Any], P], T]:
    return _converted(method, lambda result: result)


def _converted(
    method: Callable[Concatenate[A, P], Awaitable[T]], convert: Callable[[T], U]
) -> Callable[Concatenate[_Blocking[Any], P], U]:
    @wraps(method)
    def call(self: _Blocking[A], /, *args: P.args, **kwargs: P.kwargs) -> U:
        return convert(_call(lambda: method(self._inner, *args, **kwargs)))

    return call


def _on_loop(
    method: Callable[Concatenate[A, P], T], convert: Callable[[T], U]
) -> Callable[Concatenate[_Blocking[Any], P], U]:
    @wraps(method)
    async def call(inner: A, /, *args: P.args, **kwargs: P.kwargs) -> U:
        return convert(method(inner, *args, **kwargs))

    return _blocking(call)


class SyncProcess(_Blocking[AsyncProcess]):
    """A command that was started in the background."""

    wait = _blocking(AsyncProcess.wait)
    stop = _blocking(AsyncProcess.stop)


class SyncForward(_Blocking[AsyncForward]):
    """A local port that is forwarded to a sandbox or a database."""

    def __init__(self, inner: AsyncForward) -> None:
        super().__init__(inner)
        self.host, self.port, self.url = inner.host, inner.port, inner.url

    close = _blocking(AsyncForward.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class SyncSandbox(_Blocking[AsyncSandbox]):
    """A running container. Several threads may use it at once."""

    @property
    def name(self) -> str:
        return self._inner.name

    exec = _blocking(AsyncSandbox.exec)
    start = _converted(AsyncSandbox.start, SyncProcess)
    write = _blocking(AsyncSandbox.write)
    read = _blocking(AsyncSandbox.read)
    upload = _blocking(AsyncSandbox.upload)
    download = _blocking(AsyncSandbox.download)
    forward = _converted(AsyncSandbox.forward, SyncForward)
    close = _blocking(AsyncSandbox.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


def _futures_of(jobs: Iterable["asyncio.Task[CommandResult]"]) -> list[Future[CommandResult]]:
    return [_future_of(each) for each in jobs]


class SyncCluster(_Blocking[AsyncCluster]):
    """A blocking connection to a cluster, which several threads may use.

    `submit` and `map` return futures of `concurrent.futures`.
    """

    run = _blocking(AsyncCluster.run)
    submit = _on_loop(AsyncCluster.submit, _future_of)
    map = _on_loop(AsyncCluster.map, _futures_of)
    sandbox = _converted(AsyncCluster.sandbox, SyncSandbox)
    find_sandbox = _converted(AsyncCluster.find_sandbox, SyncSandbox)
    apply = _blocking(AsyncCluster.apply)
    wait = _blocking(AsyncCluster.wait)
    compose_up = _blocking(AsyncCluster.compose_up)
    compose_down = _blocking(AsyncCluster.compose_down)
    push = _blocking(AsyncCluster.push)
    promote = _blocking(AsyncCluster.promote)
    rollback = _blocking(AsyncCluster.rollback)
    app_env = _blocking(AsyncCluster.app_env)
    app_scale = _blocking(AsyncCluster.app_scale)
    app_restart = _blocking(AsyncCluster.app_restart)
    app_stop = _blocking(AsyncCluster.app_stop)
    app_start = _blocking(AsyncCluster.app_start)
    app_run = _blocking(AsyncCluster.app_run)
    logs = _blocking(AsyncCluster.logs)
    db_create = _blocking(AsyncCluster.db_create)
    db_list = _blocking(AsyncCluster.db_list)
    db_show = _blocking(AsyncCluster.db_show)
    db_bind = _blocking(AsyncCluster.db_bind)
    db_move_bindings = _blocking(AsyncCluster.db_move_bindings)
    db_rotate = _blocking(AsyncCluster.db_rotate)
    db_connect = _converted(AsyncCluster.db_connect, SyncForward)
    db_unbind = _blocking(AsyncCluster.db_unbind)
    db_shell = _blocking(AsyncCluster.db_shell)
    db_import = _blocking(AsyncCluster.db_import)
    db_export = _blocking(AsyncCluster.db_export)
    db_undelete = _blocking(AsyncCluster.db_undelete)
    db_restore = _blocking(AsyncCluster.db_restore)
    db_recover = _blocking(AsyncCluster.db_recover)
    db_update = _blocking(AsyncCluster.db_update)
    db_remove = _blocking(AsyncCluster.db_remove)
    volume_backups = _blocking(AsyncCluster.volume_backups)
    volume_backup = _blocking(AsyncCluster.volume_backup)
    volume_restore = _blocking(AsyncCluster.volume_restore)
    volume_undelete = _blocking(AsyncCluster.volume_undelete)
    volume_recover = _blocking(AsyncCluster.volume_recover)
    close = _blocking(AsyncCluster.close)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close(cancel=error is not None)


def connect(
    context: str | None = None, *, domain: str | None = None, on_event: OnEvent | None = None
) -> SyncCluster:
    """Select a cluster as the CLI does, or by the name of its context. Use it in `with`.

    `on_event` receives the progress, on another thread. Raises ContextError or SecurityError.
    """

    async def create() -> AsyncCluster:
        return connect_async(context, domain=domain, on_event=on_event)

    return SyncCluster(_call(create))

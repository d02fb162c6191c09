"""Wraps computecore.dll, the Host Compute Service, which creates containers and runs processes.

Every slow call is an *operation*: one function starts it, another waits for it, and it is cancelled
on a timeout. Handles are closed where they are opened; closing one does not stop anything. Events
arrive on Windows threads, and the single callback below only forwards them.
"""

import ctypes
import itertools
import json
import queue
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from diegod.contracts.backend import BackendError
from diegod_windows_hcs.dll import kernel
from diegod_windows_hcs.dll.library import (
    ALLOCATED_TEXT,
    DWORD,
    HANDLE,
    HRESULT,
    TEXT,
    check,
    consume_text,
    failed,
    load,
    to_json,
    windows,
)
from diegod_windows_hcs.results import (
    ENDED,
    INVALID_STATE,
    OPERATION_TIMEOUT,
    SYSTEM_ALREADY_EXISTS,
    HostServiceError,
    normalize,
)
from diegod_windows_hcs.waiting import ThreadDeadline

Document = Mapping[str, Any]

_POINTER = ctypes.c_void_p
_GENERIC_ALL = 0x10000000
_SYSTEM_EXITED, _PROCESS_EXITED, _SERVICE_DISCONNECT = 0x00000001, 0x00010000, 0x02000000
#: The polling interval that detects a process's exit if its event is lost.
_POLL_EVERY_S = 5.0


class _Event(ctypes.Structure):
    _fields_ = (("type", ctypes.c_int32), ("data", TEXT), ("operation", HANDLE))


class _ProcessInformation(ctypes.Structure):
    _fields_ = (
        ("process_id", DWORD),
        ("reserved", DWORD),
        ("stdin", HANDLE),
        ("stdout", HANDLE),
        ("stderr", HANDLE),
    )


_CALLBACK = windows.WINFUNCTYPE(None, ctypes.POINTER(_Event), _POINTER)

_dll = load(
    "computecore.dll",
    {
        "HcsCreateOperation": (HANDLE, [_POINTER, _POINTER]),
        "HcsCloseOperation": (None, [HANDLE]),
        "HcsCancelOperation": (HRESULT, [HANDLE]),
        "HcsGetOperationResult": (HRESULT, [HANDLE, _POINTER]),
        "HcsWaitForOperationResult": (HRESULT, [HANDLE, DWORD, _POINTER]),
        "HcsWaitForOperationResultAndProcessInfo": (
            HRESULT,
            [HANDLE, DWORD, _POINTER, _POINTER],
        ),
        "HcsEnumerateComputeSystems": (HRESULT, [TEXT, HANDLE]),
        "HcsCreateComputeSystem": (HRESULT, [TEXT, TEXT, HANDLE, _POINTER, _POINTER]),
        "HcsOpenComputeSystem": (HRESULT, [TEXT, DWORD, _POINTER]),
        "HcsCloseComputeSystem": (None, [HANDLE]),
        "HcsStartComputeSystem": (HRESULT, [HANDLE, HANDLE, TEXT]),
        "HcsTerminateComputeSystem": (HRESULT, [HANDLE, HANDLE, TEXT]),
        "HcsGetComputeSystemProperties": (HRESULT, [HANDLE, HANDLE, TEXT]),
        "HcsSetComputeSystemCallback": (HRESULT, [HANDLE, DWORD, _POINTER, _CALLBACK]),
        "HcsCreateProcess": (HRESULT, [HANDLE, TEXT, HANDLE, _POINTER, _POINTER]),
        "HcsOpenProcess": (HRESULT, [HANDLE, DWORD, DWORD, _POINTER]),
        "HcsCloseProcess": (None, [HANDLE]),
        "HcsTerminateProcess": (HRESULT, [HANDLE, HANDLE, TEXT]),
        "HcsSignalProcess": (HRESULT, [HANDLE, HANDLE, TEXT]),
        "HcsGetProcessProperties": (HRESULT, [HANDLE, HANDLE, TEXT]),
        "HcsSetProcessCallback": (HRESULT, [HANDLE, DWORD, _POINTER, _CALLBACK]),
    },
)

# --- events, delivered on Windows threads ---


class _Notification(NamedTuple):
    type: int
    data: str


#: Event queues, by the context number that Windows passes back. A late event is dropped.
_listeners: dict[int, "queue.SimpleQueue[_Notification]"] = {}
_numbers = itertools.count(1)


def _on_event(event: Any, context: int | None) -> None:
    listener = _listeners.get(context or 0)
    if listener is not None:  # the text is valid only during this callback
        listener.put(_Notification(event.contents.type, event.contents.data or ""))


#: Never freed: Windows may call it for as long as this process runs.
_callback = _CALLBACK(_on_event)


@contextmanager
def _events(
    register: Callable[..., int], handle: HANDLE
) -> "Iterator[queue.SimpleQueue[_Notification]]":
    """Yield a queue that receives the events of a system or process handle."""
    number, events = next(_numbers), queue.SimpleQueue[_Notification]()
    _listeners[number] = events
    try:
        check("subscribing to container events", register(handle, 0, number, _callback))
        yield events
    finally:
        del _listeners[number]


# --- operations ---


@contextmanager
def _operation() -> Iterator[HANDLE]:
    operation = _dll.HcsCreateOperation(None, None)
    if not operation:
        raise BackendError("the Host Compute Service failed to create an operation")
    try:
        yield operation
    finally:
        _dll.HcsCloseOperation(operation)


def _run(
    what: str,
    start: Callable[[HANDLE], int],
    timeout_s: float,
    information: _ProcessInformation | None = None,
) -> str:
    """Run an operation and return its result document, or "". Raise HostServiceError on failure."""
    with _operation() as operation:
        result = ALLOCATED_TEXT()
        code = start(operation)
        if failed(code):  # the result may still contain the reason
            _dll.HcsGetOperationResult(operation, ctypes.byref(result))
            check(what, code, consume_text(result, kernel.free))
        timeout_ms, to_result = int(timeout_s * 1000), ctypes.byref(result)
        if information is None:
            code = _dll.HcsWaitForOperationResult(operation, timeout_ms, to_result)
        else:
            code = _dll.HcsWaitForOperationResultAndProcessInfo(
                operation, timeout_ms, ctypes.byref(information), to_result
            )
        if normalize(code) == OPERATION_TIMEOUT:
            _dll.HcsCancelOperation(operation)
        text = consume_text(result, kernel.free)
        check(what, code, text)
        return text


# --- containers ---


@contextmanager
def _opened(system_id: str) -> Iterator[HANDLE]:
    system = HANDLE()
    code = _dll.HcsOpenComputeSystem(system_id, _GENERIC_ALL, ctypes.byref(system))
    check(f"opening container {system_id}", code)
    try:
        yield system
    finally:
        _dll.HcsCloseComputeSystem(system)


def systems(query: Document, timeout_s: float) -> list[dict[str, Any]]:
    text = _run(
        "listing containers",
        lambda operation: _dll.HcsEnumerateComputeSystems(to_json(query), operation),
        timeout_s,
    )
    found: list[dict[str, Any]] = json.loads(text or "[]")
    return found


def create(system_id: str, document: Document, timeout_s: float) -> None:
    """Create and start a container that has no process yet. It is no error if it already exists."""
    system = HANDLE()
    try:
        _run(
            f"creating container {system_id}",
            lambda operation: _dll.HcsCreateComputeSystem(
                system_id, to_json(document), operation, None, ctypes.byref(system)
            ),
            timeout_s,
        )
    except HostServiceError as error:
        if error.code != SYSTEM_ALREADY_EXISTS:
            raise
    finally:
        if system:
            _dll.HcsCloseComputeSystem(system)
    with _opened(system_id) as opened:
        try:
            _run(
                f"starting container {system_id}",
                lambda operation: _dll.HcsStartComputeSystem(opened, operation, None),
                timeout_s,
            )
        except HostServiceError as error:
            if error.code != INVALID_STATE:  # an earlier agent has started it
                raise


def terminate(system_id: str, timeout_s: float) -> None:
    """Terminate a container and its processes, and wait until it is gone. It need not exist."""
    try:
        with (
            _opened(system_id) as system,
            _events(_dll.HcsSetComputeSystemCallback, system) as events,
        ):
            _run(
                f"terminating container {system_id}",
                lambda operation: _dll.HcsTerminateComputeSystem(system, operation, None),
                timeout_s,
            )
            _await_exit(events, system_id, timeout_s)
    except HostServiceError as error:
        if error.code not in ENDED:
            raise


def _await_exit(
    events: "queue.SimpleQueue[_Notification]", system_id: str, timeout_s: float
) -> None:
    """Wait for the exit event, or until the container is gone: the event may have been missed."""
    deadline = ThreadDeadline(timeout_s)
    while (left_s := deadline.left_s(1.0)) > 0:
        try:
            if events.get(timeout=left_s).type == _SYSTEM_EXITED:
                return
        except queue.Empty:
            with _opened(system_id):
                continue
    raise BackendError(f"container {system_id} did not stop within {timeout_s:g} s")


def properties(system_id: str, query: Document, timeout_s: float) -> dict[str, Any]:
    with _opened(system_id) as system:
        text = _run(
            f"reading the properties of container {system_id}",
            lambda operation: _dll.HcsGetComputeSystemProperties(system, operation, to_json(query)),
            timeout_s,
        )
    found: dict[str, Any] = json.loads(text or "{}")
    return found


# --- processes in containers ---


class RunningProgram:
    """A started process and its output pipes. Closing this object does not stop the process."""

    def __init__(self, handle: HANDLE, information: _ProcessInformation, timeout_s: float) -> None:
        self._handle = handle
        self._timeout_s = timeout_s
        self.pid = int(information.process_id)
        self.stdout = kernel.Pipe(information.stdout)
        self.stderr = kernel.Pipe(information.stderr)
        kernel.close(information.stdin)

    def exit_code(self, timeout_s: float | None = None) -> int | None:
        """Wait for the exit code. Return None if the process is still running after `timeout_s`."""
        deadline = ThreadDeadline(timeout_s)
        with _events(_dll.HcsSetProcessCallback, self._handle) as events:
            while True:
                status = self._status()  # check first: it may have exited before the subscription
                while not status.get("Exited"):
                    left_s = deadline.left_s(_POLL_EVERY_S)
                    if left_s <= 0:
                        return None
                    try:
                        event = events.get(timeout=left_s)
                    except queue.Empty:
                        break
                    if event.type == _SERVICE_DISCONNECT:
                        raise BackendError("the Host Compute Service disconnected")
                    if event.type == _PROCESS_EXITED:
                        status = {"Exited": True, **json.loads(event.data or "{}")}
                if status.get("Exited"):
                    return int(status.get("ExitCode", 0))

    def _status(self) -> dict[str, Any]:
        text = _run(
            f"reading the properties of process {self.pid}",
            lambda operation: _dll.HcsGetProcessProperties(self._handle, operation, None),
            self._timeout_s,
        )
        status: dict[str, Any] = json.loads(text or "{}")
        return status

    def kill(self) -> None:
        _kill(self._handle, self.pid, self._timeout_s)

    def close(self) -> None:
        self.stdout.close()
        self.stderr.close()
        _dll.HcsCloseProcess(self._handle)


def run(system_id: str, document: Document, timeout_s: float) -> RunningProgram:
    """Start a process in a running container."""
    process, information = HANDLE(), _ProcessInformation()
    with _opened(system_id) as system:
        try:
            _run(
                "starting the process",
                lambda operation: _dll.HcsCreateProcess(
                    system, to_json(document), operation, None, ctypes.byref(process)
                ),
                timeout_s,
                information,
            )
        except BackendError:
            if process:
                _dll.HcsCloseProcess(process)
            raise
    return RunningProgram(process, information, timeout_s)


@contextmanager
def _opened_process(system_id: str, pid: int) -> Iterator[HANDLE]:
    process = HANDLE()
    with _opened(system_id) as system:
        code = _dll.HcsOpenProcess(system, pid, _GENERIC_ALL, ctypes.byref(process))
        check(f"opening process {pid}", code)
        try:
            yield process
        finally:
            _dll.HcsCloseProcess(process)


def signal(system_id: str, pid: int, options: Document, timeout_s: float) -> None:
    """Send a signal to a process. Do nothing if it has exited."""
    try:
        with _opened_process(system_id, pid) as process:
            _run(
                f"sending a signal to process {pid}",
                lambda operation: _dll.HcsSignalProcess(process, operation, to_json(options)),
                timeout_s,
            )
    except HostServiceError as error:
        if error.code not in _GONE:
            raise


def kill(system_id: str, pid: int, timeout_s: float) -> None:
    try:
        with _opened_process(system_id, pid) as process:
            _kill(process, pid, timeout_s)
    except HostServiceError as error:
        if error.code not in _GONE:
            raise


def _kill(process: HANDLE, pid: int, timeout_s: float) -> None:
    try:
        _run(
            f"terminating process {pid}",
            lambda operation: _dll.HcsTerminateProcess(process, operation, None),
            timeout_s,
        )
    except HostServiceError as error:
        if error.code not in _GONE:
            raise


#: Errors that mean that the process has exited. TerminateProcess denies access to an exiting one.
_GONE = ENDED | {INVALID_STATE, 0x80070490, 0x80070005, 0x80070057}


def collect(pipe: kernel.Pipe, on_data: Callable[[bytes], None]) -> threading.Thread:
    """Start a thread that reads a pipe until EOF and passes each chunk to `on_data`."""

    def read_all() -> None:
        while chunk := pipe.read():
            on_data(chunk)

    thread = threading.Thread(target=read_all, daemon=True)
    thread.start()
    return thread

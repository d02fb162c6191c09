"""A mock of the Windows host services, whose containers are real Win32 processes in a job.

Run it with `python service.py`. Like the real services, it outlives the agents. The mock DLLs in
this directory call it over a named pipe. It accepts only documents that match Microsoft's schema,
and supports fault injection (`Rule`). It provides no isolation: a process sees the host's files,
and finds its container's files through STANDIN_ROOT.
"""

import _winapi
import ctypes
import json
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parent.parent))

from hcs_schema import problems

PIPE = r"\\.\pipe\diegod-standin"
FIELD = "\x1f"

S_OK, NOT_STARTED, BAD_JSON = 0, 0x80370105, 0x8037010D
NO_SYSTEM, SYSTEM_EXISTS, SYSTEM_STOPPED = 0x8037010E, 0x8037010F, 0x80370110
NOT_FOUND, NO_PROGRAM, DENIED, BAD_PROGRAM = 0x80070490, 0x80070002, 0x80070005, 0x800700C1
NO_USER, NO_ENDPOINT, PORT_TAKEN, EXISTS = 0x80070525, 0x803B0002, 0x803B0013, 0x800700B7
NOT_READY = 0x80070015

NETWORK = "6f1f7b1e-6c0e-4a39-9a41-0c8e57c1a001"
USERS = ("", "ContainerAdministrator", "ContainerUser")
EVENTS = {"CtrlC": 0, "CtrlBreak": 1, "CtrlClose": 2, "CtrlLogOff": 5, "CtrlShutdown": 6}
SUSPENDED, UNICODE_ENVIRONMENT, NO_WINDOW = 0x4, 0x400, 0x08000000
INHERITABLE = type("Security", (), {"bInheritHandle": True})

kernel32 = ctypes.WinDLL("kernel32", use_last_error=True)
kernel32.GetProcAddress.restype = kernel32.GetModuleHandleW.restype = ctypes.c_void_p
kernel32.GetProcAddress.argtypes = (ctypes.c_void_p, ctypes.c_char_p)
kernel32.CreateRemoteThread.restype = kernel32.CreateJobObjectW.restype = ctypes.c_void_p
kernel32.CreateRemoteThread.argtypes = (ctypes.c_void_p,) * 7
for name in ("ResumeThread", "CloseHandle", "FlushFileBuffers", "DisconnectNamedPipe"):
    getattr(kernel32, name).argtypes = (ctypes.c_void_p,)
kernel32.AssignProcessToJobObject.argtypes = (ctypes.c_void_p, ctypes.c_void_p)
kernel32.TerminateJobObject.argtypes = (ctypes.c_void_p, ctypes.c_uint32)
kernel32.QueryInformationJobObject.argtypes = (
    *(ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p, ctypes.c_uint32, ctypes.c_void_p),
)


class MockServiceError(Exception):
    def __init__(self, code: int, why: str = "") -> None:
        super().__init__(f"0x{code:08X} {why}")
        self.code, self.why = code, why


@dataclass
class Program:
    handle: int
    pid: int


@dataclass
class System:
    document: dict[str, Any]
    state: str = "Created"
    job: int = 0
    programs: dict[int, Program] = field(default_factory=dict)
    gone: threading.Event = field(default_factory=threading.Event)


@dataclass
class Endpoint:
    name: str
    address: str
    listeners: list[socket.socket]
    namespace: str = ""


@dataclass
class Rule:
    """An injected fault: a delay or an HRESULT for the next `times` requests that match.

    A request matches if it has this verb and one of its fields contains `about`.
    """

    verb: str
    about: str
    times: int
    code: int
    delay_s: float


systems: dict[str, System] = {}
namespaces: set[str] = set()
endpoints: dict[str, Endpoint] = {}
mounted: dict[str, list[str]] = {}
rules: list[Rule] = []
delays: list[tuple[str, str, float, float]] = []  # verb, about, start, end
replaced_ids: dict[str, str] = {}
lock = threading.RLock()
starting = threading.Lock()  # otherwise a process could inherit another's pipes


def document(kind: str, text: str) -> Any:
    try:
        parsed = json.loads(text)
    except ValueError as error:
        raise MockServiceError(BAD_JSON, str(error)) from None
    if wrong := list(problems(kind, parsed)):
        raise MockServiceError(BAD_JSON, "; ".join(wrong))
    return parsed


def system(name: str) -> System:
    found = systems.get(name)
    if found is None:
        raise MockServiceError(NO_SYSTEM)
    return found


def program(name: str, pid: str) -> Program:
    found = system(name).programs.get(int(pid))
    if found is None:
        raise MockServiceError(NOT_FOUND)
    return found


# --- containers ---


def enumerate_(query: str) -> str:
    owners = document("SystemQuery", query).get("Owners")
    with lock:
        found = [
            {"Id": name, "Owner": each.document["Owner"], "State": each.state}
            for name, each in systems.items()
            if owners is None or each.document["Owner"] in owners
        ]
    return json.dumps(found)


def create(name: str, configuration: str) -> None:
    parsed = document("ComputeSystem", configuration)
    container = parsed["Container"]
    if container["Storage"]["Path"].rstrip("\\") not in mounted:
        raise MockServiceError(NOT_READY, "its drive is not mounted")
    if container["Networking"]["Namespace"] not in namespaces:
        raise MockServiceError(NOT_FOUND, "it has no such namespace")
    with lock:
        if name in systems:
            raise MockServiceError(SYSTEM_EXISTS)
        systems[name] = System(parsed, job=kernel32.CreateJobObjectW(None, None))


def open_(name: str) -> None:
    system(name)


def start(name: str) -> None:
    with lock:
        if system(name).state != "Created":
            raise MockServiceError(NOT_STARTED)
        system(name).state = "Running"


def terminate(name: str) -> None:
    found = system(name)
    kernel32.TerminateJobObject(found.job, 1067)
    for each in found.programs.values():
        _winapi.WaitForSingleObject(each.handle, 10_000)
    with lock:
        systems.pop(name, None)
    found.gone.set()


def properties(name: str, query: str) -> str:
    document("System_PropertyQuery", query)
    pids = (ctypes.c_size_t * 64)()
    kernel32.QueryInformationJobObject(system(name).job, 3, pids, ctypes.sizeof(pids), None)
    count = min((pids[0] >> 32) or pids[0] & 0xFFFFFFFF, 62)
    statistics = {
        "Processor": {"TotalRuntime100ns": 12_345},
        "Memory": {"MemoryUsagePrivateWorkingSetBytes": 1 << 20},
        "Storage": {"ReadSizeBytes": 10, "WriteSizeBytes": 20},
    }
    listed = [{"ProcessId": pid} for pid in pids[1 : 1 + count]]
    return json.dumps({"Id": name, "Statistics": statistics, "ProcessList": listed})


def await_exit(name: str, pid: str) -> str:
    if pid == "0":
        found = systems.get(name)
        if found:
            found.gone.wait()
        return json.dumps({"Status": 0, "ExitType": "ForcedExit"})
    handle = program(name, pid).handle
    _winapi.WaitForSingleObject(handle, _winapi.INFINITE)
    return status(int(pid), handle)


def status(pid: int, handle: int) -> str:
    exited = _winapi.WaitForSingleObject(handle, 0) == _winapi.WAIT_OBJECT_0
    code = _winapi.GetExitCodeProcess(handle)  # read afterwards: it may have just exited
    result = {"ProcessId": pid, "Exited": exited, "LastWaitResult": 0}
    return json.dumps({**result, "ExitCode": code} if exited else result)


# --- processes ---


def create_process(name: str, parameters: str, out: str, err: str) -> tuple[str, str]:
    parsed, found = document("ProcessParameters", parameters), system(name)
    if found.state != "Running":
        raise MockServiceError(NOT_STARTED)
    if parsed.get("User", "") not in USERS:
        raise MockServiceError(NO_USER)
    container = found.document["Container"]
    root = Path(container["Storage"]["Path"])
    below = [root, *(Path(layer["Path"]) for layer in container["Storage"]["Layers"])]
    path = _program(parsed["CommandLine"], below)
    directory = root / parsed["WorkingDirectory"][3:]
    if not any((each / parsed["WorkingDirectory"][3:]).is_dir() for each in below):
        raise MockServiceError(0x8007010B, "there is no such folder")
    directory.mkdir(parents=True, exist_ok=True)
    address = next((each.address for each in endpoints.values() if each.name == name), "127.0.0.1")
    environment = {
        "SYSTEMROOT": os.environ["SYSTEMROOT"],
        "COMPUTERNAME": container["GuestOs"]["HostName"],
        **parsed.get("Environment", {}),
        "STANDIN_ROOT": str(root).rstrip("\\"),
        "STANDIN_ADDRESS": address,
    }
    with starting, Streams(out, err) as (stdin, stdout, stderr):
        info = subprocess.STARTUPINFO(dwFlags=0x100)
        info.hStdInput, info.hStdOutput, info.hStdError = stdin, stdout, stderr
        info.lpAttributeList = {"handle_list": [stdin, stdout, stderr]}
        flags = SUSPENDED | UNICODE_ENVIRONMENT | NO_WINDOW
        try:
            process, thread, pid, _ = _winapi.CreateProcess(
                *(str(path), parsed["CommandLine"], None, None, True),
                *(flags, environment, str(directory), info),
            )
        except OSError as error:
            raise MockServiceError(0x80070000 | (error.winerror or 0)) from None
    kernel32.AssignProcessToJobObject(found.job, process)
    found.programs[pid] = Program(process, pid)
    kernel32.ResumeThread(thread)
    _winapi.CloseHandle(thread)
    return "", str(pid)


class Streams:
    """The handles that one process inherits. They are closed here once it has started."""

    def __init__(self, out: str, err: str) -> None:
        self._names = [("NUL", 0x80000000), (out, 0x40000000), (err, 0x40000000)]
        self._handles: list[int] = []

    def __enter__(self) -> list[int]:
        for name, access in self._names:
            try:
                opened = _winapi.CreateFile(name, access, 0, 0, 3, 0, 0)
            except FileNotFoundError:
                raise MockServiceError(NOT_FOUND, "whoever asked has died") from None
            process = _winapi.GetCurrentProcess()
            self._handles.append(
                int(_winapi.DuplicateHandle(process, opened, process, 0, True, 2 | 1))
            )
        return self._handles

    def __exit__(self, *_: object) -> None:
        for handle in self._handles:
            _winapi.CloseHandle(handle)


def _program(command_line: str, below: list[Path]) -> Path:
    """Find a command line's executable in the container's drive or one of its layers."""
    first = command_line[1:].split('"')[0] if command_line[0] == '"' else command_line.split()[0]
    inside = first.replace("/", "\\")
    if "\\" not in inside:
        inside = f"\\bin\\{inside}"
    for directory in below:
        path = Path(f"{directory}{os.sep}{inside.removeprefix('C:').lstrip(os.sep)}")
        if path.is_dir():
            raise MockServiceError(DENIED)
        for each in (path, path.with_name(path.name + ".exe")):
            if each.is_file():
                if each.read_bytes()[:2] != b"MZ":
                    raise MockServiceError(BAD_PROGRAM)
                return each
    raise MockServiceError(NO_PROGRAM)


def open_process(name: str, pid: str) -> None:
    program(name, pid)


def terminate_process(name: str, pid: str, _options: str) -> None:
    try:
        _winapi.TerminateProcess(program(name, pid).handle, 1067)
    except PermissionError:
        raise MockServiceError(DENIED) from None


def signal_process(name: str, pid: str, options: str) -> None:
    """Run the process's console control handlers on a remote thread, as Windows does."""
    event = EVENTS[document("SignalProcessOptions", options)["Signal"]]
    found = program(name, pid)
    if _winapi.WaitForSingleObject(found.handle, 0) == _winapi.WAIT_OBJECT_0:
        raise MockServiceError(0x8037011F)
    routine = kernel32.GetProcAddress(
        kernel32.GetModuleHandleW(ctypes.c_wchar_p("kernelbase")), b"CtrlRoutine"
    )
    thread = kernel32.CreateRemoteThread(found.handle, None, 0, routine, event, 0, None)
    kernel32.CloseHandle(thread)


def process_properties(name: str, pid: str, _query: str) -> str:
    return status(int(pid), program(name, pid).handle)


# --- networks ---


def networks(_id: str, _more: str, query: str) -> str:
    wanted = json.loads(document("HostComputeQuery", query)["Filter"] or "{}")
    return json.dumps([NETWORK] if wanted.get("Name", "nat") == "nat" else [])


def open_network(name: str, _more: str, _settings: str) -> None:
    if name.lower() != NETWORK:
        raise MockServiceError(0x803B0001)


def create_namespace(name: str, _more: str, settings: str) -> None:
    document("HostComputeNamespace", settings)
    if actual_id(name) in namespaces:
        raise MockServiceError(EXISTS)
    namespaces.add(actual_id(name))


def namespace(name: str, _more: str, query: str) -> str:
    document("HostComputeQuery", query)
    return json.dumps({"ID": actual_id(name).upper(), "Type": "Host"})


def replace_id(requested: str) -> None:
    """Give the resource created with this GUID another one, which only its properties show."""
    replaced_ids[requested.lower()] = str(uuid.uuid4())


def actual_id(requested: str) -> str:
    """Return the GUID that is actually used. The DLL's handles are the requested GUIDs."""
    return replaced_ids.get(requested.lower(), requested.lower())


def modify_namespace(name: str, _more: str, settings: str) -> None:
    parsed = document("ModifyNamespaceSettingRequest", settings)
    endpoints[parsed["Settings"]["EndpointId"]].namespace = actual_id(name)


def delete_namespace(name: str, _more: str, _settings: str) -> None:
    if name.lower() not in namespaces:
        raise MockServiceError(NOT_FOUND)
    namespaces.discard(name.lower())


def create_endpoint(name: str, _network: str, settings: str) -> None:
    parsed = document("HostComputeEndpoint", settings)
    with lock:
        if actual_id(name) in endpoints:
            raise MockServiceError(EXISTS)
        taken = {each.address for each in endpoints.values()}
        address = next(a for a in (f"127.78.0.{n}" for n in range(2, 255)) if a not in taken)
        made = Endpoint(parsed["Name"], address, [])
        endpoints[actual_id(name)] = made
    for policy in parsed["Policies"]:
        mapped = policy["Settings"]
        try:
            listener = socket.create_server(("127.0.0.1", mapped["ExternalPort"]))
        except OSError:
            delete_endpoint(name, "", "")
            raise MockServiceError(PORT_TAKEN) from None
        made.listeners.append(listener)
        target = (address, mapped["InternalPort"])
        threading.Thread(target=_forward, args=(listener, target), daemon=True).start()


def _forward(listener: socket.socket, target: tuple[str, int]) -> None:
    with suppress(OSError):
        while True:
            near, _ = listener.accept()
            try:
                far = socket.create_connection(target, 5)
            except OSError:
                near.close()
                continue
            for source, sink in ((near, far), (far, near)):
                threading.Thread(target=_pump, args=(source, sink), daemon=True).start()


def _pump(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


def endpoint(name: str, _more: str, query: str) -> str:
    document("HostComputeQuery", query)
    found = endpoints[actual_id(name)]
    return json.dumps({"ID": actual_id(name), "IpConfigurations": [{"IpAddress": found.address}]})


def delete_endpoint(name: str, _more: str, _settings: str) -> None:
    found = endpoints.pop(name.lower(), None)
    if found is None:
        raise MockServiceError(NO_ENDPOINT)
    for listener in found.listeners:
        with suppress(OSError):
            listener.shutdown(socket.SHUT_RDWR)
        listener.close()


# --- layers: a directory serves as the drive ---


def create_layer(path: str, below: str) -> None:
    if not all(Path(layer).is_dir() for layer in below.split("|") if layer):
        raise MockServiceError(0x80070003)
    for directory in ("tmp", "Windows"):
        (Path(path) / directory).mkdir(parents=True)


def activate_layer(path: str, _below: str) -> None:
    if not Path(path).is_dir():
        raise MockServiceError(0x80070003)


def prepare_layer(path: str, below: str) -> None:
    mounted[path] = below.split("|")


def layer_mount_path(path: str, _below: str) -> str:
    if path not in mounted:
        raise MockServiceError(NOT_READY)
    return path


def unprepare_layer(path: str, _below: str) -> None:
    if mounted.pop(path, None) is None:
        raise MockServiceError(NOT_READY)


def destroy_layer(path: str, _below: str) -> None:
    if any(path == each.document["Container"]["Storage"]["Path"] for each in systems.values()):
        raise MockServiceError(0x80070020)
    for _ in range(100):
        shutil.rmtree(path, ignore_errors=True)
        if not Path(path).exists():
            return
        time.sleep(0.02)
    raise MockServiceError(0x80070020, f"{path} is in use")


# --- control requests from tests ---


def rule(verb: str, about: str, times: str, code: str, delay_s: str) -> None:
    rules.append(Rule(verb, about, int(times), int(code, 16), float(delay_s)))


def most_at_once(verb: str, *about: str) -> str:
    """Return the most delayed calls that were in progress at the same time."""
    spans = [(start, end) for each, what, start, end in delays if each == verb and what in about]
    return str(max(sum(start <= at < end for start, end in spans) for at, _ in spans))


def left() -> str:
    """Return all resources that have not been removed."""
    return json.dumps([*systems, *namespaces, *endpoints, *mounted])


def stop() -> None:
    for name in list(systems):
        terminate(name)
    threading.Timer(0.1, os._exit, (0,)).start()


VERBS: dict[str, Callable[..., Any]] = {
    "Enumerate": enumerate_,
    "Create": create,
    "Open": open_,
    "Start": start,
    "Terminate": terminate,
    "Properties": properties,
    "AwaitExit": await_exit,
    "CreateProcess": create_process,
    "OpenProcess": open_process,
    "TerminateProcess": terminate_process,
    "SignalProcess": signal_process,
    "ProcessProperties": process_properties,
    "Networks": networks,
    "OpenNetwork": open_network,
    "CreateNamespace": create_namespace,
    "Namespace": namespace,
    "ModifyNamespace": modify_namespace,
    "DeleteNamespace": delete_namespace,
    "CreateEndpoint": create_endpoint,
    "Endpoint": endpoint,
    "DeleteEndpoint": delete_endpoint,
    "CreateLayer": create_layer,
    "ActivateLayer": activate_layer,
    "PrepareLayer": prepare_layer,
    "LayerMountPath": layer_mount_path,
    "UnprepareLayer": unprepare_layer,
    "DeactivateLayer": activate_layer,
    "DestroyLayer": destroy_layer,
    "Rule": rule,
    "ReplaceId": replace_id,
    "MostAtOnce": most_at_once,
    "Left": left,
    "Stop": stop,
}


def answer(verb: str, *fields: str) -> str:
    for each in rules:
        if each.verb == verb and each.times > 0 and any(each.about in field for field in fields):
            each.times -= 1
            began = time.monotonic()
            time.sleep(each.delay_s)
            delays.append((verb, each.about, began, time.monotonic()))
            if each.code:
                raise MockServiceError(each.code, "as it was told to")
    result = VERBS[verb](*fields)
    return FIELD.join(result) if isinstance(result, tuple) else result or ""


def serve(pipe: int) -> None:
    try:
        request, _ = _winapi.ReadFile(pipe, 1 << 18)
        verb, *fields = request.decode().split(FIELD)
        try:
            response = f"0{FIELD}{answer(verb, *fields)}"
        except MockServiceError as failure:
            why = json.dumps({"ErrorMessage": failure.why, "Error": failure.code - (1 << 32)})
            response = f"{failure.code:x}{FIELD}{why if failure.why else ''}"
        except Exception:
            traceback.print_exc()
            response = "80004005"
        _winapi.WriteFile(pipe, response.encode())
        kernel32.FlushFileBuffers(pipe)
    except OSError:  # the client has died
        pass
    finally:
        _winapi.CloseHandle(pipe)


def new_pipe() -> int:
    """Create a pipe instance, which serves one request."""
    duplex, messages = 3, 4 | 2
    return _winapi.CreateNamedPipe(PIPE, duplex, messages, 255, 65536, 65536, 0, 0)


def main() -> None:
    waiting = new_pipe()
    print("ready", flush=True)
    while True:
        with suppress(OSError):  # the client connected first
            _winapi.ConnectNamedPipe(waiting)
        connected, waiting = waiting, new_pipe()  # one instance must always be listening
        threading.Thread(target=serve, args=(connected,), daemon=True).start()


if __name__ == "__main__":
    main()

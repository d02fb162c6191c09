"""The Windows backend: implements each method of `ContainerBackend` as a sequence of steps.

Each method that changes a container runs as one function in a thread, and holds a host-wide lock on
that container, because a killed agent may still have a call in progress in a Windows service. The
next agent can find everything that a method creates without a record, because all names derive from
the handle.
"""

import asyncio
import os
import re
import shutil
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TypeVar

from diegod.contracts.backend import (
    BackendError,
    Capabilities,
    ContainerSpec,
    ContainerState,
    ContainerStatus,
    ExecResult,
    Exit,
    Owner,
)
from diegod.contracts.exec import Usage
from diegod_windows_hcs import documents, files, layers, mounts, networks
from diegod_windows_hcs.dll import computecore, computenetwork, kernel, vmcompute
from diegod_windows_hcs.exits import NUMBERS, SIGNALS, exit_from_code
from diegod_windows_hcs.index import Index, remove
from diegod_windows_hcs.keeper import start as start_process
from diegod_windows_hcs.launching import start_program
from diegod_windows_hcs.records import CANCELLED, HcsFiles, HcsRecord, ProgramCall
from diegod_windows_hcs.settings import HcsSettings
from diegod_windows_hcs.threads import in_thread
from diegod_windows_hcs.waiting import ThreadDeadline, pause

CAPABILITIES = Capabilities(
    isolation="Windows Server containers: process isolation, one IP address each",
    network_namespace=True,
    rootfs=True,
    limits=True,
    options=frozenset({"mounts", "cpu_percent"}),
    trial=("cmd", "/c", "exit 0"),
)

_HANDLE = re.compile(r"[A-Za-z0-9_-][A-Za-z0-9_.-]{0,127}")
_POLL_EVERY_S = 0.02
_OUTPUT_BYTES = 64 * 1024
#: How long to wait for further output from a command's background processes.
_OUTPUT_DRAIN_S = 0.5
_KEEPER_EXIT_S = 10.0

T = TypeVar("T")


class HcsBackend:
    """Implements `ContainerBackend` and `MeasuresUsage`."""

    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        self._owner = owner
        self._state_dir = state_dir
        self._settings = HcsSettings.parse(settings)
        self._timeout_s = self._settings.timeout_s
        self._index = Index(state_dir, owner)
        self._boot_id = kernel.boot_id()

    @property
    def capabilities(self) -> Capabilities:
        return CAPABILITIES

    # --- backend lifecycle ---

    async def open(self) -> None:
        self._state_dir.mkdir(parents=True, exist_ok=True)
        await in_thread(partial(computenetwork.network, self._settings.network))
        await in_thread(self._systems)

    async def close(self) -> None:
        """Do nothing: each call opens and closes its own handles."""

    async def rootfs_providers(self) -> Sequence[str]:
        return [f"preloaded:{name}" for name in sorted(self._settings.preloaded)]

    async def handles(self) -> Sequence[str]:
        return sorted({*self._index.handles(), *await in_thread(self._systems)})

    def _systems(self) -> list[str]:
        query = documents.owned_by(self._index.owner)
        found = documents.ids(computecore.systems(query, self._timeout_s))
        return [self._index.handle(system_id) for system_id in found]

    async def sweep(self) -> None:
        for handle in await self.handles():
            await self.destroy(handle)
        shutil.rmtree(self._state_dir, ignore_errors=True)

    async def _run_locked(self, handle: str, work: Callable[[], T]) -> T:
        """Run `work` in a thread, while holding the container's host-wide lock."""
        if not _HANDLE.fullmatch(handle):
            raise BackendError(
                f"invalid container handle {handle!r}: use [A-Za-z0-9_.-], at most 128 bytes"
            )

        def locked() -> T:
            with kernel.host_mutex(self._index.system_id(handle), 2 * self._timeout_s):
                return work()

        return await in_thread(locked)

    # --- container lifecycle ---

    async def prepare(self, spec: ContainerSpec) -> None:
        if spec.owner != self._owner:
            raise BackendError(f"container {spec.handle} belongs to another cell")
        if ":" in spec.user:
            raise BackendError(
                f"user {spec.user}: Windows containers do not support setting a group"
            )
        mounts.check(spec.options.mounts)
        chain = layers.chain(spec.rootfs, self._settings.preloaded)
        await self._run_locked(spec.handle, partial(self._prepare, spec, chain))

    def _prepare(self, spec: ContainerSpec, chain: Sequence[Path]) -> None:
        system_id, hcs_files = self._index.system_id(spec.handle), HcsFiles(spec.directory)
        known = hcs_files.record
        # for example, it differs only in case
        if known is not None and known.handle != spec.handle:
            raise BackendError(f"{spec.directory} belongs to container {known.handle}")
        if known is not None and (known.start_called or known.boot_id == self._boot_id):
            return
        self._index.add(spec.handle, spec.directory)
        self._remove_resources(system_id, hcs_files)  # clean up after an agent crash or a reboot
        hcs_files.hcs_dir.mkdir(parents=True, exist_ok=True)
        storage = vmcompute.mount(hcs_files.layer.absolute(), [each.absolute() for each in chain])
        mounts.create_volumes(storage.volume, spec.options.mounts)
        network = computenetwork.network(self._settings.network)
        address = computenetwork.attach(system_id, network, spec.ports, hcs_files.write_network_ids)
        layered = [list(layer) for layer in storage.layers]
        hcs_files.save(HcsRecord(spec.handle, self._boot_id, storage.volume, layered, address))

    def _remove_resources(self, system_id: str, hcs_files: HcsFiles) -> None:
        computecore.terminate(system_id, self._timeout_s)
        computenetwork.detach(_network_ids(system_id, hcs_files))
        hcs_files.forget_network_ids()
        vmcompute.remove(hcs_files.layer.absolute())

    async def create(self, spec: ContainerSpec) -> None:
        await self._run_locked(spec.handle, partial(self._create, spec))

    def _create(self, spec: ContainerSpec) -> None:
        system_id, hcs_files = self._index.system_id(spec.handle), self._index.files(spec.handle)
        record = hcs_files.record if hcs_files else None
        if hcs_files is None or record is None:
            raise BackendError(f"container {spec.handle} does not exist: prepare it first")
        if record.program is not None:
            return
        storage = documents.Storage(
            record.volume, [documents.Layer(*layer) for layer in record.layers]
        )
        namespace = _network_ids(system_id, hcs_files).namespace
        cpu_count = os.cpu_count() or 1
        document = documents.system(spec, self._index.owner, storage, namespace, cpu_count)
        computecore.create(system_id, document, self._timeout_s)
        program = ProgramCall(list(spec.argv), dict(spec.env), spec.working_dir, spec.user)
        hcs_files.save(replace(record, program=program))

    async def start(self, handle: str) -> ContainerStatus:
        pid = await self._run_locked(handle, partial(self._start, handle))
        status = await self.inspect(handle)
        if status is None:
            raise BackendError(f"container {handle} was destroyed while it was starting")
        return replace(status, pid=pid) if status.state is ContainerState.RUNNING else status

    def _start(self, handle: str) -> int:
        hcs_files = self._index.files(handle)
        record = hcs_files.record if hcs_files else None
        if hcs_files is None or record is None or record.program is None:
            raise BackendError(f"container {handle} has not been created")
        if record.start_called:
            raise BackendError(
                f"container {handle} has already been started and cannot start twice"
            )
        hcs_files.save(replace(record, start_called=True))
        system_id = self._index.system_id(handle)
        return start_program(hcs_files.hcs_dir.parent, system_id, self._timeout_s)

    async def inspect(self, handle: str) -> ContainerStatus | None:
        if not _HANDLE.fullmatch(handle):
            return None
        hcs_files = self._index.files(handle)
        if hcs_files is None:
            return None
        record = hcs_files.record
        known = ContainerStatus(handle, ContainerState.PREPARED)
        if record is None:
            return known
        known = replace(known, address=record.address)
        if not record.start_called:
            return known
        status = _known_status(hcs_files, known)
        if status is None:
            status = await self._run_locked(
                handle, partial(self._resolve_start, handle, hcs_files, known)
            )
        return status

    def _resolve_start(
        self, handle: str, hcs_files: HcsFiles, known: ContainerStatus
    ) -> ContainerStatus:
        """Return the status of a container whose start was requested but never confirmed.

        If no keeper process has claimed the start yet, cancel it, so that the process never runs. A
        container whose status stays unknown is terminated and reported as lost.
        """
        if hcs_files.claim_start(CANCELLED) != CANCELLED:
            deadline = ThreadDeadline(self._timeout_s)
            while not deadline.is_over:
                if status := _known_status(hcs_files, known):
                    return status
                if not _keeper_runs(hcs_files):
                    break
                pause(_POLL_EVERY_S)
        if status := _known_status(hcs_files, known):
            return status
        # Without its keeper, the process's output and exit status would be lost.
        computecore.terminate(self._index.system_id(handle), self._timeout_s)
        return replace(known, state=ContainerState.LOST)

    async def wait(self, handle: str) -> ContainerStatus:
        while True:
            status = await self.inspect(handle)
            if status is None:
                return ContainerStatus(handle, ContainerState.LOST)
            if status.state in (ContainerState.EXITED, ContainerState.LOST):
                return status
            hcs_files = self._index.files(handle)
            keeper = _keeper(hcs_files) if hcs_files else None
            if status.state is ContainerState.RUNNING and keeper is not None:
                await _wait_for_exit(keeper)
            else:
                await asyncio.sleep(_POLL_EVERY_S)

    async def signal(self, handle: str, signal: str) -> None:
        name = signal.upper().removeprefix("SIG")
        if name not in NUMBERS:
            raise BackendError(f"signal {signal} is not supported on Windows")
        status = await self.inspect(handle)
        hcs_files = self._index.files(handle)
        if status is None or hcs_files is None or status.state is not ContainerState.RUNNING:
            return
        hcs_files.write_signal(name)
        system_id, pid = self._index.system_id(handle), status.pid
        if name == "KILL":
            await in_thread(partial(computecore.kill, system_id, pid, self._timeout_s))
        else:
            options = documents.signal(SIGNALS[name])
            send = partial(computecore.signal, system_id, pid, options, self._timeout_s)
            await in_thread(send)

    async def destroy(self, handle: str) -> None:
        if _HANDLE.fullmatch(handle):
            await self._run_locked(handle, partial(self._destroy, handle))

    def _destroy(self, handle: str) -> None:
        system_id, hcs_files = self._index.system_id(handle), self._index.files(handle)
        if hcs_files is None:
            computecore.terminate(system_id, self._timeout_s)
            return
        hcs_files.claim_start(CANCELLED)
        computecore.terminate(system_id, self._timeout_s)
        keeper = _keeper(hcs_files)
        if keeper is not None and not keeper.wait_exited(_KEEPER_EXIT_S):
            keeper.kill()
            keeper.wait_exited(_KEEPER_EXIT_S)
        self._remove_resources(system_id, hcs_files)
        remove(hcs_files)
        self._index.remove(handle)

    # --- access to a container ---

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        status = await self.inspect(handle)
        hcs_files = self._index.files(handle)
        record = hcs_files.record if hcs_files else None
        if record is None or record.program is None or status is None:
            raise BackendError(f"container {handle} does not exist")
        if status.state is not ContainerState.RUNNING:
            raise BackendError(f"container {handle} is not running")
        call = replace(record.program, argv=list(argv), env={**record.program.env, **env})
        return await in_thread(partial(self._exec, handle, call, timeout_s))

    def _exec(self, handle: str, call: ProgramCall, timeout_s: float) -> ExecResult:
        program = start_process(self._index.system_id(handle), call, self._timeout_s)
        output = bytearray()
        pipes = (program.stdout, program.stderr)

        def append(data: bytes) -> None:
            output.extend(data[: max(0, _OUTPUT_BYTES - len(output))])

        readers = [computecore.collect(pipe, append) for pipe in pipes]
        try:
            code = program.exit_code(timeout_s)
            if code is None:
                program.kill()
                raise TimeoutError(f"{call.argv[0]} timed out after {timeout_s:g} s")
            for reader in readers:
                reader.join(_OUTPUT_DRAIN_S)
        finally:
            for pipe, reader in zip(pipes, readers, strict=True):
                pipe.finish()
                reader.join()
            program.close()
        return ExecResult(exit_from_code(code).status, bytes(output))

    async def read_file(self, handle: str, path: str, bytes_max: int) -> bytes | None:
        hcs_files = self._index.files(handle) if _HANDLE.fullmatch(handle) else None
        record = hcs_files.record if hcs_files else None
        if record is None:
            raise BackendError(f"cannot read {path}: container {handle} does not exist")
        try:
            read = partial(files.read_beginning, record.volume, path, bytes_max)
            return await in_thread(read)
        except OSError as error:
            raise BackendError(f"cannot read {path}: {error.strerror}") from None

    async def usage(self, handles: Collection[str]) -> Mapping[str, Usage]:
        return await in_thread(partial(self._usage, handles))

    def _usage(self, handles: Collection[str]) -> dict[str, Usage]:
        running = {*self._systems()} & {*handles}
        found = {}
        for handle in running:
            system_id = self._index.system_id(handle)
            try:
                properties_document = computecore.properties(
                    system_id, documents.USAGE_QUERY, self._timeout_s
                )
            except BackendError:  # the container has just exited
                continue
            found[handle] = documents.usage(properties_document)
        return found


def _network_ids(system_id: str, hcs_files: HcsFiles) -> networks.NetworkIds:
    """Return the GUIDs of a container's network namespace and endpoint.

    Use the GUIDs that Windows reported if they are recorded, and the requested GUIDs otherwise.
    """
    recorded = hcs_files.network_ids
    return networks.NetworkIds(*recorded) if recorded else networks.requested_ids(system_id)


def _known_status(hcs_files: HcsFiles, known: ContainerStatus) -> ContainerStatus | None:
    """Return a container's status after `start` was called, or None if it is unknown."""
    runs = _keeper_runs(hcs_files)
    ended = hcs_files.exit  # read last: it may have been written since
    if ended is not None:
        return replace(known, state=ContainerState.EXITED, exit=Exit(**ended))
    if hcs_files.has_start_error:
        return known
    pid = hcs_files.pid
    if runs and pid:
        return replace(known, state=ContainerState.RUNNING, pid=pid)
    return None


def _keeper(hcs_files: HcsFiles) -> kernel.WindowsProcess | None:
    starter = hcs_files.starter
    if starter in ("", CANCELLED):
        return None
    return kernel.WindowsProcess(*map(int, starter.split()))


def _keeper_runs(hcs_files: HcsFiles) -> bool:
    keeper = _keeper(hcs_files)
    return keeper is not None and keeper.runs()


async def _wait_for_exit(process: kernel.WindowsProcess) -> None:
    loop, gone = asyncio.get_running_loop(), asyncio.Event()

    def notify() -> None:
        if not loop.is_closed():
            loop.call_soon_threadsafe(gone.set)

    unregister = process.on_exit(notify)
    try:
        await gone.wait()
    finally:
        unregister()

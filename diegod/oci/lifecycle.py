"""Creates, starts, signals and destroys containers."""

import asyncio
from dataclasses import replace
from pathlib import Path

from diegod.contracts.backend import (
    BackendError,
    ContainerSpec,
    ContainerState,
    ContainerStatus,
)
from diegod.contracts.log_format import LOG_FILE
from diegod.oci import (
    apparmor,
    bundle,
    config_file,
    private,
    rootfs,
    signalling,
    standard_input,
    userns,
)
from diegod.oci.conmon import Files
from diegod.oci.network import network_modes
from diegod.oci.record import Record, bundle_of
from diegod.oci.state import POLL_S, OciState
from diegod.oci.termination import destroy_cgroup, kill_container, kill_creating_processes
from diegod.rootfs.program import check_program


class OciLifecycle(OciState):
    async def create(self, spec: ContainerSpec) -> None:
        ready, bundle_dir = self._ready, bundle_of(spec.directory)
        record = self._records.load(spec.handle)
        if record is None:
            raise BackendError(f"container {spec.handle} has not been prepared")
        process = record.process(ready.boot_id)
        if process is not None and (process.alive() or record.start_called):
            return
        files, log = Files(bundle_dir), spec.directory / LOG_FILE
        if files.was_started:  # an agent started conmon, and died before it recorded the result
            await self._kill_and_clean_up(spec.handle, bundle_dir, record)
        config_file.update_environment(bundle_dir, spec.env)
        check_program(rootfs.rootfs_of(bundle_dir), spec.argv, spec.env, spec.working_dir)
        await apparmor.reload_if_removed(ready.host.apparmor)
        async with self._tools_at_once:
            socket = self._names.socket(spec.handle)
            streams = standard_input.conmon_options(spec.options)
            if spec.options.standard_input:
                standard_input.mark_waiting(bundle_dir)
            process = await ready.conmon.create(spec, files, log, socket, streams)
        cgroup = self._names.container_cgroup(spec.handle)
        ready.cgroups.set_cpu_weight(cgroup, spec.limits.cpu_weight)
        if max_pids := bundle.max_pids(spec, ready.host):
            ready.cgroups.limit_processes(cgroup, self.host_pids(max_pids))
        rootfs.fill_in_index(rootfs.rootfs_of(bundle_dir), spec, process.pid)
        conmon = files.conmon()
        if conmon is not None:  # in a thread: the kernel waits for all CPUs before a move
            await asyncio.to_thread(
                ready.cgroups.move_process, self._names.conmon_cgroup, conmon.pid
            )
        self._records.save(record.created(process, conmon))

    async def start(self, handle: str) -> ContainerStatus:
        ready = self._ready
        record = self._records.load(handle)
        directory = self._records.directory(handle)
        if record is None or directory is None or not record.pid:
            raise BackendError(f"container {handle} has not been created")
        if record.start_called:
            raise BackendError(
                f"container {handle} has already been started and cannot start twice"
            )
        process = record.process(ready.boot_id)
        if process is None:
            raise BackendError(
                f"cannot start container {handle}: the host rebooted after it was created"
            )
        record = replace(record, start_called=True)
        self._records.save(record)
        await self._runtime_of(handle).start(
            handle, process, Files(bundle_of(directory)).runtime_log
        )
        return await self._status(record, directory)

    async def wait(self, handle: str) -> ContainerStatus:
        while True:
            status = await self.inspect(handle)
            if status is None:
                return ContainerStatus(handle, ContainerState.LOST)
            if status.state in (ContainerState.EXITED, ContainerState.LOST):
                return status
            process = self._process(handle)
            if status.state is ContainerState.RUNNING and process is not None:
                await process.wait_for_exit()
            else:
                await asyncio.sleep(POLL_S)

    async def signal(self, handle: str, signal: str) -> None:
        number = signalling.signal_number(signal)
        process, directory = self._process(handle), self._records.directory(handle)
        if process is not None and directory is not None:
            await signalling.send(process, bundle_of(directory), number)

    async def destroy(self, handle: str) -> None:
        directory = self._records.directory(handle)
        if directory is not None:
            bundle_dir: Path | None = bundle_of(directory)
        elif handle in await self.handles():  # the container exists, but its record was lost
            bundle_dir = await self._runtime_of(handle).bundle(handle)
        else:
            return
        await self._kill_and_clean_up(handle, bundle_dir, self._records.load(handle))
        if network_modes.is_any_joined(self._names.joined_network()):
            await self._network.disconnect(handle)
        await self._network.release(handle)
        network_modes.leave(self._names.joined_network(handle))
        private.remove(self._names.private(handle))
        userns.remove(self._names.own_ids(handle))
        if bundle_dir is not None:
            await asyncio.to_thread(rootfs.tear_down, bundle_dir)
        self._records.forget(handle)

    async def _kill_and_clean_up(
        self, handle: str, bundle_dir: Path | None, record: Record | None
    ) -> None:
        """Kill every process of a container, and remove its runtime state and its cgroup."""
        ready = self._ready
        if record is not None and record.pid:
            await kill_container(record.process(ready.boot_id), record.conmon(ready.boot_id))
        elif bundle_dir is not None and Files(bundle_dir).was_started:
            await kill_creating_processes(bundle_dir)
        async with self._deleting.setdefault(handle, asyncio.Lock()), self._tools_at_once:
            runtime = self._runtime_of(handle)
            if runtime.knows(handle):
                await runtime.delete(handle, self._names.run_dir / "runc.log")
        await destroy_cgroup(ready.cgroups, self._names.container_cgroup(handle))
        ready.conmon.remove_socket(self._names.socket(handle))

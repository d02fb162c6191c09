"""The runc backend: implements each method of `ContainerBackend` as a sequence of steps.

The next agent can find everything that a method creates, because a container is registered before
any of its resources are created, and unregistered only after all of them are gone.
"""

import asyncio
import json
import os
import shutil
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import astuple, replace
from pathlib import Path
from weakref import WeakValueDictionary

from diegod.backends.parent_cgroup import limit_memory
from diegod.contracts.backend import (
    DEFAULT_CAPABILITIES,
    BackendError,
    Capabilities,
    ContainerSpec,
    ContainerState,
    ContainerStatus,
    Destination,
    ExecResult,
    Exit,
    NetworkMode,
    Owner,
    PublishedRange,
    SecretFile,
    ServiceNetwork,
    ServicePorts,
    UdpPort,
)
from diegod.contracts.exec import ExecOverrides, FileAccess, StandardStreams, Usage
from diegod.contracts.log_format import LOG_FILE
from diegod.contracts.network import BridgeNetwork, ClusterNetwork
from diegod.models.network.container_ipv6 import ipv6_of
from diegod.rootfs import within
from diegod.rootfs.identity import identify
from diegod.rootfs.program import check_program

from diegod_runc import (
    bundle,
    config_file,
    devices,
    etc,
    exec_process,
    execution,
    host,
    host_programs,
    nat,
    network_modes,
    opening,
    private,
    procfs,
    rootfs,
    safe_paths,
    signalling,
    standard_input,
    usage,
    userns,
    volumes,
)
from diegod_runc.conmon import Files
from diegod_runc.ending import end_cgroup, end_known, end_makers
from diegod_runc.file_access import open_access
from diegod_runc.guard import guard
from diegod_runc.names import Names
from diegod_runc.network import Network
from diegod_runc.network_modes import Attachment
from diegod_runc.record import Record, Records, bundle_of
from diegod_runc.runc import ContainerPausedError
from diegod_runc.settings import RuncSettings

_TOOLS_AT_ONCE = 2 * (os.cpu_count() or 2)  # more only take one another's processor
_NOT_YET_PAUSE_S = 0.02
_SERVICES = "internal"  # the domain of their names: `db` is `db.internal`


class RuncBackend:
    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        self._owner = owner
        self._settings = RuncSettings.parse(settings)
        self._names = Names.of(owner, self._settings.run_dir)
        self._state_dir = state_dir
        self._records = Records(state_dir)
        self._network = Network(self._names, self._settings, state_dir)
        self._tools_at_once = asyncio.Semaphore(_TOOLS_AT_ONCE)
        #: By handle. Of two concurrent `crun delete` commands, one can fail.
        self._deleting: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()
        self._opened: opening.Ready | None = None
        self._asks_here = False  # containers ask this host for names

    @property
    def capabilities(self) -> Capabilities:
        has_init = self._opened is None or self._opened.host.init
        can = opening.CAPABILITIES if has_init else opening.WITHOUT_INIT
        allowed = frozenset({*DEFAULT_CAPABILITIES, *self._settings.allow_capabilities})
        return replace(can, allowed_capabilities=allowed)

    # --- the backend's own life ---

    async def open(self) -> None:
        found = host.tools(self._settings.runtime)
        resolv_conf = host.resolver(self._settings.name_servers)
        ready = opening.ready(found, self._names, self._settings, resolv_conf)
        self._make_folders()
        given = self._settings.preloaded
        directories = await asyncio.to_thread(opening.preloaded, given, self._state_dir)
        self._settings = replace(self._settings, preloaded=directories)
        await self._network.open(found.nft, etc.name_servers(resolv_conf), self._published_ports())
        try:
            await self._network.reopen_ports(self._mapped_ports(), self._limits())
        except BackendError:
            if not self._records.handles():  # nobody needs the bridge, and nobody may come back
                await self._network.sweep()
                if not ready.runtimes.handles():
                    ready.runtimes.unmount()
            raise
        ready.cgroups.hold(self._names.cgroup)
        await exec_process.end_strays(ready.cgroups, self._names.cgroup)
        self._end_what_has_half_its_input(ready.boot_id)
        self._opened = ready
        self._update_resolver()

    async def limit_total_memory(self, memory_mb: int) -> None:
        await asyncio.to_thread(limit_memory, self._names.cgroup, memory_mb)

    def _make_folders(self) -> None:
        self._records.open()
        for folder in (self._names.run_dir, self._names.runc_root, self._names.sockets):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        whose = {"cluster_id": self._owner.cluster_id, "cell_id": self._owner.cell_id}
        (self._names.run_dir / "owner.json").write_text(json.dumps(whose))

    def _end_what_has_half_its_input(self, boot_id: str) -> None:
        for handle in self._records.handles():
            directory, record = self._records.directory(handle), self._records.load(handle)
            if directory is not None and record is not None:
                standard_input.end_cut(bundle_of(directory), record.process(boot_id))

    def _mapped_ports(self) -> dict[int, tuple[str, int]]:
        records = (self._records.load(handle) for handle in self._records.handles())
        return {
            int(host_port): (record.address, port)
            for record in records
            if record is not None
            for host_port, port in record.ports.items()
        }

    def _published_ports(self) -> dict[str, list[PublishedRange]]:
        records = (self._records.load(handle) for handle in self._records.handles())
        return {
            record.address: [PublishedRange(*each) for each in record.published]
            for record in records
            if record is not None and record.published
        }

    def _limits(self) -> nat.Limits:
        records = (self._records.load(handle) for handle in self._records.handles())
        return {
            address: [Destination._make(each) for each in destinations]
            for record in records
            if record is not None and record.egress is not None and record.address
            for address, destinations in (
                (record.address, record.egress),
                (ipv6_of(record.address), record.egress_ipv6 or ()),
            )
        }

    @property
    def _ready(self) -> opening.Ready:
        if self._opened is None:
            raise BackendError("the runc backend has not been opened")
        return self._opened

    async def rootfs_providers(self) -> Sequence[str]:
        return [*(f"preloaded:{name}" for name in sorted(self._settings.preloaded)), "dir"]

    async def handles(self) -> Sequence[str]:
        ready = self._ready
        cgroups = ready.cgroups.children(self._names.cgroup)
        return sorted({*self._records.handles(), *ready.runtimes.handles(), *cgroups})

    async def sweep(self) -> None:
        ends = (self.destroy(handle) for handle in await self.handles())
        for outcome in await asyncio.gather(*ends, return_exceptions=True):
            if outcome is not None:  # what the others share stays, so that this can be done again
                raise outcome
        await self._network.sweep()
        await self._ready.cgroups.remove(self._names.cgroup)
        await self._ready.cgroups.remove(self._names.conmon_cgroup)
        self._ready.cgroups.remove_if_empty(self._names.cgroup_root)
        self._ready.runtimes.unmount()
        shutil.rmtree(self._names.run_dir, ignore_errors=True)
        shutil.rmtree(self._state_dir / "containers", ignore_errors=True)
        userns.remove_all(self._names.own_ids(), self._state_dir / "owners")

    async def close(self) -> None:
        await self._network.close()

    def service_network(self) -> ServiceNetwork:
        return ServiceNetwork(self._network.gateway, self._settings.name_servers)

    async def configure_service_routing(self, ports: ServicePorts | None) -> None:
        await self._network.configure_service_routing(ports)
        self._asks_here = ports is not None
        self._update_resolver()

    async def set_udp_forwarding(self, ports: Sequence[UdpPort]) -> None:
        await self._network.set_udp_forwarding(ports)

    def bridge_network(self) -> BridgeNetwork:
        return self._network.bridge_network()

    async def move_to_subnet(self, subnet: str) -> bool:
        if await self.handles():
            return False
        try:
            return await self._network.move_to_subnet(subnet)
        finally:
            self._update_resolver()

    async def join_cluster_network(self, network: ClusterNetwork) -> None:
        await self._network.join(network)
        self._asks_here = False
        self._update_resolver()

    def avoid_addresses(self, is_held: Callable[[str], bool]) -> None:
        self._network.avoid_addresses(is_held)

    def _update_resolver(self) -> None:
        self._opened = replace(self._ready, resolv_conf=self._resolver())

    def _resolver(self) -> str:
        """The resolv.conf of containers."""
        found = host.resolver(self._settings.name_servers)
        if not (self._asks_here or self._network.resolves_names):
            return found
        return etc.with_search(etc.with_servers(found, [self._network.gateway]), _SERVICES)

    async def repair_host(self, report: Callable[[str], None]) -> None:
        network = self._network
        restores = [network.restore_bridge, network.restore_forwarding, network.restore_ports]
        updates = [network.follow_uplinks, network.follow_mtu, self._renew_name_servers]
        await guard([*restores, network.restore_ipv6, *updates], report)

    async def _renew_name_servers(self) -> str:
        """The host has moved to another network, say. A file that a program has changed stays."""
        before, now = self._ready.resolv_conf, self._resolver()
        if now == before:
            return ""
        self._opened = replace(self._ready, resolv_conf=now)
        for directory in map(self._records.directory, self._records.handles()):
            root = rootfs.rootfs_of(bundle_of(directory)) if directory else None
            if root is None or safe_paths.read_text(root, "etc/resolv.conf") != before:
                continue
            with suppress(OSError):  # it is just being taken down
                safe_paths.replace_text(root, "etc/resolv.conf", now)
        return "the host's DNS servers changed; updated resolv.conf in the containers"

    # --- former method names ---

    async def lead_to_services(self, ports: ServicePorts | None) -> None:
        await self.configure_service_routing(ports)

    async def lead_datagrams(self, ports: Sequence[UdpPort]) -> None:
        await self.set_udp_forwarding(ports)

    async def guard(self, tell: Callable[[str], None]) -> None:
        await self.repair_host(tell)

    async def run_beside(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> exec_process.RuncExecProcess:
        return await self.start_exec(handle, argv, env, streams)

    # --- a container's life ---

    async def prepare(self, spec: ContainerSpec) -> None:
        if spec.owner != self._owner:
            raise BackendError(f"container {spec.handle} belongs to another cell")
        known = self._records.load(spec.handle)
        if known is not None and (known.start_called or known.process(self._ready.boot_id)):
            return  # made already; without a process, or after a restart, it is made again
        if spec.rootfs == host_programs.RESTIC:
            await asyncio.to_thread(host_programs.make_restic_rootfs, self._settings.preloaded)
        lower = rootfs.find_lower(spec.rootfs, self._settings.preloaded)
        is_new = self._records.register(spec.handle, spec.directory)
        ids = self._ids(spec)
        if spec.options.network_mode is not NetworkMode.BRIDGE:
            attachment = await asyncio.to_thread(self._attach_without_bridge, spec, ids)
            await asyncio.to_thread(self._furnish, spec, lower, attachment, ids)
            self._records.save(self._first_record(spec, attachment.address))
            return
        if isinstance(ids, userns.OwnIds):
            slot = await self._network.acquire_own(spec.handle, ids.enter_new)
        else:
            slot = await self._network.acquire(spec.handle, is_new=is_new)
        await asyncio.to_thread(self._furnish, spec, lower, self._attachment(spec, slot), ids)
        if spec.options.egress is not None:
            await self._network.limit(slot, spec.options.egress, spec.options.egress_ipv6)
        if spec.ports:
            await self._network.map_ports(slot, spec.ports)
        if spec.options.published_ports:
            await self._network.publish(slot, spec.options.published_ports)
        self._records.save(self._first_record(spec, self._network.address(slot)))

    def _attach_without_bridge(self, spec: ContainerSpec, ids: userns.IdMapping) -> Attachment:
        """Blocking."""
        mode, owner = spec.options.network_mode, spec.options.network_owner
        if isinstance(ids, userns.OwnIds):
            raise BackendError(f"user_namespace cannot be used with network_mode {mode.name}")
        if mode is NetworkMode.HOST:
            return network_modes.on_host(spec, self._network.gateway)
        if mode is NetworkMode.NONE:
            return network_modes.without_network(spec, self._network.gateway)
        record, directory = self._records.load(owner), self._records.directory(owner)
        if record is None or directory is None:
            raise BackendError("the container whose network it shares does not exist")
        if record.network_owner:  # it is a guest itself, and has none of the name files
            options = replace(spec.options, network_owner=record.network_owner)
            return self._attach_without_bridge(replace(spec, options=options), ids)
        process, root = record.process(self._ready.boot_id), rootfs.rootfs_of(bundle_of(directory))
        return network_modes.join(self._names.joined_network(spec.handle), process, root)

    def _ids(self, spec: ContainerSpec) -> userns.IdMapping:
        if not spec.options.user_namespace:
            return userns.HostIds()
        return userns.OwnIds(self._names.own_ids(spec.handle), self._state_dir / "owners")

    def _furnish(
        self, spec: ContainerSpec, lower: Path, network: Attachment, ids: userns.IdMapping
    ) -> None:
        """Root file system and config.json. In a thread: disks may be slow."""
        ready, folder = self._ready, bundle_of(spec.directory)
        folder.mkdir(mode=0o700, exist_ok=True)
        spec = network_modes.with_hostname(spec, network)
        root = ids.lay_out(lower, folder, network.etc)
        volumes.attach(folder, root, spec.options.volumes, spec.options.mounts, ids)
        passwd, group = (safe_paths.read_text(root, name) for name in ("etc/passwd", "etc/group"))
        identity = identify(spec.user, passwd, group, spec.options.groups)
        cgroup = self._names.container_cgroup(spec.handle)
        secrets = private.furnish(
            self._names.private(spec.handle),
            folder,
            spec,
            lambda who: ids.of(identify(who, passwd, group)),
        )
        ids.of(identity)  # or it is refused
        place = ids.place(
            bundle.Place(root, network.namespace, cgroup, secrets, name_files=network.bound_files)
        )
        place = replace(place, devices=devices.find_nodes(spec.options))
        config_file.write(folder, bundle.config(spec, identity, place, ready.host))

    def _attachment(self, spec: ContainerSpec, slot: int) -> Attachment:
        address, gateway = self._network.address(slot), self._network.gateway
        files = {
            "hosts": etc.hosts(address, spec.hostname, gateway, spec.extra_hosts),
            "hostname": f"{spec.hostname}\n",
            "resolv.conf": self._ready.resolv_conf,
        }
        return Attachment(spec.hostname, files, address, self._network.namespace(slot))

    def _first_record(self, spec: ContainerSpec, address: str) -> Record:
        return Record(
            spec.handle,
            spec.rootfs,
            self._ready.boot_id,
            address,
            {str(port.host_port): port.container_port for port in spec.ports},
            egress=spec.options.egress,
            egress_ipv6=spec.options.egress_ipv6 if self.bridge_network().has_ipv6 else None,
            published=[astuple(each) for each in spec.options.published_ports],
            network_owner=spec.options.network_owner,
        )

    async def create(self, spec: ContainerSpec) -> None:
        ready, folder = self._ready, bundle_of(spec.directory)
        record = self._records.load(spec.handle)
        if record is None:
            raise BackendError(f"container {spec.handle} has not been prepared")
        process = record.process(ready.boot_id)
        if process is not None and (process.alive() or record.start_called):
            return
        files, log = Files(folder), spec.directory / LOG_FILE
        if files.begun:  # by an agent that died before it could write down what came of it
            await self._end(spec.handle, folder, record)
        config_file.tell_environment(folder, spec.env)
        check_program(rootfs.rootfs_of(folder), spec.argv, spec.env, spec.working_dir)
        async with self._tools_at_once:
            socket = self._names.socket(spec.handle)
            streams = standard_input.options_of(spec.options)
            if spec.options.standard_input:
                standard_input.begin_to_wait(folder)
            process = await ready.conmon.create(spec, files, log, socket, streams)
        if max_pids := bundle.max_pids(spec, ready.host):
            cgroup = self._names.container_cgroup(spec.handle)
            ready.cgroups.limit_processes(cgroup, max_pids)
        rootfs.fill_in_index(rootfs.rootfs_of(folder), spec, process.pid)
        conmon = files.conmon()
        if conmon is not None:  # in a thread: the kernel waits for all processors before a move
            await asyncio.to_thread(ready.cgroups.take_in, self._names.conmon_cgroup, conmon.pid)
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
        await ready.runtimes.of(handle).start(handle, process, Files(bundle_of(directory)).runc_log)
        return await self._status(record, directory)

    async def inspect(self, handle: str) -> ContainerStatus | None:
        directory = self._records.directory(handle)
        if directory is None:
            return None
        record = self._records.load(handle)
        if record is None:
            return ContainerStatus(handle, ContainerState.PREPARED)
        return await self._status(record, directory)

    async def _status(self, record: Record, directory: Path) -> ContainerStatus:
        """What is there now. May wait for conmon to write out a program's last words."""
        ready, handle = self._ready, record.handle
        known = ContainerStatus(handle, ContainerState.PREPARED, address=record.address)
        process = record.process(ready.boot_id)
        if not record.start_called:
            return known
        if process is not None and process.alive():
            if ready.runtimes.of(handle).waits_for_start(handle, process):
                return known
            return ContainerStatus(handle, ContainerState.RUNNING, process.pid, record.address)
        files, conmon = Files(bundle_of(directory)), record.conmon(ready.boot_id)
        status = await ready.conmon.late_exit(handle, files, conmon)
        if status is None or standard_input.is_cut(files.bundle):
            return replace(known, state=ContainerState.LOST)
        return replace(known, state=ContainerState.EXITED, exit=self._exit(handle, status))

    def _exit(self, handle: str, status: int) -> Exit:
        """A program that ended well was not killed, whatever happened to its children."""
        cgroup = self._names.container_cgroup(handle)
        return Exit(status, status != 0 and self._ready.cgroups.oom_kills(cgroup) > 0)

    async def wait(self, handle: str) -> ContainerStatus:
        while True:
            status = await self.inspect(handle)
            if status is None:
                return ContainerStatus(handle, ContainerState.LOST)
            if status.state in (ContainerState.EXITED, ContainerState.LOST):
                return status
            process = self._process(handle)
            if status.state is ContainerState.RUNNING and process is not None:
                await process.gone()
            else:
                await asyncio.sleep(_NOT_YET_PAUSE_S)

    async def signal(self, handle: str, signal: str) -> None:
        number = signalling.signal_number(signal)
        process, directory = self._process(handle), self._records.directory(handle)
        if process is not None and directory is not None:
            await signalling.send(process, bundle_of(directory), number)

    async def renew_secrets(self, handle: str, files: Sequence[SecretFile]) -> bool:
        directory = self._records.directory(handle)
        return directory is not None and private.renew(bundle_of(directory), files)

    async def reopen_log(self, handle: str) -> None:
        directory = self._records.directory(handle)
        if directory is not None:
            await self._ready.conmon.reopen_log(Files(bundle_of(directory)), directory / LOG_FILE)

    def _process(self, handle: str) -> procfs.Process | None:
        record = self._records.load(handle)
        return record.process(self._ready.boot_id) if record else None

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        folder = await self._running_bundle(handle)
        runtime, loop = self._ready.runtimes.of(handle), asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        while True:
            with suppress(ContainerPausedError):
                return await execution.execute(
                    runtime, handle, folder, argv, env, deadline - loop.time()
                )
            async with asyncio.timeout_at(deadline):
                await self._wait_while_paused(handle)

    async def _wait_while_paused(self, handle: str) -> None:
        """A backup pauses containers for a limited time, and crun rejects commands meanwhile."""
        cgroup = self._names.container_cgroup(handle)
        while self._ready.cgroups.is_frozen(cgroup):  # noqa: ASYNC110 (cgroup v1 has no event)
            await asyncio.sleep(_NOT_YET_PAUSE_S)

    async def start_exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> exec_process.RuncExecProcess:
        return await self.start_exec_as(handle, argv, env, streams, ExecOverrides())

    async def start_exec_as(
        self,
        handle: str,
        argv: Sequence[str],
        env: Mapping[str, str],
        streams: StandardStreams,
        overrides: ExecOverrides,
    ) -> exec_process.RuncExecProcess:
        ready, folder = self._ready, await self._running_bundle(handle)
        cgroup = self._names.container_cgroup(handle)
        runtime = ready.runtimes.of(handle)
        where = exec_process.Surroundings(runtime, ready.cgroups, handle, folder, cgroup)
        while True:
            await self._wait_while_paused(handle)
            with suppress(ContainerPausedError):
                async with self._tools_at_once:
                    return await exec_process.begin(where, argv, env, streams, overrides)

    async def attach(self, handle: str, streams: StandardStreams) -> standard_input.Attached:
        folder, process = await self._running_bundle(handle), self._process(handle)
        if process is None:
            raise BackendError(f"container {handle} has just exited")
        address = self._names.sockets / self._names.socket(handle) / "attach"
        return await standard_input.attach(self._ready.conmon, folder, process, address, streams)

    async def awaits_input(self, handle: str) -> bool:
        directory = self._records.directory(handle)
        return directory is not None and standard_input.is_waiting(bundle_of(directory))

    async def usage(self, handles: Collection[str]) -> Mapping[str, Usage]:
        found = {}
        for handle in handles:
            cgroup = self._names.container_cgroup(handle)
            if measured := usage.of_container(self._ready.cgroups, cgroup):
                found[handle] = measured
        return found

    async def written_mb(self, handle: str) -> int:
        directory = self._records.directory(handle)
        return await usage.written_mb(bundle_of(directory)) if directory is not None else 0

    async def open_files(self, handle: str) -> FileAccess:
        folder = await self._running_bundle(handle)
        process = self._process(handle)
        program = config_file.process(folder)
        access = open_access(process, program) if process is not None else None
        if access is None:
            raise BackendError(f"container {handle} has just exited")
        return access

    async def _running_bundle(self, handle: str) -> Path:
        status = await self.inspect(handle)
        directory = self._records.directory(handle)
        if status is None or directory is None or status.state is not ContainerState.RUNNING:
            raise BackendError(f"container {handle} is not running")
        return bundle_of(directory)

    async def read_file(self, handle: str, path: str, bytes_max: int) -> bytes | None:
        """What the container has mounted inside (/dev, /proc) is not part of its root."""
        directory = self._records.directory(handle)
        root = rootfs.rootfs_of(bundle_of(directory)) if directory else None
        if root is None or not root.is_mount():
            raise BackendError(
                f"cannot read {path}: container {handle} has no root file system on this cell"
            )
        try:
            return await asyncio.to_thread(within.read_beginning, root, path, bytes_max)
        except OSError as error:
            raise BackendError(f"cannot read {path}: {error.strerror}") from None

    async def destroy(self, handle: str) -> None:
        directory = self._records.directory(handle)
        if directory is not None:
            folder: Path | None = bundle_of(directory)
        elif handle in await self.handles():  # its record was lost, the container was not
            folder = await self._ready.runtimes.of(handle).bundle(handle)
        else:
            return
        await self._end(handle, folder, self._records.load(handle))
        if network_modes.is_any_joined(self._names.joined_network()):
            await self._network.disconnect(handle)
        await self._network.release(handle)
        network_modes.leave(self._names.joined_network(handle))
        private.remove(self._names.private(handle))
        userns.remove(self._names.own_ids(handle))
        if folder is not None:
            await asyncio.to_thread(rootfs.take_down, folder)
        self._records.forget(handle)

    async def _end(self, handle: str, folder: Path | None, record: Record | None) -> None:
        """End every process of a container, and remove what runc and the kernel keep of it."""
        ready = self._ready
        if record is not None and record.pid:
            await end_known(record.process(ready.boot_id), record.conmon(ready.boot_id))
        elif folder is not None and Files(folder).begun:
            await end_makers(folder)
        async with self._deleting.setdefault(handle, asyncio.Lock()), self._tools_at_once:
            runtime = ready.runtimes.of(handle)
            if runtime.knows(handle):
                await runtime.delete(handle, self._names.run_dir / "runc.log")
        await end_cgroup(ready.cgroups, self._names.container_cgroup(handle))
        ready.conmon.remove_socket(self._names.socket(handle))

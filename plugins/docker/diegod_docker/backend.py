"""The Docker backend: implements each method of `ContainerBackend` as a sequence of steps.

The next agent can find everything that a method creates, because a container is recorded before any
of its resources are created, and its record is removed only after all of them are gone.
"""

import asyncio
import shutil
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import astuple, fields, replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from diegod.contracts.backend import (
    DEFAULT_CAPABILITIES,
    BackendError,
    Capabilities,
    ContainerOptions,
    ContainerSpec,
    ContainerState,
    ContainerStatus,
    ExecResult,
    NetworkMode,
    Owner,
    PublishedRange,
    SecretFile,
    ServiceNetwork,
    ServicePorts,
)
from diegod.contracts.exec import ExecOverrides, FileAccess, StandardStreams, Usage
from diegod.contracts.network import BridgeNetwork, ClusterNetwork
from diegod.rootfs.busybox import build_busybox
from diegod.rootfs.devices import device_nodes
from diegod.rootfs.image_volumes import fill_image_volumes
from diegod.rootfs.volume_content import fill_mounts
from diegod.rootfs.volume_owner import chown_empty_mounts

from diegod_docker import (
    daemon,
    description,
    execution,
    files,
    log_file,
    pinned_mounts,
    resolver,
    secret_environment,
    secret_files,
    standard_input,
    usage,
)
from diegod_docker.api_errors import DockerApiError, explain_error
from diegod_docker.cluster_link import ClusterLink
from diegod_docker.container_setup import set_up_container
from diegod_docker.engine import DockerEngine, DockerNoResponseError
from diegod_docker.file_access import open_access
from diegod_docker.images import DockerImages
from diegod_docker.log_keeper import LOG_STATE, LogKeeper, LogSource
from diegod_docker.names import HANDLE, DockerNames
from diegod_docker.network import DockerNetwork
from diegod_docker.parent_cgroup import ParentCgroup
from diegod_docker.records import DockerRecord, DockerRecords
from diegod_docker.services import ServiceRules
from diegod_docker.settings import ENGINE_DIRECTORIES, DockerSettings
from diegod_docker.watch import Watch

#: The polling interval that detects a container's exit if its event is lost.
_POLL_EVERY_S = 30.0
_OUTPUT_DRAIN_S = 5.0
_PAUSE_S = 0.05
_CONCURRENT_STATS_MAX = 8
_LOST = (-1,)

CAPABILITIES = Capabilities(
    "namespaces, cgroups, capabilities, seccomp (Docker)",
    network_namespace=True,
    rootfs=True,
    limits=True,
    options=frozenset(each.name for each in fields(ContainerOptions))
    - {"user_namespace", "egress", "deny_preallocation"},
    secrets=frozenset({"secret_variables", "secret_files"}),
    mounts=frozenset(
        {"subpath", "no_copy", "tmpfs_access", "descriptor", "chown_if_empty", "image_volumes"}
    ),
)


def supported_capabilities(*, has_init: bool, has_memory: bool, has_shell: bool) -> Capabilities:
    """Return the capabilities that this host supports.

    Secrets need a tmpfs (`has_memory`). Secret variables also need a shell that exports them
    (`has_shell`).
    """
    available = {"init": has_init, "secret_files": has_memory}
    available["secret_variables"] = has_memory and has_shell
    missing = {name for name, is_available in available.items() if not is_available}
    return replace(
        CAPABILITIES, options=CAPABILITIES.options - missing, secrets=CAPABILITIES.secrets - missing
    )


class DockerBackend:
    keeps_background = True

    def __init__(self, owner: Owner, state_dir: Path, settings: Mapping[str, object]) -> None:
        self._owner = owner
        self._settings = DockerSettings.parse(settings)
        self.names = DockerNames.of(owner, state_dir)
        self._records = DockerRecords(state_dir)
        self._engine = DockerEngine(self._settings.host)
        self._watch = Watch(self._engine, self.names)
        self._network = DockerNetwork(self._engine, self.names, self._settings.subnet)
        self._services = ServiceRules(self.names, self._network)
        self._cluster = ClusterLink(self._engine, self.names, self._network, self._records)
        self._parent_cgroup = ParentCgroup(self._engine, self.names)
        self._state_dir = state_dir
        self._preloaded = dict(self._settings.preloaded)
        self._images = DockerImages(self._engine, self.names, self._preloaded)
        self._keepers: dict[str, LogKeeper] = {}
        self._capabilities = CAPABILITIES
        self._stats_semaphore = asyncio.Semaphore(_CONCURRENT_STATS_MAX)

    @property
    def capabilities(self) -> Capabilities:
        allowed = frozenset({*DEFAULT_CAPABILITIES, *self._settings.allow_capabilities})
        own = (*ENGINE_DIRECTORIES, str(self._settings.host))
        return replace(self._capabilities, allowed_capabilities=allowed, own_paths=own)

    # --- backend lifecycle ---

    async def open(self) -> None:
        self._records.open()
        await self._engine.open()
        self._capabilities = supported_capabilities(
            has_init=await daemon.has_init(self._engine),
            has_memory=secret_files.is_in_memory(self._settings.run_dir),
            has_shell=shutil.which("busybox") is not None,
        )
        await asyncio.to_thread(self._offer_busybox)
        await self._network.open(is_empty=not await self.handles())
        self._watch.start()
        for handle in self._records.handles():
            record = self._records.load(handle)
            if record is not None and record.container:
                await self._adopt(record)

    async def limit_total_memory(self, memory_mb: int) -> None:
        await self._parent_cgroup.limit(memory_mb)

    async def _adopt(self, record: DockerRecord) -> None:
        """Adopt a container from the previous agent.

        Resume its log, kill its exec processes, and kill the container if its input was truncated.
        """
        if record.has_log and not log_file.is_complete(_backend_dir(record) / LOG_STATE):
            self._ensure_log_keeper(record)
        await execution.kill_strays(self._engine, _exec_markers_dir(record))
        if standard_input.mark_truncated(_backend_dir(record)):
            await self.signal(record.handle, "KILL")

    def _offer_busybox(self) -> None:
        """Build a default root file system from the host's busybox. This call blocks."""
        busybox, rootfs = shutil.which("busybox"), self._state_dir / "rootfs/busybox"
        if busybox is not None and "busybox" not in self._preloaded:
            rootfs.parent.mkdir(parents=True, exist_ok=True)
            build_busybox(rootfs, Path(busybox))
            self._preloaded["busybox"] = rootfs

    async def rootfs_providers(self) -> Sequence[str]:
        return [*(f"preloaded:{name}" for name in sorted(self._preloaded)), "dir"]

    async def handles(self) -> Sequence[str]:
        listed = await self._engine.get("/containers/json", {"all": "1", **self.names.filters()})
        found = {container["Labels"][HANDLE] for container in listed}
        return sorted({*self._records.handles(), *found})

    async def sweep(self) -> None:
        removals = (self.destroy(handle) for handle in await self.handles())
        for outcome in await asyncio.gather(*removals, return_exceptions=True):
            if outcome is not None:  # keep the shared resources, so that the sweep can be retried
                raise outcome
        secret_files.remove(self._secrets_dir(""))
        with suppress(FileNotFoundError):
            self._pins_dir("").rmdir()
        await self._images.sweep()
        await self._parent_cgroup.remove()
        await self._services.route_to(None)
        await self._cluster.leave()
        await self._network.sweep()

    async def close(self) -> None:
        for keeper in self._keepers.values():
            await keeper.close()
        await self._watch.close()
        await self._engine.close()

    def service_network(self) -> ServiceNetwork:
        return ServiceNetwork(self._network.gateway)

    async def configure_service_routing(self, ports: ServicePorts | None) -> None:
        await self._services.route_to(ports)

    async def repair_host(self, report: Callable[[str], None]) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._services.repair(report))
            group.create_task(self._cluster.repair(report))

    # --- the cluster network ---

    def bridge_network(self) -> BridgeNetwork:
        return self._network.describe()

    async def move_to_subnet(self, subnet: str) -> bool:
        if await self.handles():
            return False
        try:
            return await self._network.move(IPv4Network(subnet))
        finally:  # the bridge is also new if Docker rejected the subnet
            await self._cluster.update_rules()

    async def join_cluster_network(self, network: ClusterNetwork) -> None:
        await self._cluster.join(network)
        await self._services.route_to(None)  # redirected connections continue, by conntrack

    def avoid_addresses(self, is_held: Callable[[str], bool]) -> None:
        self._network.is_held = is_held

    # --- container lifecycle ---

    async def prepare(self, spec: ContainerSpec) -> None:
        if spec.owner != self._owner:
            raise BackendError(f"container {spec.handle} belongs to another cell")
        if self._records.load(spec.handle) is not None:
            return
        image = await self._images.provide(spec.rootfs, spec.rootfs_base)
        if spec.options.devices:  # the engine would notice a missing one only at the start
            await asyncio.to_thread(device_nodes, spec.options.devices)
        if spec.options.mounts:  # after `prepare`, the cell records that a new volume exists
            root = self._images.resolve_rootfs(spec.rootfs)
            await asyncio.to_thread(fill_mounts, root, spec.options.mounts)
            await asyncio.to_thread(chown_empty_mounts, root, spec.options.mounts, spec.user)
            await asyncio.to_thread(fill_image_volumes, root, spec.options.mounts, spec.user)
        if (mode := spec.options.network_mode) is not NetworkMode.BRIDGE:
            address = "127.0.0.1" if mode is NetworkMode.HOST else ""
            record = DockerRecord(spec.handle, str(spec.directory), address, image)
            self._records.save(replace(record, is_off_bridge=True))
            return
        # Do not await until the record is saved, or two containers could get the same address.
        address = self._network.next_address(self._addresses())
        ranges = list(map(astuple, self._cluster.long_ranges(spec.options.published_ports)))
        record = DockerRecord(spec.handle, str(spec.directory), address, image, long_ranges=ranges)
        self._records.save(record)

    def _addresses(self) -> set[str]:
        records = (self._records.load(handle) for handle in self._records.handles())
        return {record.address for record in records if record is not None}

    async def create(self, spec: ContainerSpec) -> None:
        record = self._records.load(spec.handle)
        if record is None:
            raise BackendError(f"container {spec.handle} has not been prepared")
        if record.start_called:
            return
        root, secrets_dir = self._images.resolve_rootfs(spec.rootfs), self._secrets_dir(spec.handle)
        dns_server = "" if record.is_off_bridge else self._cluster.dns_server
        owner = await self._network_owner(spec)
        spec = (
            resolver.with_shared_file(spec, _backend_dir(owner), _backend_dir(record))
            if owner
            else spec
        )
        engine_spec = await asyncio.to_thread(
            set_up_container, spec, root, _backend_dir(record), secrets_dir, dns_server
        )
        pins = self._pins_dir(spec.handle)
        mounts = await asyncio.to_thread(pinned_mounts.pin, pins, engine_spec.options.mounts)
        bypassing = [PublishedRange(*each) for each in record.long_ranges]
        ports = [each for each in spec.options.published_ports if each not in bypassing]
        engine_spec = replace(
            engine_spec, options=replace(engine_spec.options, mounts=mounts, published_ports=ports)
        )
        image = await self._images.provide(spec.rootfs, spec.rootfs_base)
        dns = resolver.engine_settings(dns_server) if dns_server else self._services.resolver()
        parts = description.ContainerParts(
            image, record.address, "init" in self._capabilities.options, dns, self._network.gateway
        )
        if record.is_off_bridge:
            parts = replace(parts, resolver={}, network_owner=owner.container if owner else "")
        parts = replace(parts, cgroup_parent=self._parent_cgroup.name)
        config = description.container(engine_spec, parts, self.names, self._settings)
        container = await self._create_container(spec.handle, config)
        record = replace(
            record,
            image=image,
            container=container,
            is_terminal=spec.options.terminal,
            has_log=not spec.options.discard_output,
            secret_files=[file.path for file in spec.secret_files],
            has_secret_variables=bool(spec.secret_variables),
            udp_ranges=[astuple(each) for each in ports if each.udp],
        )
        self._records.save(record)
        await self._follow_output(record)

    async def _network_owner(self, spec: ContainerSpec) -> DockerRecord | None:
        if spec.options.network_mode is not NetworkMode.SHARED:
            return None
        try:
            return await self._require_running(spec.options.network_owner)
        except BackendError as error:
            raise BackendError(f"cannot share another container's network: {error}") from None

    async def _create_container(self, handle: str, config: object) -> str:
        """Create the container and return its Docker ID.

        An agent that died during this step may have left a container with an outdated
        configuration, so an existing container is removed first.
        """
        name = {"name": self.names.container(handle)}
        while True:
            if not await self._remove(handle):
                raise BackendError(
                    f"a Docker container named {name['name']} exists but does not belong to this"
                    " cell: rename it"
                )
            try:
                created = await self._engine.post("/containers/create", name, config)
            except DockerApiError as rejection:
                if rejection.status != 409:
                    raise explain_error(str(rejection)) from None
            else:
                return str(created["Id"])

    async def start(self, handle: str) -> ContainerStatus:
        await self._follow_output(self._require_unstarted(handle))
        run_id = await daemon.run_id(self._engine)
        record = self._require_unstarted(handle)  # another call may have overtaken this one
        record = replace(record, start_called=True, boot_id=daemon.boot_id(), daemon=run_id)
        self._records.save(record)
        try:
            await self._engine.post(f"/containers/{record.container}/start")
        except DockerApiError as rejection:
            raise explain_error(str(rejection)) from None
        with suppress(BackendError, OSError):  # it runs; `repair_host` retries, and reports errors
            await self._cluster.connect(record)
        status = await self.inspect(handle)
        assert status is not None, f"{handle} was destroyed while it was starting"
        return status

    def _require_unstarted(self, handle: str) -> DockerRecord:
        record = self._records.load(handle)
        if record is None or not record.container:
            raise BackendError(f"container {handle} has not been created")
        if record.start_called:
            raise BackendError(
                f"container {handle} has already been started and cannot start twice"
            )
        return record

    async def inspect(self, handle: str) -> ContainerStatus | None:
        record = self._records.load(handle)
        if record is None:
            return None
        known = ContainerStatus(handle, ContainerState.PREPARED, address=record.address)
        if not record.start_called:
            return known
        if not record.ended:
            found = await self._engine.find(f"/containers/{record.container}/json")
            state = found["State"] if found else {"Status": "removed"}
            if state["Status"] == "created":
                return known
            if state["Status"] in ("running", "paused"):
                return replace(known, state=ContainerState.RUNNING, pid=int(state["Pid"]))
            record = replace(record, ended=await self._read_exit(record, state))
            if self._records.load(handle) is not None:  # not destroyed meanwhile
                self._records.save(record)
        if record.exit is None:
            return replace(known, state=ContainerState.LOST)
        return replace(known, state=ContainerState.EXITED, exit=record.exit)

    async def _read_exit(self, record: DockerRecord, state: Mapping[str, Any]) -> Sequence[int]:
        """Return the container's exit status and OOM flag, in the format of `DockerRecord.ended`.

        Return `_LOST` if the container was removed, its standard input was truncated, or a restart
        of the host or of dockerd stopped it.
        """
        if state["Status"] == "removed" or record.boot_id != daemon.boot_id():
            return _LOST
        if standard_input.is_truncated(_backend_dir(record)):
            return _LOST
        is_same = record.daemon == await daemon.run_id(self._engine)
        if not is_same and not await daemon.has_live_restore(self._engine):
            return _LOST
        status = state["ExitCode"]
        # A process that exited with 0 was not OOM-killed, even if one of its children was.
        return status, int(status != 0 and state["OOMKilled"])

    async def wait(self, handle: str) -> ContainerStatus:
        while True:
            changed = self._watch.next_change(handle)
            with suppress(DockerNoResponseError, TimeoutError):  # dockerd is unavailable
                status = await self.inspect(handle)
                if status is None:
                    return ContainerStatus(handle, ContainerState.LOST)
                if status.state in (ContainerState.EXITED, ContainerState.LOST):
                    if keeper := self._keepers.get(handle):
                        await keeper.complete()
                    return status
            with suppress(TimeoutError):
                await asyncio.wait_for(changed.wait(), _POLL_EVERY_S)

    async def signal(self, handle: str, signal: str) -> None:
        record = self._records.load(handle)
        if record is None or not record.start_called or record.ended:
            return
        try:
            path = f"/containers/{record.container}/kill"
            await self._engine.post(path, {"signal": signal})
        except DockerApiError as rejection:
            if rejection.status not in (404, 409):  # the container has exited
                raise

    async def renew_secrets(self, handle: str, files: Sequence[SecretFile]) -> bool:
        record = self._records.load(handle)
        if record is None:
            return False
        return secret_files.renew(self._secrets_dir(handle), record.secret_files, files)

    def _secrets_dir(self, handle: str) -> Path:
        return self._settings.run_dir / f"docker-{self.names.short}" / handle

    def _pins_dir(self, handle: str) -> Path:
        """Return the directory in which `pinned_mounts` bind-mounts the container's subpaths.

        It must not be below `_secrets_dir`, which is deleted recursively.
        """
        return self._settings.run_dir / f"docker-{self.names.short}-mounts" / handle

    async def reopen_log(self, handle: str) -> None:
        if keeper := self._keepers.get(handle):
            keeper.reopen()

    # --- access to a container ---

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        record = await self._require_running(handle)
        argv = _with_secrets(record, argv)
        return await execution.run(self._engine, record.container, argv, env, timeout_s)

    async def start_exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], streams: StandardStreams
    ) -> execution.DockerExecProcess:
        return await self.start_exec_as(handle, argv, env, streams, ExecOverrides())

    async def start_exec_as(
        self,
        handle: str,
        argv: Sequence[str],
        env: Mapping[str, str],
        streams: StandardStreams,
        overrides: ExecOverrides,
    ) -> execution.DockerExecProcess:
        record = await self._require_running(handle)
        argv, markers_dir = _with_secrets(record, argv), _exec_markers_dir(record)
        return await execution.start_interactive(
            self._engine, record.container, argv, env, streams, markers_dir, overrides=overrides
        )

    async def attach(
        self, handle: str, streams: StandardStreams
    ) -> standard_input.DockerAttachedInput:
        record = await self._require_running(handle)
        return await standard_input.attach(
            self._engine, record.container, _backend_dir(record), streams, lambda: self.wait(handle)
        )

    async def awaits_input(self, handle: str) -> bool:
        record = self._records.load(handle)
        return record is not None and standard_input.is_waiting(_backend_dir(record))

    async def usage(self, handles: Collection[str]) -> Mapping[str, Usage]:
        measured = await asyncio.gather(*(self._usage(handle) for handle in handles))
        return {
            handle: each for handle, each in zip(handles, measured, strict=True) if each is not None
        }

    async def _usage(self, handle: str) -> Usage | None:
        record = self._records.load(handle)
        if record is None or not record.start_called or record.ended:
            return None
        path = f"/containers/{record.container}/stats"
        async with self._stats_semaphore:
            stats = await self._engine.find(path, {"stream": "0", "one-shot": "1"})
        return usage.parse_usage(stats) if stats else None

    async def written_mb(self, handle: str) -> int:
        record = self._records.load(handle)
        if record is None or not record.container:
            return 0
        found = await self._engine.find(f"/containers/{record.container}/json", {"size": "1"})
        return int(found.get("SizeRw", 0)) // 1024**2 if found else 0

    async def open_files(self, handle: str) -> FileAccess:
        record = await self._require_running(handle)
        found = await self._engine.find(f"/containers/{record.container}/json")
        pid = found["State"]["Pid"] if found else 0
        access = open_access(pid, found["Config"]["WorkingDir"] or "/") if pid else None
        if access is None:
            raise BackendError(f"container {handle} has just exited")
        return access

    async def _require_running(self, handle: str) -> DockerRecord:
        record = self._records.load(handle)
        status = await self.inspect(handle)
        if record is None or status is None or status.state is not ContainerState.RUNNING:
            raise BackendError(f"container {handle} is not running")
        return record

    async def read_file(self, handle: str, path: str, bytes_max: int) -> bytes | None:
        record = self._records.load(handle)
        if record is None or not record.container:
            raise BackendError(f"cannot read {path}: container {handle} does not exist")
        return await files.read_beginning(self._engine, record.container, path, bytes_max)

    async def copy_directory(self, handle: str, path: str, to: Path) -> None:
        record = self._records.load(handle)
        if record is not None and record.container:
            await files.copy_directory(self._engine, record.container, path, to)

    # --- removal ---

    async def destroy(self, handle: str) -> None:
        record = self._records.load(handle)
        await self._remove(handle, was_started=record is not None and record.start_called)
        secret_files.remove(self._secrets_dir(handle))
        pinned_mounts.release(self._pins_dir(handle))
        if record is None:
            self._records.forget(handle)
            return
        if keeper := self._keepers.pop(handle, None):
            with suppress(TimeoutError):
                await asyncio.wait_for(keeper.complete(), _OUTPUT_DRAIN_S)
            await keeper.close()
        await asyncio.to_thread(shutil.rmtree, _backend_dir(record), ignore_errors=True)
        self._records.forget(handle)
        self._network.mark_unused(record.address)
        await self._cluster.disconnect(handle)

    async def _remove(self, handle: str, *, was_started: bool = False) -> bool:
        """Kill and remove one of this cell's containers, with its anonymous volumes.

        Return False, and remove nothing, if the container with that name has another owner.
        """
        path, was_running = f"/containers/{self.names.container(handle)}", False
        while (found := await self._engine.find(f"{path}/json")) is not None:
            if not self.names.is_owned(found["Config"]["Labels"]):
                return False
            was_running |= found["State"]["Running"]
            try:
                await self._engine.delete(f"/containers/{found['Id']}", {"force": "1", "v": "1"})
            except DockerApiError as rejection:
                if rejection.status != 409:  # removal is already in progress
                    raise
                await asyncio.sleep(_PAUSE_S)
        if was_started and not was_running:
            await self._network.release(self.names.container(handle))
        return True

    async def _follow_output(self, record: DockerRecord) -> None:
        if record.has_log:
            await self._ensure_log_keeper(record).ready()

    def _ensure_log_keeper(self, record: DockerRecord) -> LogKeeper:
        keeper = self._keepers.get(record.handle)
        if keeper is None or keeper.container != record.container:
            source = LogSource(record.handle, record.container, is_terminal=record.is_terminal)
            backend_dir = _backend_dir(record)
            keeper = LogKeeper(
                self._engine, self._watch, source, Path(record.directory), backend_dir
            )
            self._keepers[record.handle] = keeper
        return keeper


def _backend_dir(record: DockerRecord) -> Path:
    """Return the directory that holds all of the backend's files for a container except the log."""
    return Path(record.directory) / "docker"


def _exec_markers_dir(record: DockerRecord) -> Path:
    return _backend_dir(record) / "running"


def _with_secrets(record: DockerRecord, argv: Sequence[str]) -> Sequence[str]:
    return secret_environment.wrap_command(argv) if record.has_secret_variables else argv

"""The interface between a cell and a container backend.

The cell calls the lifecycle methods in this order:

    prepare -> create -> start -> (wait) -> destroy

The cell agent can crash at any point, and the next agent may repeat a call. A repeated call must
pick up whatever the first call left behind.

- `prepare` sets up every resource that might be unavailable, such as the root file system and the
  network. It runs before the BBS grants a task's start, so a failure here does not use up the task.
- `create` creates the container without starting its process. Its spec is authoritative: the
  environment includes values that were unknown during `prepare`, such as the container's address
  and a task's fencing token. The two specs are otherwise identical.
- `start` starts the container's main process. It is called at most once per handle: the cell
  records its intent first, and after a crash it calls `inspect` instead of starting again.
- `destroy` stops all processes and removes all resources. It returns only when no process of the
  container can run any more. It is safe to call with a handle that never existed.

Containers outlive the agent: neither closing a backend nor killing the agent stops a container,
and the backend retains exit statuses until `destroy`. The backend stores each container's files in
`ContainerSpec.directory`, and touches only resources that carry its owner's labels. Backends know
nothing about tasks, LRPs or the BBS.

The protocols after `ContainerBackend`, and those in `diegod.contracts.exec`, are optional.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import NamedTuple, Protocol, runtime_checkable

#: The PATH of a container whose definition does not set one.
DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


#: The Linux capabilities that a container has by default: Docker's default set without MKNOD (no
#: new device nodes) and NET_RAW (no forged packets to other containers on the same network).
DEFAULT_CAPABILITIES = (
    *("AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "NET_BIND_SERVICE"),
    *("SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"),
)


class BackendError(Exception):
    """A backend operation failed. The message is shown to users: one line, what failed and why."""


class RootfsNotFound(BackendError):  # noqa: N818 - the name describes the error
    """The requested root file system does not exist on this cell."""


class ProgramNotFound(BackendError):  # noqa: N818
    """The command does not exist in the container. No process was started."""


class ProgramNotExecutable(BackendError):  # noqa: N818
    """The file exists but lacks execute permission or is not an executable. Nothing was started."""


@dataclass(frozen=True)
class HostFacts:
    """The settings of the machine that concern every backend."""

    backend_name: str  # the backend's name in `[cell] backends`
    run_dir: Path  # for state that must not survive a reboot; other cells and backends share it
    address: str  # the address at which other machines reach this host
    container_subnet: str = ""  # `[cell] container_subnet`; only one backend of a cell can use it


@dataclass(frozen=True)
class Owner:
    """The cell that owns a set of containers. Cells on one host never touch each other's."""

    cluster_id: str
    cell_id: str
    #: A cell sets it in the owner that it passes to a backend's factory.
    host: HostFacts | None = field(default=None, compare=False, repr=False)


@dataclass(frozen=True)
class PortSpec:
    """A container port that is published on the host."""

    name: str  # the port's name in the definition
    container_port: int  # the port that the process listens on
    host_port: int  # chosen by the cell, unique on the host
    udp: bool = False  # publish UDP as well as TCP


@dataclass(frozen=True)
class PublishedRange:
    """Consecutive ports of the host that are forwarded to as many ports of a container."""

    host_port: int  # the first one
    container_port: int  # the first one
    count: int = 1
    udp: bool = False  # UDP instead of TCP
    host_ip: str = ""  # the only address to listen on; "" means all. IPv6 is used only with TCP

    @property
    def host_ports(self) -> range:
        return range(self.host_port, self.host_port + self.count)


class NetworkMode(Enum):
    """The network namespace of a container. Only BRIDGE has ports to forward."""

    BRIDGE = "bridge"  # its own, with an address on the backend's bridge
    HOST = "host"  # the host's, with the host's name files; its address is 127.0.0.1
    NONE = "none"  # its own, with only a loopback interface; its address is ""
    SHARED = "shared"  # that of another container, with its name files; its address is ""


@dataclass(frozen=True)
class Limits:
    """The resource limits of a container."""

    memory_mb: int
    cpu_weight: int  # relative CPU share, 1–100
    max_pids: int  # maximum number of processes and threads
    disk_mb: int


@dataclass(frozen=True)
class Mount:
    """A host directory or a tmpfs that is mounted into a container."""

    path: str  # the mount point in the container; created if it does not exist
    source: Path | None = None  # a host path, which the backend never removes; None for a tmpfs
    read_only: bool = False
    #: `source` does not exist yet. The backend must create it atomically, as a copy of whatever the
    #: root file system contains at `path`.
    is_new: bool = False
    #: The size of a tmpfs. Its content counts toward the container's memory limit.
    size_mb: int = 0  # 0 means that only the container's memory limit applies
    mode: int = 0o1777  # the permissions of a tmpfs
    executable: bool = False  # whether files in a tmpfs can be executed
    #: Mount only this directory or regular file below `source`. Containers can write to `source`,
    #: so the backend must open the path with `diegod.rootfs.subpaths`, and mount that descriptor.
    subpath: str = ""
    create_subpath: bool = False  # create `subpath` as a directory if it does not exist
    no_copy: bool = False  # with `is_new`: create `source` empty. A `subpath` implies this
    #: If `source` is an empty directory, copy into it what the root file system contains at `path`.
    fill_if_empty: bool = False
    #: `source` is /proc/self/fd/N of the cell. Mount that descriptor, and never the path behind it.
    is_descriptor: bool = False
    #: With `is_descriptor`: mounts inside this one, by relative path. One without a source hides
    #: its path. Apply them with `diegod.rootfs.inner_mounts` before anything else is mounted.
    inner: Sequence["Mount"] = ()
    uid: int = 0  # the owner of a tmpfs, as an ID in the container
    gid: int = 0  # the group of a tmpfs, as an ID in the container
    #: If the directory is empty after any copy and belongs to root, give it to the container's user
    #: and group. `diegod.rootfs.volume_owner` implements this.
    chown_if_empty: bool = False
    #: Directories in this mount, by relative path, that the image declares with `VOLUME`. Create
    #: each, and fill it from the image if it is empty, with `diegod.rootfs.image_volumes`.
    image_volumes: Sequence[str] = ()


@dataclass(frozen=True)
class Device:
    """A device of the host, or a directory of devices, that a container may use."""

    host_path: str
    path: str  # the path in the container
    permissions: str = "rwm"  # any of r (read), w (write) and m (mknod)


class Destination(NamedTuple):
    """A set of allowed egress destinations. Each field is an inclusive (first, last) range."""

    protocols: tuple[int, int]  # IP protocol numbers: 1 is ICMP, 6 is TCP, 17 is UDP
    addresses: tuple[int, int]  # as integers; IPv4, except in `egress_ipv6`
    ports: tuple[int, int]  # the full range for protocols other than TCP and UDP


@dataclass(frozen=True)
class ContainerOptions:
    """Optional container settings. The defaults follow Docker's.

    A backend lists the fields that it supports in `Capabilities.options`.
    """

    init: bool = True  # run a small init process that forwards signals and reaps orphans
    read_only_root: bool = False  # mount the root file system read-only
    shm_mb: int = 64  # the size of /dev/shm
    #: Resource limits by lower-case setrlimit name, such as "nofile". Each value sets both the soft
    #: and the hard limit; -1 means unlimited.
    ulimits: Mapping[str, int] = field(default_factory=dict)
    #: Supplementary groups: names from the root file system's /etc/group, or numeric IDs.
    groups: Sequence[str] = ()
    #: Linux capabilities to add, such as NET_ADMIN. Reject those that the cell does not allow.
    add_capabilities: Sequence[str] = ()
    drop_capabilities: Sequence[str] = ()  # Linux capabilities to drop; ALL drops every one
    #: Use a user namespace, so that root in the container is an unprivileged user on the host.
    #: Never set for a backend that does not support it.
    user_namespace: bool = False
    #: The only destinations that the container may connect to, apart from DNS servers. The ranges
    #: do not overlap. Traffic to a port published by a cell is matched by that cell's address.
    #: None means the backend's default policy. Never set for a backend that does not support it.
    egress: Sequence[Destination] | None = None
    cpu_percent: int = 0  # hard CPU limit as a percentage of one core; 0 means unlimited
    swap_mb: int = 0  # swap allowed on top of the memory limit, if the host has swap accounting
    #: Keep stdin open for a client (see `contracts.exec.SupportsAttach`); otherwise stdin is empty.
    #: Never set for a backend that does not support it.
    standard_input: bool = False
    #: Connect all three standard streams to one terminal. Never set for a backend that does not
    #: support it.
    terminal: bool = False
    #: Anonymous volumes: directories for heavy writing, which stay writable with a read-only root.
    #: Each starts as a copy of that path in the root file system and is removed with the container.
    volumes: Sequence[str] = ()
    #: Host directories and tmpfs mounts. A mount replaces an entry of `volumes` with the same path.
    mounts: Sequence[Mount] = ()
    #: Hard limits for some names in `ulimits`, whose values are then only the soft limits.
    hard_ulimits: Mapping[str, int] = field(default_factory=dict, kw_only=True)
    #: From 0 to 1000. When memory runs out, processes with a higher value are killed first.
    oom_score_adj: int = field(default=0, kw_only=True)
    #: Capabilities that an admin has granted to this container's domain. Allow them in
    #: `add_capabilities`, in addition to those that the backend's settings allow. ALL allows all.
    granted_capabilities: Sequence[str] = ()
    #: Give the container all capabilities and all devices, a writable /sys, and no seccomp filter.
    #: The cell has checked the permission. Never set for a backend that does not support it.
    privileged: bool = False
    #: Do not set `no_new_privs`, so that setuid files and file capabilities take effect.
    allow_new_privileges: bool = False
    #: The cell has checked the permission. Never set for a backend that does not support it.
    devices: Sequence[Device] = ()
    #: Kernel parameters of the container's own namespaces, by their names with dots. Never set for
    #: a backend that does not support it.
    sysctls: Mapping[str, str] = field(default_factory=dict)
    #: Ports that the backend forwards in addition to `ContainerSpec.ports`. Raise BackendError if
    #: one is in use on the host. Never set for a backend that does not support it.
    published_ports: Sequence[PublishedRange] = ()
    #: The cell has checked the permission for HOST. Never set for a backend without support for it.
    network_mode: NetworkMode = NetworkMode.BRIDGE
    #: With SHARED: the handle of a running container of this backend. When that container is
    #: destroyed, this one must lose its connection to the bridge.
    network_owner: str = ""
    #: If `egress` is set: the only IPv6 destinations, for a backend whose containers have IPv6.
    egress_ipv6: Sequence[Destination] = ()
    #: Fail fallocate(2) with EOPNOTSUPP, because it can fill a disk faster than the cell can react.
    deny_preallocation: bool = field(default=False, kw_only=True)
    #: Store the main process's output nowhere. Never set for a backend that does not support it.
    discard_output: bool = field(default=False, kw_only=True)


@dataclass(frozen=True)
class SecretFile:
    """A read-only file in the container whose content must never be written to disk."""

    path: str  # an absolute path in the container; missing parent directories are created
    content: bytes = field(repr=False)
    mode: int = 0o400
    owner: str = ""  # same format as `ContainerSpec.user`; "" means the container's user


@dataclass(frozen=True)
class ContainerSpec:
    """Everything that a backend needs to create one container."""

    #: The container's ID: at most 128 bytes of [A-Za-z0-9_.-], unique on the cell and never reused.
    handle: str
    owner: Owner
    directory: Path  # an existing directory for the backend's files about this container
    rootfs: str  # preloaded:NAME or dir:/PATH
    argv: Sequence[str]  # the command and its arguments
    env: Mapping[str, str]
    working_dir: str  # "" means "/"
    user: str  # NAME or UID, optionally followed by :GROUP or :GID; "" means the container's root
    hostname: str  # "" only with the network of the host or of another container: use that one's
    limits: Limits
    ports: Sequence[PortSpec] = ()
    #: Informational labels for operators: kind, guid, and the instance index or task attempt.
    labels: Mapping[str, str] = field(default_factory=dict)
    options: ContainerOptions = ContainerOptions()
    #: The names in `env` whose values must never be written to disk.
    secret_variables: frozenset[str] = frozenset()
    secret_files: Sequence[SecretFile] = ()
    #: Additional lines for /etc/hosts, as (name, address). The address is an IP address,
    #: `contracts.network.OWN_ADDRESS` or `contracts.network.HOST_GATEWAY`.
    extra_hosts: Sequence[tuple[str, str]] = ()
    #: A directory that the root file system was cloned from with hard links. A backend that copies
    #: root file systems can copy that one once, and then only the differences. Others ignore it.
    rootfs_base: Path | None = None


class ContainerState(Enum):
    """The lifecycle state of a container."""

    PREPARED = "prepared"  # prepared or created; the process has not been started
    RUNNING = "running"
    EXITED = "exited"  # the process has exited and its exit status is known
    LOST = "lost"  # the process is gone and its exit status is unknown


@dataclass(frozen=True)
class Exit:
    """The outcome of a container's main process."""

    status: int  # 0–255; 128+n if it was killed by signal n
    oom_killed: bool = False  # it was killed for exceeding the memory limit


@dataclass(frozen=True)
class ContainerStatus:
    """The observed state of one container."""

    handle: str
    state: ContainerState
    pid: int = 0  # the host PID of the main process or its init; 0 unless RUNNING
    address: str = ""  # the IP address of its ports; 127.0.0.1 without a network namespace
    exit: Exit | None = None  # set if and only if the state is EXITED


@dataclass(frozen=True)
class Capabilities:
    """The features that a backend supports. The cell checks them before it sends a spec."""

    isolation: str  # shown to users: "namespaces, cgroups, …" or "none: plain processes"
    #: Whether each container has its own network. If False, `container_port` is only a request and
    #: the process must listen on $PORT.
    network_namespace: bool
    rootfs: bool  # if False, processes run in the host's file system
    limits: bool  # whether `Limits` are enforced
    #: The supported fields of `ContainerOptions`. The backend accepts and ignores the others.
    options: frozenset[str] = frozenset()
    #: The supported secret fields of `ContainerSpec`: "secret_variables", "secret_files". The cell
    #: never sends a spec that uses an unsupported one.
    secrets: frozenset[str] = frozenset()
    #: Whether processes can run as a user other than the container's root. If False, the cell
    #: rejects workloads that set a user.
    users: bool = True
    #: The self-test command, which the cell runs once before it accepts workloads. It must exit
    #: with status 0 in almost any root file system.
    trial: Sequence[str] = ("true",)
    #: The supported features of `Mount`: "subpath", "no_copy", "descriptor", and "tmpfs_access"
    #: (`uid`, `gid` and `read_only` of a tmpfs). The cell never sends an unsupported one.
    #: A backend without "chown_if_empty" or "image_volumes" ignores that field.
    mounts: frozenset[str] = frozenset()
    #: The capabilities that a container may have without a grant, or ALL. If it is empty, the
    #: cluster places workloads without checking their capabilities.
    allowed_capabilities: frozenset[str] = frozenset()
    #: With "network_mode" in `options`: the supported modes.
    network_modes: frozenset[NetworkMode] = frozenset(NetworkMode)
    #: The memory that the backend's own processes take from each container's limit. The brain
    #: places a workload on the backend only if its limit is higher.
    memory_overhead_mb: int = 0
    #: Whether a cell can have this backend twice, under two names, as with a subclass.
    shares_cell: bool = False
    #: The host's directories and sockets that control its containers, outside the cell's own. No
    #: workload may mount them. The cell reads this before `open`.
    own_paths: Sequence[str] = ()
    #: Whether a lock on a mounted file excludes other containers. A backend that gives each
    #: container its own kernel sets False, and the cluster then admits one writer for each volume.
    shared_file_locks: bool = True


@dataclass(frozen=True)
class Finding:
    """A problem or notice about this host, shown by `diegod doctor`."""

    what: str  # the condition that was found
    why: str  # its consequence
    cure: str  # the fix: a command or an instruction
    hinders: bool = True  # if False, this is only a notice and the backend still works


@dataclass(frozen=True)
class ExecResult:
    """The result of `ContainerBackend.exec`."""

    status: int  # the exit status
    output: bytes  # stdout and stderr combined, at most 64 KiB


class ContainerBackend(Protocol):
    """The methods that every backend implements. They raise `BackendError` on failure."""

    @property
    def capabilities(self) -> Capabilities:
        """Return the features that this backend supports."""

    async def open(self) -> None:
        """Locate the required tools and create shared resources (bridge, tables, supervisor).

        Raise BackendError if this host cannot run containers. The message must give the one action
        that fixes the problem.
        """

    async def rootfs_providers(self) -> Sequence[str]:
        """Return the root file systems that a spec can use on this cell.

        Each entry is a name such as "preloaded:busybox", or "dir" for any directory.
        """

    async def prepare(self, spec: ContainerSpec) -> None:
        """Set up the container's root file system, network and other resources. Idempotent.

        Raise RootfsNotFound if `spec.rootfs` does not exist on this cell.
        """

    async def create(self, spec: ContainerSpec) -> None:
        """Create the container without starting its process. Idempotent.

        Use the environment of this spec, not of the spec that was passed to `prepare`.
        """

    async def start(self, handle: str) -> ContainerStatus:
        """Start the main process and return the container's status.

        Raise BackendError if this handle has been started before. If the command cannot be run,
        raise ProgramNotFound or ProgramNotExecutable, either here or from `create`.
        """

    async def inspect(self, handle: str) -> ContainerStatus | None:
        """Return the container's current status, or None if no trace of it exists.

        Read the status from the host, not from memory. Trust a recorded PID only if the process's
        start time and the host's boot ID match those recorded with it.
        """

    async def wait(self, handle: str) -> ContainerStatus:
        """Wait until the container is EXITED or LOST, and return its status.

        The log must be complete when this returns. Several callers may wait at once. Destroying the
        container also ends the wait.
        """

    async def signal(self, handle: str, signal: str) -> None:
        """Send a signal (TERM, KILL, RTMIN+3, …) to the main process. Do nothing if it exited."""

    async def destroy(self, handle: str) -> None:
        """Stop the container and remove everything except its log, which the cell manages."""

    async def exec(
        self, handle: str, argv: Sequence[str], env: Mapping[str, str], timeout_s: float
    ) -> ExecResult:
        """Run an additional command in the container and return its exit status and output.

        If it runs for longer than `timeout_s`, kill it and raise TimeoutError.
        """

    async def read_file(self, handle: str, path: str, bytes_max: int) -> bytes | None:
        """Return the first `bytes_max` bytes of the file at the absolute `path` in the container.

        Return None if the path is not a regular file. This must work until `destroy`, even after
        the process has exited. The container controls the path, so never block on a FIFO or a
        device, and never follow a symbolic link to a file that the container could not read itself.

        Raise BackendError if the container does not exist.
        """

    async def handles(self) -> Sequence[str]:
        """Return the handle of each container of this owner that has any resource on this host."""

    async def sweep(self) -> None:
        """Remove all containers of this owner and the shared resources that `open` created."""

    async def close(self) -> None:
        """Release this object's resources. Leave containers and their monitors running."""


@runtime_checkable
class ReopensLog(Protocol):
    """Optional: log rotation. Without it, a container's log stays in a single file."""

    async def reopen_log(self, handle: str) -> None:
        """Switch to a new LOG_FILE between two records, and return when the switch is complete.

        The cell creates a hard link to the current file first, and repeats the call if it does not
        know the outcome. Therefore never replace a file that has only one link. Do nothing if the
        process has exited.
        """


@runtime_checkable
class LimitsTotalMemory(Protocol):
    """Optional: protect the host from containers whose limits add up to more than its memory."""

    async def limit_total_memory(self, memory_mb: int) -> None:
        """Limit the memory of all this owner's containers together. Raises BackendError.

        The cell calls it once after `open`, before it creates a container.
        """


@runtime_checkable
class RenewsSecrets(Protocol):
    """Optional: live secret updates. Without it, a container keeps its initial secrets."""

    async def renew_secrets(self, handle: str, files: Sequence[SecretFile]) -> bool:
        """Replace the content of the container's secret files. Skip files that it does not have.

        Return True if any file changed, or False if all were already up to date.
        """


@runtime_checkable
class RepairsHost(Protocol):
    """Optional: repair host state that other software can break, such as firewall rules."""

    async def repair_host(self, report: Callable[[str], None]) -> None:
        """Monitor the host and restore the backend's own resources for as long as it is open.

        Do not change resources that belong to other software. For each problem, call `report` with
        one sentence about the problem and the action taken; it appears in the cell's record.
        """


@dataclass(frozen=True)
class ServiceNetwork:
    """The network that a backend's containers share with their host."""

    address: str  # the host's IP address as seen from the containers
    name_servers: Sequence[str] = ()  # upstream DNS servers; empty means the host's own


#: DNS queries over UDP that a backend lets one container send to `ServicePorts.name_port` each
#: second, and as one burst. The DNS server has capacity for all of them to go unanswered.
DNS_QUERIES_PER_S_MAX = 1000


@dataclass(frozen=True)
class ServicePorts:
    """The ports of the cell's service proxy and DNS server, at `ServiceNetwork.address`."""

    network: str  # the range of the services' virtual IPs
    proxy_port: int  # the proxy detects each connection's original destination automatically
    name_port: int  # the DNS server, over both UDP and TCP


@dataclass(frozen=True)
class UdpPort:
    """A UDP port at a virtual IP, and the instances that receive its traffic."""

    address: str  # the virtual IP
    port: int
    targets: tuple[tuple[str, int], ...]  # each instance's address and port; empty means closed


@runtime_checkable
class SupportsServiceRouting(Protocol):
    """Optional: service discovery for containers that have their own network."""

    def service_network(self) -> ServiceNetwork:
        """Return the network that the containers share with the host. Called after `open`."""

    async def configure_service_routing(self, ports: ServicePorts | None) -> None:
        """Redirect traffic for virtual IPs to the proxy, and DNS queries to this host.

        The rules must survive an agent restart. If `ports` is None, remove them.
        """


@runtime_checkable
class SupportsUdpForwarding(Protocol):
    """Optional addition to `SupportsServiceRouting`: UDP, which the proxy does not handle."""

    async def set_udp_forwarding(self, ports: Sequence[UdpPort]) -> None:
        """Replace all UDP forwarding rules with `ports`. The rules must survive an agent restart.

        If an instance has been removed from the targets, move its flows to another instance.
        """

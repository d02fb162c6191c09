"""The `Client` class: one connection to a cluster, and the operations available on it."""

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Self

from diegod.client.access_logs import AccessLogs
from diegod.client.apps import Apps
from diegod.client.audit import Audit
from diegod.client.backups import OffsiteBackups
from diegod.client.brains import Brains
from diegod.client.cells import Cells
from diegod.client.connect import Connection, connect
from diegod.client.credentials import UserCredentials
from diegod.client.databases import DatabaseRecords
from diegod.client.disks import Disks
from diegod.client.domains import Domains
from diegod.client.forwarded_connection import ForwardedConnection
from diegod.client.git import GitRepositories
from diegod.client.history import MetricsHistory
from diegod.client.images import ClusterImages
from diegod.client.imported_images import ImportedImages
from diegod.client.ingress import Ingress
from diegod.client.interfaces import begun_within
from diegod.client.logs import ArrayLogs, Logs, list_logs
from diegod.client.lrps import Lrps
from diegod.client.machines import Machines
from diegod.client.members import Members
from diegod.client.read_cache import ReadCache
from diegod.client.registries import Registries
from diegod.client.remote_program import RemoteProgram
from diegod.client.schedules import Schedules
from diegod.client.secrets import Secrets
from diegod.client.settings import ClusterWideSettings
from diegod.client.stories import Stories
from diegod.client.tasks import Tasks
from diegod.client.users import Users
from diegod.client.volumes import Volumes
from diegod.config.contexts import ClusterTarget, TlsFiles, resolve
from diegod.models.logs.period import LogPeriod
from diegod.rpc.methods.cluster import ClusterApi
from diegod.v1 import cluster_pb2, problem_pb2, record_pb2, stream_pb2
from diegod.v1.container_pb2 import ExecBeginning, FileTransfer, PortForward
from diegod.v1.event_pb2 import WatchReply, WatchRequest
from diegod.world import Ids, RandomIds
from diegod.world.concurrent_calls import ConcurrentCalls

TIMEOUT_S = 10.0  # the default timeout of each call of `diegod.client`


class Client:
    """A client for one cluster. Use it as an async context manager, or call `close`.

    Operations are grouped by resource in the attributes `tasks`, `lrps`, `schedules`, `domains`,
    `cells`, `disks`, `images`, `imported_images`, `registries`, `secrets`, `volumes`, `users`,
    `audit`, `credentials`, `machines`, `members`, `ingress`, `brains`, `stories`, `apps`, `git`
    and `databases`.
    """

    def __init__(
        self,
        addresses: Sequence[str],
        tls_dir: Path | str,
        *,
        domain: str = "",
        timeout_s: float = TIMEOUT_S,
    ) -> None:
        """Create a client for the BBS members at `addresses`, without connecting yet.

        `tls_dir` must contain ca.crt, user.crt and user.key. `timeout_s` limits each call. Raise
        SecurityError if the files cannot be used.
        """
        files = TlsFiles.of_user(Path(tls_dir))
        target = ClusterTarget(tuple(addresses), files, cluster="", domain=domain, context="")
        self._begin(connect(target), RandomIds(), domain, timeout_s)

    @classmethod
    def from_context(
        cls,
        name: str | None = None,
        *,
        timeout_s: float = TIMEOUT_S,
        environ: Mapping[str, str] | None = None,
    ) -> Self:
        """Create a client for the named context.

        Without a name, use the cluster that DIEGOD_CREDENTIALS or another variable selects, or else
        the current context. `environ` replaces `os.environ`. Raise ContextError if no usable
        cluster is configured, or SecurityError if the certificate cannot be used.
        """
        target = resolve(os.environ if environ is None else environ, name)
        return cls.over(connect(target), domain=target.domain, timeout_s=timeout_s)

    @classmethod
    def over(
        cls,
        connection: Connection,
        *,
        ids: Ids | None = None,
        domain: str = "",
        timeout_s: float = TIMEOUT_S,
    ) -> Self:
        """Create a client that uses an existing connection. `ids` generates its request IDs."""
        client = cls.__new__(cls)
        client._begin(connection, ids or RandomIds(), domain, timeout_s)
        return client

    def with_timeout(self, timeout_s: float) -> Self:
        """Return a client with another timeout on the same connection. Closing one closes both."""
        return self.over(self.connection, ids=self._ids, domain=self.domain, timeout_s=timeout_s)

    def in_domain(self, domain: str) -> Self:
        """Return a client with another default domain on the same connection."""
        return self.over(self.connection, ids=self._ids, domain=domain, timeout_s=self.timeout_s)

    @asynccontextmanager
    async def cached_reads(
        self, prefetch: Callable[[Self], Iterable[Awaitable[object]]] = lambda _: ()
    ) -> AsyncIterator[Self]:
        """Yield a client that reuses the replies of its reads until it writes. Do not poll with it.

        `prefetch` receives that client, and returns the reads to start concurrently. Their errors
        are raised only if the block makes the same calls.
        """
        async with AsyncExitStack() as streams, ConcurrentCalls() as calls:
            cache = ReadCache(self.connection.cluster, calls, streams)
            connection = replace(self.connection, cluster=cache)
            client = self.over(
                connection, ids=self._ids, domain=self.domain, timeout_s=self.timeout_s
            )
            for read in prefetch(client):
                calls.start(read)
            yield client

    def _begin(self, connection: Connection, ids: Ids, domain: str, timeout_s: float) -> None:
        self.connection = connection
        self.domain = domain
        self.timeout_s = timeout_s
        self._ids = ids
        self.tasks = Tasks(connection.cluster, ids, timeout_s)
        self.schedules = Schedules(connection.cluster, ids, timeout_s)
        self.domains = Domains(connection.cluster, ids, timeout_s)
        self.stories = Stories(connection.cluster, timeout_s)
        self.lrps = Lrps(connection.cluster, ids, timeout_s)
        self.apps = Apps(connection.cluster, ids, timeout_s)
        self.git = GitRepositories(connection.cluster, ids, timeout_s)
        self.cells = Cells(connection.cluster, ids, timeout_s)
        self.disks = Disks(connection.cluster, timeout_s)
        self.images = ClusterImages(connection.cluster, timeout_s)
        self.backups = OffsiteBackups(connection.cluster, timeout_s)
        self.registries = Registries(connection.cluster, ids, timeout_s)
        self.settings = ClusterWideSettings(connection.cluster, ids, timeout_s)
        self.users = Users(connection.cluster, ids, timeout_s)
        self.credentials = UserCredentials(connection, ids, timeout_s)
        self.access_logs = AccessLogs(connection.cluster, timeout_s)
        self.history = MetricsHistory(connection.cluster, timeout_s)
        self.audit = Audit(connection.cluster, timeout_s)
        self.secrets = Secrets(connection.cluster, ids, timeout_s)
        self.databases = DatabaseRecords(connection.cluster, ids, timeout_s)
        self.imported_images = ImportedImages(connection.cluster, ids, timeout_s)
        self.volumes = Volumes(connection.cluster, ids, timeout_s)
        self.machines = Machines(connection.cluster, ids, timeout_s)
        self.ingress = Ingress(connection.cluster, timeout_s)
        self.members = Members(connection.cluster, timeout_s)
        self.brains = Brains(connection.cluster, timeout_s)

    def logs(
        self,
        of: record_pb2.Task | record_pb2.ActualLrp | stream_pb2.RetainedLog,
        *,
        follow: bool = False,
        tail_lines: int = 0,
        streams: Sequence[stream_pb2.LogChunk.Stream.ValueType] = (),
        since: float | None = None,
        until: float | None = None,
    ) -> Logs:
        """Return the logs of a task or an instance. They are fetched when you read the result.

        With `follow`, stream them until the container exits. `tail_lines` limits them to the last
        lines. `streams` selects the streams; the default is stdout and stderr. LogChunk.CELL
        contains the cell's own messages about the container. The logs of a task array are those of
        its elements, in order of their indexes. `since` and `until` are Unix times, and filter the
        lines that `tail_lines` selects.
        """
        if isinstance(of, record_pb2.Task) and of.HasField("array"):
            logs_of = partial(
                self.logs,
                follow=follow,
                tail_lines=tail_lines,
                streams=streams,
                since=since,
                until=until,
            )
            return ArrayLogs(partial(self.tasks.elements, of, follow=follow), logs_of)
        request = stream_pb2.ReadLogsRequest(follow=follow, tail_lines=tail_lines, streams=streams)
        LogPeriod.between(since, until).copy_to(request)
        if isinstance(of, record_pb2.Task):
            request.task_guid = of.task_guid
        elif isinstance(of, stream_pb2.RetainedLog):
            request.instance_guid, request.cell_id = of.instance_guid, of.cell_id
            request.listed_domain = of.owner.domain
            request.former_process_guid = of.owner.process_guid
            request.former_index = of.owner.index
        else:
            request.instance_guid = of.instance_guid
            request.cell_id = of.cell_id or of.last_cell_id
            request.former_process_guid, request.former_index = of.process_guid, of.index
        return Logs(self.connection.cluster, request, self.timeout_s)

    async def list_logs(
        self,
        domain: str,
        *,
        lrp_name: str = "",
        app: str = "",
        since: float | None = None,
        until: float | None = None,
    ) -> list[stream_pb2.ListLogsReply]:
        """List each cell's logs of current and former instances, which `logs` can read.

        `since` and `until` are Unix times.
        """
        request = stream_pb2.ListLogsRequest(domain=domain, lrp_name=lrp_name, app=app)
        LogPeriod.between(since, until).copy_to(request)
        return await list_logs(self.connection.cluster, request, self.timeout_s)

    def exec(
        self,
        of: record_pb2.Task | record_pb2.ActualLrp,
        command: Sequence[str],
        *,
        environment: Mapping[str, str] | None = None,
        terminal: tuple[int, int] | None = None,
        user: str = "",
        working_dir: str = "",
        detach: bool = False,
        keep_background: bool = False,
    ) -> RemoteProgram:
        """Run a command in a running container. It starts when you iterate over the result.

        `environment` adds variables. `terminal` is the (columns, rows) of a terminal to allocate;
        without it, the process's standard streams are pipes. `user` and `working_dir` replace those
        of the main process; a cell needs the feature `exec-overrides` for them. With `detach`, the
        result ends once the command has started, and the command continues. With `keep_background`,
        its background processes continue after it has exited.
        """
        begin = ExecBeginning(
            command=command,
            environment=environment or {},
            user=user,
            working_dir=working_dir,
            detach=detach,
            keep_background=keep_background,
        )
        if terminal is not None:
            begin.terminal.columns, begin.terminal.rows = terminal
        return self._remote_program(of, begin)

    def follow_detached(
        self, of: record_pb2.Task | record_pb2.ActualLrp, exec_id: str
    ) -> RemoteProgram:
        """Receive the recent output and the exit status of a detached command, or signal it.

        `exec_id` is the `id` of the result of `exec`. Leaving does not stop the command.
        """
        return self._remote_program(of, ExecBeginning(follow=exec_id))

    def attach(
        self, task: record_pb2.Task, *, terminal: tuple[int, int] | None = None
    ) -> RemoteProgram:
        """Attach to the stdin of a running task that has `standard_input`. Allowed once per task.

        Read the task's output with `logs`. If you detach before calling `end_input`, the task is
        stopped. `terminal` has the same meaning as for `exec`.
        """
        begin = ExecBeginning(attach=True)
        if terminal is not None:
            begin.terminal.columns, begin.terminal.rows = terminal
        return self._remote_program(task, begin)

    def read_files(self, of: record_pb2.Task | record_pb2.ActualLrp, path: str) -> RemoteProgram:
        """Copy a file or directory out of a running container. The output is a tar stream."""
        return self._remote_program(of, ExecBeginning(files=FileTransfer(path=path)))

    def read_file(
        self, of: record_pb2.Task | record_pb2.ActualLrp, path: str, *, user: str = ""
    ) -> RemoteProgram:
        """Read one regular file of a running container. `end.error_code` names a failure."""
        transfer = FileTransfer(path=path, content=True)
        return self._remote_program(of, ExecBeginning(files=transfer, user=user))

    def write_file(
        self,
        of: record_pb2.Task | record_pb2.ActualLrp,
        path: str,
        size: int,
        *,
        mode: int | None = None,
        user: str = "",
    ) -> RemoteProgram:
        """Create a file or replace its content. Send `size` bytes as the result's input."""
        transfer = FileTransfer(path=path, content=True, write=True, size=size, mode=mode)
        return self._remote_program(of, ExecBeginning(files=transfer, user=user))

    def write_files(self, of: record_pb2.Task | record_pb2.ActualLrp, path: str) -> RemoteProgram:
        """Copy files into a running container. Send a tar stream as the result's input.

        If `path` is an existing directory, the archive is extracted into it. Otherwise its content
        is created as `path`.
        """
        return self._remote_program(of, ExecBeginning(files=FileTransfer(path=path, write=True)))

    def forward_port(
        self,
        of: record_pb2.Task | record_pb2.ActualLrp,
        port: int,
        *,
        forward_id: str = "",
        check_only: bool = False,
    ) -> ForwardedConnection:
        """Open a TCP connection to a port of a running container, when you read the result.

        Connections with the same `forward_id` share an entry of the audit log. With `check_only`,
        the result only reports whether the container listens on the port.
        """
        forward = PortForward(port=port, check_only=check_only, forward_id=forward_id)
        begin = self._addressed(of, ExecBeginning(forward=forward))
        return ForwardedConnection(self.connection.cluster, begin, self.timeout_s)

    def _remote_program(
        self, of: record_pb2.Task | record_pb2.ActualLrp, begin: ExecBeginning
    ) -> RemoteProgram:
        return RemoteProgram(self.connection.cluster, self._addressed(of, begin), self.timeout_s)

    def _addressed(
        self, of: record_pb2.Task | record_pb2.ActualLrp, begin: ExecBeginning
    ) -> ExecBeginning:
        begin.conversation_id, begin.cell_id = self._ids.new_id(), of.cell_id
        if isinstance(of, record_pb2.Task):
            begin.task_guid = of.task_guid
        else:
            begin.instance_guid = of.instance_guid
        return begin

    def watch(self, request: WatchRequest) -> AsyncIterator[WatchReply]:
        """Yield the raw watch stream of the cluster: current rows, changes and progress marks.

        The stream resumes automatically after a lost connection. Raise NoResponseError if the first
        reply does not arrive within the client's timeout.
        """
        return begun_within(self.connection.cluster.watch(request), self.timeout_s)

    async def events(
        self,
        *,
        from_revision: int = 0,
        kinds: Sequence[str] = (),
        domain: str = "",
        cell_id: str = "",
        guid: str = "",
    ) -> AsyncIterator[record_pb2.Change]:
        """Yield every matching change from now on, or since `from_revision`, indefinitely."""
        request = WatchRequest(
            from_revision=from_revision,
            kinds=kinds,
            domain=domain,
            cell_id=cell_id,
            guid=guid,
            changes_only=from_revision == 0,
        )
        async for reply in self.watch(request):
            for change in reply.changes:
                yield change

    async def version(self) -> cluster_pb2.GetVersionReply:
        """Return the version information of the member that responds."""
        return await ClusterApi.GET_VERSION.call(
            self.connection.cluster, cluster_pb2.GetVersionRequest(), self.timeout_s
        )

    async def bbs_status(self) -> cluster_pb2.GetBbsStatusReply:
        """Return the status of the BBS as seen by the member that responds."""
        return await ClusterApi.GET_BBS_STATUS.call(
            self.connection.cluster,
            cluster_pb2.GetBbsStatusRequest(),
            self.timeout_s,
        )

    async def network(self, probing_cell_id: str = "") -> cluster_pb2.GetNetworkReply:
        """Return the cells' subnets, the isolation policy, and the problems between cells."""
        return await ClusterApi.GET_NETWORK.call(
            self.connection.cluster,
            cluster_pb2.GetNetworkRequest(probing_cell_id=probing_cell_id),
            self.timeout_s,
        )

    async def problems(self, *, unless_notified: bool = False) -> problem_pb2.ListProblemsReply:
        """Return everything that is wrong now, and whether the cluster is healthy.

        With `unless_notified`, the reply has no list if notifications have a recipient.
        """
        request = problem_pb2.ListProblemsRequest(unless_notified=unless_notified)
        return await ClusterApi.LIST_PROBLEMS.call(self.connection.cluster, request, self.timeout_s)

    async def status(self, *, stale: bool = False) -> cluster_pb2.GetStatusReply:
        """Return a cluster summary: resources, their states, and shortfalls from the desired state.

        With `stale`, any member may reply from its local copy, which can be out of date.
        """
        return await ClusterApi.GET_STATUS.call(
            self.connection.cluster,
            cluster_pb2.GetStatusRequest(stale=stale),
            self.timeout_s,
        )

    async def rekey(self, address: str) -> cluster_pb2.RekeyReply:
        """Return a member's progress in re-encrypting its store with its active key."""
        return await ClusterApi.REKEY.call(
            self.connection.member(address), cluster_pb2.RekeyRequest(), self.timeout_s
        )

    async def backup(self, *, stale: bool = False) -> AsyncIterator[bytes]:
        """Yield a backup file of one member's store, in chunks. `stale` is as for `status`."""
        request = cluster_pb2.SaveSnapshotRequest(stale=stale)
        async for reply in ClusterApi.SAVE_SNAPSHOT.stream(self.connection.cluster, request):
            yield reply.data

    async def compact_store(self) -> cluster_pb2.CompactReply:
        """Make the member that responds replace its store with a compacted copy and restart."""
        return await ClusterApi.COMPACT.call(
            self.connection.cluster, cluster_pb2.CompactRequest(), self.timeout_s
        )

    async def close(self) -> None:
        """Close the connection."""
        await self.connection.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self.close()

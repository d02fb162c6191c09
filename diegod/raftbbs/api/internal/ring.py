"""RingService: command batches and leases of brains and cells, and secrets and logins for cells."""

from collections.abc import AsyncIterator, Callable, Iterator, Sequence

from diegod.internal.v1 import ring_pb2 as api
from diegod.internal.v1.command_pb2 import Command, Outcome
from diegod.models.cluster.brain_lock import BRAIN_LOCK
from diegod.models.cluster.oldest_release import is_old_brain, is_old_cell
from diegod.models.cluster.size import renewal_gather_s, report_gather_s
from diegod.models.definitions.features import API_SOCKET
from diegod.models.definitions.image_reference import registry_host
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.api.git.credentials import issue_credential
from diegod.raftbbs.api.internal.clones import CloneGuard
from diegod.raftbbs.api.internal.old_nodes import OldNodes
from diegod.raftbbs.api.internal.renewal_replies import RenewalReplies
from diegod.raftbbs.api.internal.standby_claims import lock_of_other, standby_rejection
from diegod.raftbbs.api.member_handle import MemberHandle, check_metadata_size
from diegod.raftbbs.api.resources.secret_references import (
    LATEST,
    header_values,
    resolved,
    unresolved,
)
from diegod.raftbbs.api.workloads.app_tasks import add_app_task
from diegod.raftbbs.core.cluster.leases import Key
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.tick import SUBMISSION_BYTES_MAX
from diegod.rpc.dialer import Dialer
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal, Role
from diegod.v1.definition_pb2 import LrpDefinition, SecretReference, TaskDefinition
from diegod.v1.record_pb2 import ActualLrp, Task

_SERVICE = "diegod.internal.v1.RingService"


class RingService:
    def __init__(
        self,
        handle: MemberHandle,
        lease_ttl_s: float,
        old_nodes: OldNodes,
        dialer: Dialer | None = None,
        connected: Callable[[str], bool] = lambda member_id: False,
        wall: Callable[[], float] = float,
    ) -> None:
        self._wall = wall
        self._old_nodes = old_nodes
        self._clones = CloneGuard(handle, dialer)
        self._handle = handle
        self._replies = RenewalReplies(handle, connected)
        self._lease_ttl_s = lease_ttl_s

    def handlers(self) -> Handlers:
        return {
            f"{_SERVICE}/Submit": self.submit,
            f"{_SERVICE}/SubmitEach": self.submit_each,
            f"{_SERVICE}/Renew": self.renew,
            f"{_SERVICE}/ReadLogin": self.read_login,
            f"{_SERVICE}/ReadSecrets": self.read_secrets,
        }

    async def read_login(
        self, request: api.ReadLoginRequest, caller: Principal
    ) -> api.ReadLoginReply:
        """Return a registry login. This is the only way for its password to leave the BBS."""
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            stored = state.login(registry_host(request.host))
        if stored is None:
            return api.ReadLoginReply()
        return api.ReadLoginReply(user=stored.login.user, password=stored.password)

    async def read_secrets(
        self, request: api.ReadSecretsRequest, caller: Principal
    ) -> api.ReadSecretsReply:
        """Return a workload's secrets to the cell that it is placed on.

        This is the only way for them to leave the BBS.
        """
        await self._handle.read(stale=False)
        with self._handle.state() as state:
            found = _definition_on(state, caller.id, request)
            if found is None:
                raise DomainError(
                    Reason.PERMISSION_DENIED,
                    f"{request.task_guid or request.instance_guid} is not placed on {caller.id}",
                )
            task = state.task(request.task_guid)
            if task and API_SOCKET in task.needs.features and not request.for_headers:
                return issue_credential(state, task, self._wall())
            if problems := [*unresolved(state, *found)]:
                raise DomainError(
                    Reason.RESOURCE_NOT_FOUND, "; ".join(each.message for each in problems)
                )
            if request.for_headers:
                return header_values(state, found[0])
            return resolved(state, *found)

    async def submit(self, request: api.SubmitRequest, caller: Principal) -> api.SubmitReply:
        """Apply or reject each command independently. A large batch needs several log entries."""
        commands, by = list(request.commands), str(caller)
        for command in commands:
            command.by = by
            check_metadata_size(command)
            if command.HasField("register_cell") and caller.role is Role.CELL:
                await self._clones.admit(caller.id, command.register_cell.cell.machine_id)
            elif command.HasField("fire_schedule") and caller.role is Role.BRAIN:
                await add_app_task(self._handle, command)
            if too_old := self._old_nodes.rejection(command, caller):
                return api.SubmitReply(outcomes=[too_old] * len(commands))
        if collision := await standby_rejection(self._handle, commands, caller):
            return api.SubmitReply(outcomes=[collision])
        rejected = await self._over_quota(commands) | self._without_space(commands, caller)
        commands = [each for number, each in enumerate(commands) if number not in rejected]
        is_small = request.ByteSize() + 8 * len(commands) <= SUBMISSION_BYTES_MAX
        reply, member = api.SubmitReply(), self._handle.member
        gather_s = report_gather_s(member.leased_cells) if caller.role is Role.CELL else 0.0
        for chunk in [commands] if is_small and commands else [*_chunks(commands)]:
            try:
                reply.outcomes.extend(await member.submit(chunk, gather_s))
            except DomainError as error:
                # An earlier part was applied, so the error must not imply that nothing was.
                if reply.outcomes:
                    raise DomainError(Reason.UNKNOWN_OUTCOME, error.message) from error
                raise
        for number, outcome in sorted(rejected.items()):
            reply.outcomes.insert(number, outcome)
        return reply

    async def submit_each(
        self, requests: AsyncIterator[api.SubmitRequest], caller: Principal
    ) -> AsyncIterator[api.SubmitReply]:
        async for request in requests:
            yield await self.submit(request, caller)

    def _without_space(self, commands: Sequence[Command], caller: Principal) -> dict[int, Outcome]:
        """Reject a brain's new workloads individually, so that the removals in its batch apply."""
        member = self._handle.member
        if not (caller.role is Role.BRAIN and member.leadership.leads and member.is_short_of_space):
            return {}
        return {
            number: Outcome(reason=Reason.RESOURCE_EXHAUSTED, message=why)
            for number, command in enumerate(commands)
            if (why := member.space_error(command))
        }

    async def _over_quota(self, commands: Sequence[Command]) -> dict[int, Outcome]:
        """Return the rejections of autoscaling steps that exceed a quota, by their position.

        The brain observes quotas, but does not know the requests of users that are in flight.
        """
        rejections = {}
        for number, command in enumerate(commands):
            if command.HasField("autoscale_lrp") and command.by.startswith("brain/"):
                try:
                    await self._handle.quotas.admit(self._handle, command)
                except DomainError as error:
                    rejections[number] = Outcome(reason=error.reason, message=error.message)
        return rejections

    async def renew(
        self, requests: AsyncIterator[api.RenewRequest], caller: Principal
    ) -> AsyncIterator[api.RenewReply]:
        is_old: bool | None = None  # it is read once, because a stream belongs to one process
        async for request in requests:
            key = _key(request, caller)
            member, ttl_s = self._handle.member, self._lease_ttl_s
            if request.cell_id:
                gather_s = renewal_gather_s(member.leased_cells, ttl_s)
                if held := await member.renew(key, request.sequence, gather_s):
                    self._clones.note_renewal(request.cell_id)
                    # An old cell retains its lease, because its tasks would fail without one.
                    if is_old is None:
                        is_old = self._is_old_cell(request.cell_id)
                    if is_old:
                        self._old_nodes.note(caller, is_old=True)
                reply = self._replies.for_cell(request.cell_id)
            else:
                is_own = not lock_of_other(self._handle, key[1], caller)
                may_renew = is_own and not self._has_old_brain(key[1])
                held = may_renew and await member.renew(key, request.sequence)
                reply = api.RenewReply()
            reply.nonce, reply.held, reply.ttl_ms = request.nonce, held, int(ttl_s * 1000)
            yield reply

    def _is_old_cell(self, cell_id: str) -> bool:
        with self._handle.state() as state:
            cell = state.cell(cell_id)
        return cell is not None and is_old_cell(cell)

    def _has_old_brain(self, lock_name: str) -> bool:
        """Whether an old brain holds the lock. It must lose it, because it would ignore fields."""
        with self._handle.state() as state:
            lock = state.lock(lock_name)
        return lock_name == BRAIN_LOCK and lock is not None and is_old_brain(lock.brain)


def _definition_on(
    state: StateView, cell_id: str, request: api.ReadSecretsRequest
) -> tuple[TaskDefinition | LrpDefinition, int] | None:
    """Return the requested workload's definition and its revision, or None.

    The workload must be about to start on this cell, or run there and need new secret values.
    """
    if task := state.task(request.task_guid):
        is_here = task.state == Task.PENDING and task.placed_cell_id == cell_id
        is_here |= request.for_headers and task.state == Task.RUNNING and task.cell_id == cell_id
        encoded = state.task_definition(task.task_guid) or b""
        return (TaskDefinition.FromString(encoded), LATEST) if is_here else None
    if row := state.actual_lrp(request.instance_guid):
        may_run = request.signalled or request.for_headers
        states = [ActualLrp.CLAIMED, *([ActualLrp.RUNNING] if may_run else [])]
        is_here = row.state in states and row.cell_id == cell_id
        is_here |= row.state == ActualLrp.UNCLAIMED and row.placed_cell_id == cell_id
        encoded = state.lrp_definition(row.process_guid, row.definition_revision) or b""
        definition = LrpDefinition.FromString(encoded)
        if request.signalled:
            signalled = [s for s in definition.secrets if s.on_change == SecretReference.SIGNAL]
            definition = LrpDefinition(domain=definition.domain, secrets=signalled)
        return (definition, row.definition_revision) if is_here else None
    return None


def _refuse_large(command: Command) -> None:
    """Reject a command that is too large for a submission.

    It would need a log entry of its own, or fit in none.
    """
    if command.ByteSize() > SUBMISSION_BYTES_MAX:
        raise DomainError(
            Reason.INVALID_REQUEST,
            f"the {command.WhichOneof('command')} command has {command.ByteSize()} bytes; "
            f"the limit is {SUBMISSION_BYTES_MAX}",
        )


def _chunks(commands: Sequence[Command]) -> Iterator[Sequence[Command]]:
    chunk: list[Command] = []
    size = 0
    for command in commands:
        _refuse_large(command)
        following = command.ByteSize() + 8
        if chunk and size + following > SUBMISSION_BYTES_MAX:
            yield chunk
            chunk, size = [], 0
        chunk.append(command)
        size += following
    if chunk:
        yield chunk


def _key(request: api.RenewRequest, caller: Principal) -> Key:
    """Return the key of the lease to renew.

    A cell may renew only its own lease, and only a brain may renew a lock.
    """
    if request.WhichOneof("of") == "cell_id":
        if caller.role is not Role.CELL or caller.id != request.cell_id:
            raise DomainError(Reason.PERMISSION_DENIED, f"{caller} may not renew a cell's lease")
        return ("cell", request.cell_id)
    if caller.role is not Role.BRAIN:
        raise DomainError(Reason.PERMISSION_DENIED, f"{caller} may not renew a lock")
    return ("lock", request.lock_name)

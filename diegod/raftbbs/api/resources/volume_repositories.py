"""Gives cells the off-site repositories of their volumes, and reports which backups are due."""

from collections.abc import Callable, Collection

from diegod.internal.v1 import volume_backup_pb2 as internal
from diegod.internal.v1.command_pb2 import StoredBackups
from diegod.internal.v1.volume_backup_pb2 import OpenVolumeRepositoryRequest as OpenRequest
from diegod.models.backups.destinations import domain_repository
from diegod.models.backups.repositories import is_check_due
from diegod.models.backups.volumes import destination_id, due_at, gets_backups
from diegod.models.errors import DomainError, Reason
from diegod.models.timestamps import NS_PER_S, stamp
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.raftbbs.api.resources.volume_coverage import local_exclusion
from diegod.raftbbs.core.cluster.backups import backup_policy, repository_state, stored_backups
from diegod.raftbbs.store.state import StateView
from diegod.rpc.handlers import Handlers
from diegod.security.identity import Principal
from diegod.v1 import volume_pb2 as api
from diegod.v1.record_pb2 import Volume

#: How long a granted claim excludes others. Creating a repository times out sooner.
_CLAIM_S = {OpenRequest.CREATE: 150.0, OpenRequest.PRUNE: 86_400.0}


class VolumeRepositoryService:
    def __init__(self, handle: MemberHandle, wall: Callable[[], float]) -> None:
        self._handle = handle
        self._wall = wall
        #: By repository address and claim: the cell that has it, and until when.
        self._claims: dict[tuple[str, int], tuple[str, float]] = {}

    def handlers(self) -> Handlers:
        return {"diegod.internal.v1.VolumeRepositoryService/Open": self.open}

    async def open(
        self, request: OpenRequest, caller: Principal
    ) -> internal.OpenVolumeRepositoryReply:
        member = self._handle.member
        await self._handle.read(stale=False)
        if not member.leadership.leads:
            raise member.not_leader()
        with self._handle.state() as state:
            if caller.id not in cells_of(state, request.domain):
                message = f"cell {caller.id} has no volume of domain {request.domain}"
                raise DomainError(Reason.PERMISSION_DENIED, message)
            stored, policy = stored_backups(state), backup_policy(state)
            must_exist = _has_had_backups(state, stored, request.domain)
        destination, checked = stored.destination, repository_state(stored, request.domain)
        if not destination.address:
            return internal.OpenVolumeRepositoryReply()
        repository = domain_repository(destination, request.domain)
        return internal.OpenVolumeRepositoryReply(
            repository=repository,
            destination_id=destination_id(destination),
            cluster_id=member.identity.cluster_id,
            now=stamp(int(self._wall() * NS_PER_S)),
            keep=policy.keep,
            keep_weekly=policy.keep_weekly,
            is_granted=not (must_exist and request.claim == OpenRequest.CREATE)
            and self._grant(repository.address, request.claim, caller.id),
            state=checked,
            is_check_due=is_check_due(checked, policy.every_s, self._wall()),
            must_exist=must_exist,
        )

    def _grant(self, address: str, claim: "OpenRequest.Claim.ValueType", cell_id: str) -> bool:
        holder, until = self._claims.get((address, claim), ("", 0.0))
        is_retry = claim == OpenRequest.CREATE and holder == cell_id
        if claim not in _CLAIM_S or (self._wall() < until and not is_retry):
            return False
        self._claims[address, claim] = cell_id, self._wall() + _CLAIM_S[claim]
        return True


def add_backup_plan(state: StateView, statuses: Collection[api.VolumeStatus], now: float) -> None:
    for status in statuses:
        status.gets_local_backups = not local_exclusion(state, status.volume)
    stored, policy = stored_backups(state), backup_policy(state)
    destination = destination_id(stored.destination)
    for status in statuses if stored.destination.address else ():
        status.has_offsite_repository = gets_backups(status.volume)
        damaged = repository_state(stored, status.volume.domain).damaged_ids
        for folder in status.volume.folders if status.has_offsite_repository else ():
            if stored.is_scheduled and due_at(folder, destination, policy, damaged) <= now:
                status.due_indexes.append(folder.index)
            backup = folder.backup
            is_offsite = backup.destination_id == destination and not stored.state.is_on_member_disk
            if is_offsite and not (backup.inconsistency or backup.snapshot_id in damaged):
                status.backed_up_indexes.append(folder.index)


def _has_had_backups(state: StateView, stored: StoredBackups, domain: str) -> bool:
    destination = destination_id(stored.destination)
    return any(
        folder.backup.destination_id == destination
        and folder.backup.taken_at.ToNanoseconds() > stored.set_up_at_ns
        for volume in state.scan(Volume)
        if volume.domain == domain
        for folder in volume.folders
    )


def cells_of(state: StateView, domain: str) -> set[str]:
    return {
        folder.refill.cell_id if folder.HasField("refill") else folder.cell_id
        for volume in state.scan(Volume)
        if volume.domain == domain and not volume.shared
        for folder in volume.folders
    } - {""}

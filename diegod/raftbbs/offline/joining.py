"""Creates the store of a node that joins an existing cluster as a member: `diegod bbs join`.

First the cluster records the new member and the id of its future store. Then the store is created
under a temporary name and renamed. If this is interrupted, joining again repairs it: a learner that
never had a store is replaced.
"""

import os
import shutil
from pathlib import Path

from diegod.config.schema import Settings
from diegod.models.cluster.oldest_release import OLDEST_FORMAT, OLDEST_RELEASE
from diegod.models.errors import DomainError
from diegod.process import directory_lock, identity
from diegod.process.statuses import FAILED, PERMANENT_FAILURE, StartError
from diegod.raftbbs.offline.bootstrap import voter
from diegod.raftbbs.raft.journal import FIRST_INDEX
from diegod.raftbbs.store import identity as identity_record
from diegod.raftbbs.store.environment import STORE_DIRECTORY, StoreFailed
from diegod.raftbbs.store.identity import StoreIdentity, StoreRefused, Voter
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods.cluster import ClusterApi
from diegod.security.identity import Role
from diegod.v1.cluster_pb2 import (
    AddMemberReply,
    AddMemberRequest,
    BbsMember,
    GetBbsStatusReply,
    GetBbsStatusRequest,
    GetVersionRequest,
)
from diegod.world import Clock, Ids
from diegod.world.atomic_files import sync_directory

_UNFINISHED = "store.joining"


async def join_store(
    settings: Settings, address: str, clock: Clock, ids: Ids, *, replace: bool, timeout_s: float
) -> StoreIdentity:
    """Add this node as a member, and create its store. Raises StartError."""
    who = identity.load(settings, Role.BBS, clock)
    held = directory_lock.hold(Path(settings.node.data_dir))
    try:
        store = held.path / STORE_DIRECTORY
        _require_empty(store)
        request = _request(settings, ids.new_id(), replace=replace)
        reply = await _ask(who, address, request, clock, ids, timeout_s)
        store_identity = _identity(settings, request, reply)
        _make(store, store_identity)
        return store_identity
    finally:
        held.release()


def _require_empty(store: Path) -> None:
    if store.exists() and any(store.iterdir()):
        raise StartError(
            f"{store} is not empty: a member must join without a store. Move that directory away, "
            "and do not delete it until this member is a voter.",
            PERMANENT_FAILURE,
        )


def _request(settings: Settings, store_id: str, *, replace: bool) -> AddMemberRequest:
    own = voter(settings)
    return AddMemberRequest(
        member_id=own.id,
        address=own.api_address,
        raft_address=own.raft_address,
        store_id=store_id,
        replace=replace,
        is_encrypted=bool(settings.bbs.encryption.active_key),
    )


async def _ask(
    who: identity.RoleIdentity,
    address: str,
    request: AddMemberRequest,
    clock: Clock,
    ids: Ids,
    timeout_s: float,
) -> AddMemberReply:
    dialer = who.dialer()
    try:
        cluster = ClusterClient(dialer, [address], clock, ids)
        if leader := (await _status(cluster, timeout_s)).leader_address:
            await _require_snapshot(ClusterClient(dialer, [leader], clock, ids), timeout_s)
        return await ClusterApi.ADD_MEMBER.call(cluster, request, timeout_s)
    except DomainError as error:
        raise StartError(error.message, FAILED) from None
    finally:
        await dialer.close()


async def _status(member: ClusterClient, timeout_s: float) -> GetBbsStatusReply:
    return await ClusterApi.GET_BBS_STATUS.call(member, GetBbsStatusRequest(), timeout_s)


async def _require_snapshot(leader: ClusterClient, timeout_s: float) -> None:
    """Reject a leader that cannot send the snapshot from which a member starts."""
    status = await _status(leader, timeout_s)
    if status.cluster_format < OLDEST_FORMAT:
        raise StartError(
            f"the cluster has format {status.cluster_format}, which this version cannot join: "
            f"install diegod {OLDEST_RELEASE} on every machine first",
            PERMANENT_FAILURE,
        )
    # For 0.6 only: its leader sends no snapshot until it has compacted its log.
    version = await ClusterApi.GET_VERSION.call(leader, GetVersionRequest(), timeout_s)
    if version.version.startswith("0.6.") and status.log_first_index == FIRST_INDEX:
        raise StartError(
            f"the leader {status.member_id} runs diegod {version.version}, which cannot send its "
            "data to this version. Upgrade the existing members first (diegod upgrade run), or "
            "join with the leader's version"
        )


def _identity(
    settings: Settings, request: AddMemberRequest, reply: AddMemberReply
) -> StoreIdentity:
    if reply.cluster_name != settings.cluster.name:
        raise StartError(
            f'the member at that address belongs to cluster "{reply.cluster_name}", not '
            f'"{settings.cluster.name}": correct cluster.name',
            PERMANENT_FAILURE,
        )
    return StoreIdentity(
        cluster_id=reply.cluster_id,
        cluster_name=reply.cluster_name,
        member_id=request.member_id,
        store_id=request.store_id,
        voters=tuple(_listed(each) for each in reply.members if not each.learner),
        learners=tuple(_listed(each) for each in reply.members if each.learner),
        epoch=reply.epoch,
        members_revision=reply.members_revision,
    )


def _listed(member: BbsMember) -> Voter:
    return Voter(member.member_id, member.address, member.raft_address, member.store_id)


def _make(store: Path, store_identity: StoreIdentity) -> None:
    """Create the store atomically, so that a starting member never finds a partial one."""
    unfinished = store.with_name(_UNFINISHED)
    try:
        shutil.rmtree(unfinished, ignore_errors=True)
        identity_record.create(unfinished, store_identity)
        if store.exists():
            store.rmdir()  # it is empty
        os.rename(unfinished, store)
        sync_directory(store.parent)
    except (StoreRefused, StoreFailed, OSError) as error:
        raise StartError(f"cannot create the store ({error}). Join again.") from None

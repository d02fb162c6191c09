"""Converts the library's messages to and from `RaftFrame` records, and validates received frames.

No peer is trusted, even one with a valid certificate: types, ranges, order and sizes are checked
before any other code sees a frame. Nothing is pickled, and a command is passed on as bytes.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from diegod.internal.v1.raft_pb2 import (
    AppendEntries,
    AppendReply,
    LogEntry,
    PreVoteReply,
    PreVoteRequest,
    Quarantine,
    RaftFrame,
    ReadIndexReply,
    ReadIndexRequest,
    SnapshotChunk,
    SnapshotOffer,
    SnapshotRequest,
    StaleTerm,
    TimeoutNow,
    VoteReply,
    VoteRequest,
)
from diegod.raftbbs.raft.api import COMMAND_BYTES_MAX
from diegod.raftbbs.raft.journal import FIRST_INDEX, NO_OP, REGULAR, Entry
from diegod.raftbbs.raft.snapshot import DIGEST_BYTES, StoreSnapshot

FRAME_BYTES_MAX = 8 << 20
"""The maximum frame size. The library's batches are smaller than 5 MiB."""

SNAPSHOT_CHUNK_BYTES_MAX = 1 << 20

_NUMBER_MAX = 1 << 62  # limit for terms, indexes and rounds, so sums fit in 64 bits


class FrameRejected(ValueError):  # noqa: N818 - rejected input, not a local error
    """A frame that is malformed or not allowed on its connection. The message gives the reason."""


# Outgoing frames.


def append_entries(message: Mapping[str, Any], entries: Sequence[Entry], round_: int) -> RaftFrame:
    """Build an AppendEntries frame from PySyncObj's message, entries and a heartbeat round."""
    return RaftFrame(
        append_entries=AppendEntries(
            term=message["term"],
            commit_index=message["commit_index"],
            has_previous=True,
            previous_index=message["prevLogIdx"],
            previous_term=message["prevLogTerm"],
            entries=[LogEntry(index=i, term=t, command=c) for c, i, t in entries],
            round=round_,
        )
    )


def append_reply(
    term: int, next_index: int, round_: int, *, success: bool = False, reset: bool = False
) -> RaftFrame:
    return RaftFrame(
        append_reply=AppendReply(
            term=term, next_index=next_index, reset=reset, success=success, round=round_
        )
    )


def vote_request(message: Mapping[str, Any], *, transfer: bool = False) -> RaftFrame:
    return RaftFrame(
        vote_request=VoteRequest(
            term=message["term"],
            last_log_term=message["last_log_term"],
            last_log_index=message["last_log_index"],
            transfer=transfer,
        )
    )


def vote_reply(term: int) -> RaftFrame:
    return RaftFrame(vote_reply=VoteReply(term=term))


def pre_vote_request(term: int, last_log_term: int, last_log_index: int) -> RaftFrame:
    return RaftFrame(
        pre_vote_request=PreVoteRequest(
            term=term, last_log_term=last_log_term, last_log_index=last_log_index
        )
    )


def pre_vote_reply(term: int) -> RaftFrame:
    return RaftFrame(pre_vote_reply=PreVoteReply(term=term))


def stale_term(term: int) -> RaftFrame:
    return RaftFrame(stale_term=StaleTerm(term=term))


def timeout_now(term: int) -> RaftFrame:
    return RaftFrame(timeout_now=TimeoutNow(term=term))


def read_index_request(id_: int) -> RaftFrame:
    return RaftFrame(read_index_request=ReadIndexRequest(id=id_))


def read_index_reply(id_: int, *, ok: bool, index: int = 0) -> RaftFrame:
    return RaftFrame(read_index_reply=ReadIndexReply(id=id_, ok=ok, index=index))


def snapshot_offer(term: int, snapshot: StoreSnapshot) -> RaftFrame:
    return RaftFrame(
        snapshot_offer=SnapshotOffer(
            term=term,
            index=snapshot.index,
            index_term=snapshot.term,
            size=snapshot.size,
            digest=snapshot.digest,
        )
    )


def snapshot_request(digest: bytes, offset: int, length: int) -> RaftFrame:
    return RaftFrame(snapshot_request=SnapshotRequest(digest=digest, offset=offset, length=length))


def snapshot_chunk(digest: bytes, offset: int, data: bytes) -> RaftFrame:
    return RaftFrame(snapshot_chunk=SnapshotChunk(digest=digest, offset=offset, data=data))


def quarantine(term: int, hash_index: int, digest: bytes) -> RaftFrame:
    return RaftFrame(quarantine=Quarantine(term=term, hash_index=hash_index, hash=digest))


# Incoming frames.


def check(frame: RaftFrame) -> str:
    """Return a frame's kind. Raise `FrameRejected` if its numbers, order or sizes are invalid."""
    kind = frame.WhichOneof("frame")
    if kind is None:
        raise FrameRejected("the frame is of an unknown kind")
    if kind == "append_entries":
        _check_append(frame.append_entries)
    elif kind == "append_reply":
        reply = frame.append_reply
        _check_numbers(reply.term, reply.next_index, reply.round)
        if reply.hash:
            _check_hash(reply.hash_index, reply.hash)
    elif kind in ("vote_request", "pre_vote_request"):
        vote: VoteRequest | PreVoteRequest = getattr(frame, kind)
        _check_numbers(vote.term, vote.last_log_term, vote.last_log_index)
    elif kind in ("vote_reply", "pre_vote_reply", "stale_term", "timeout_now", "busy"):
        _check_numbers(getattr(frame, kind).term)
    elif kind == "read_index_reply":
        _check_numbers(frame.read_index_reply.index)
    elif kind == "snapshot_offer":
        _check_offer(frame.snapshot_offer)
    elif kind == "snapshot_request":
        request = frame.snapshot_request
        _check_chunk(request.digest, request.offset, request.length)
    elif kind == "snapshot_chunk":
        chunk = frame.snapshot_chunk
        _check_chunk(chunk.digest, chunk.offset, len(chunk.data))
    elif kind == "quarantine":
        _check_numbers(frame.quarantine.term)
        _check_hash(frame.quarantine.hash_index, frame.quarantine.hash)
    return kind


def _check_numbers(*numbers: int) -> None:
    if max(numbers) > _NUMBER_MAX:
        raise FrameRejected(f"a number is out of range: {max(numbers)}")


def _check_offer(offer: SnapshotOffer) -> None:
    _check_numbers(offer.term, offer.index, offer.index_term, offer.size)
    if len(offer.digest) != DIGEST_BYTES or not offer.size:
        raise FrameRejected("the snapshot offer has no size or no digest")
    if offer.index <= FIRST_INDEX or offer.index_term > offer.term:
        raise FrameRejected(
            f"the snapshot offer has an invalid position: entry {offer.index} of term "
            f"{offer.index_term}"
        )


def _check_hash(index: int, digest: bytes) -> None:
    _check_numbers(index)
    if len(digest) != DIGEST_BYTES:
        raise FrameRejected(f"the state hash has an invalid length: {len(digest)} bytes")


def _check_chunk(digest: bytes, offset: int, length: int) -> None:
    _check_numbers(offset)
    if len(digest) != DIGEST_BYTES or not 0 < length <= SNAPSHOT_CHUNK_BYTES_MAX:
        raise FrameRejected(f"the snapshot chunk has an invalid digest or length ({length} bytes)")


def _check_append(message: AppendEntries) -> None:
    _check_numbers(message.term, message.commit_index, message.previous_index, message.round)
    if not message.has_previous or message.previous_index < FIRST_INDEX:
        raise FrameRejected(
            "the append has no previous entry: PySyncObj's own snapshots are not accepted"
        )
    if message.previous_term > message.term:
        raise FrameRejected("the append's previous entry is from a later term")
    index, term, size = message.previous_index, message.previous_term, 0
    for entry in message.entries:
        index += 1
        if entry.index != index or not term <= entry.term <= message.term:
            raise FrameRejected(f"entry {entry.index} of term {entry.term} is out of order")
        term = entry.term
        size += len(entry.command)
        _check_command(entry.command)
    if size > FRAME_BYTES_MAX:
        raise FrameRejected(f"the append is too large: {size} bytes")


def _check_command(command: bytes) -> None:
    if command[:1] == REGULAR:
        if len(command) > COMMAND_BYTES_MAX + 1:
            raise FrameRejected(f"a command is too large: {len(command)} bytes")
    elif command != NO_OP:
        raise FrameRejected("a command has an unknown type")

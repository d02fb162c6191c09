"""The quarantine marker file, which stops a member from using a store whose state is wrong.

The marker is a separate file next to the data, so that it survives any damage to the data. A member
writes it when it leaves the cluster because its state differs (`raftbbs.raft.state_comparison`),
and diegod never removes it. The store is retained for investigation, and the member must be
replaced.
"""

import json
import os
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path

from diegod.raftbbs.store.identity import StoreRefused
from diegod.world.atomic_files import sync_directory

MARK_FILE = "quarantined"


@dataclass(frozen=True)
class Mark:
    """The contents of the marker file: the log index, the differing hashes, and the local time."""

    index: int
    own_hash: str
    agreed_hash: str  # empty: the leader's log conflicts with the committed entry `index`
    at: str

    @staticmethod
    def of(index: int, own: bytes, agreed: bytes, wall_s: float) -> "Mark":
        at = datetime.fromtimestamp(wall_s, UTC).isoformat(timespec="seconds")
        return Mark(index, own.hex(), agreed.hex(), at)


def put(directory: Path, mark: Mark) -> None:
    """Write the quarantine marker file durably. Raises OSError."""
    descriptor = os.open(
        directory / MARK_FILE, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600
    )
    try:
        os.write(descriptor, json.dumps(asdict(mark), sort_keys=True).encode() + b"\n")
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
    sync_directory(directory)


def reject_if_marked(directory: Path) -> None:
    """Raise StoreRefused if the store has a quarantine marker file, even an unreadable one."""
    try:
        content = (directory / MARK_FILE).read_bytes()
    except FileNotFoundError:
        return
    raise StoreRefused(
        f"the store in {directory} is quarantined: {_describe_mark(content)}. It cannot be used "
        f"again. Move {directory} away, keep it to investigate the cause, and replace this member "
        "with `diegod bbs join ADDRESS --replace`"
    )


def _describe_mark(content: bytes) -> str:
    try:
        mark = Mark(**json.loads(content))
    except (ValueError, TypeError):
        return f"its file {MARK_FILE} does not contain a readable reason"
    if not mark.agreed_hash:
        return (
            f"at {mark.at}, the leader lacked entry {mark.index}, which this member has committed. "
            "The disk of a member was rolled back or cloned, so this store may have the only copy "
            "of some writes. To continue with it instead, see docs/howto/damaged-store.md"
        )
    return (
        f"at {mark.at}, its state hash at log entry {mark.index} was "
        f"{mark.own_hash[:12] or 'unknown'}, but a majority of the members had "
        f"{mark.agreed_hash[:12]}"
    )

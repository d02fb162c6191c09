"""Detects two processes that use copies of one store, and accepts only the later one.

A lock stops two processes from sharing a directory, but nothing stops a machine from being cloned.
Both clones have the name, certificate and store id of one voter. If both were accepted, that voter
could vote twice in a term. So the store counts how often a process has started on it. The first
frame of a connection (the hello) contains that count and a random number chosen by the process. A
member that has seen a higher count for a store rejects a process with a lower one. Of two processes
with the same count, it rejects the one that it saw second.

A member remembers its peers' counts only in memory. An outdated copy is accepted instead of its
original if it starts later. A store that was restored from a file copy has forgotten its votes, and
must never be started.
"""

from diegod.internal.v1.raft_pb2 import RaftHello
from diegod.raftbbs.raft.step_transaction import StepTransaction
from diegod.raftbbs.store.environment import Environment
from diegod.raftbbs.store.identity import META_TABLE

_KEY = b"life"


class StoreStarts:
    """This store's start count (`life`), and the latest start seen for each peer's store."""

    def __init__(
        self, environment: Environment, transaction: StepTransaction, process: int
    ) -> None:
        meta = environment.table(META_TABLE)
        before = transaction.reader.get(meta, _KEY) or b"\0"
        self.life = int.from_bytes(before, "big") + 1
        self.process = process
        transaction.writer.put(meta, _KEY, self.life.to_bytes(8, "big"))
        self._latest_starts: dict[str, tuple[int, int]] = {}

    def record_start(self, hello: RaftHello) -> None:
        self._latest_starts[hello.store_id] = hello.life, hello.process

    def duplicate_error(self, hello: RaftHello) -> str:
        """Return an error if another process has started on the sender's store, otherwise "".

        The other process must have been seen with the same start count or a higher one.
        """
        life, process = self._latest_starts.get(hello.store_id, (0, 0))
        is_same = (hello.life, hello.process) == (life, process)
        if hello.life > life or is_same:
            return ""
        return (
            f"its store was copied: another process uses it with start count {life}, and this one "
            f"reports {hello.life}; stop one of the two"
        )

"""Re-encrypts a whole store with the active key, in small batches while the member keeps serving.

A pass goes through all tables in name order, and re-encrypts every value that does not use the
target key. The position of the pass is written in the same transaction as each batch (a `Slice`),
so the position and the values are consistent after a crash. Values that are written meanwhile
already use the target key. At the end, all other keys are removed from the store's table of keys.

`key_registry.unlock` starts a pass, and the Raft engine's step provides the transaction.
"""

from contextlib import closing
from dataclasses import dataclass, replace

from diegod.raftbbs.store.envelope import PLAIN
from diegod.raftbbs.store.environment import (
    KEYS_TABLE,
    Environment,
    Table,
    WriteTransaction,
)
from diegod.raftbbs.store.key_registry import (
    Pass,
    Registry,
    finished,
    read_registry,
    write_pass,
    write_registry,
)
from diegod.raftbbs.store.sealed import SealedEnvelope

NEVER = float("inf")
DONE_PERCENT = 100


@dataclass(frozen=True, slots=True)
class Slice:
    """The limits of one re-encryption batch.

    A batch takes about 2 ms and runs every 20 ms, so it slows other writes by at most a tenth.
    """

    values: int = 200  # values re-encrypted
    bytes: int = 256 << 10  # bytes re-encrypted; the last value may exceed this
    skipped: int = 4096  # values skipped because they already use the target key
    pause_s: float = 0.02


@dataclass(frozen=True, slots=True)
class RekeyingProgress:
    """The progress of re-encryption. `key_names` lists the keys that are still needed."""

    percent: int = DONE_PERCENT
    active_key: str = ""
    key_names: tuple[str, ...] = ()


class Rekeying:
    """The re-encryption pass of one open store. It is idle if no pass is needed."""

    def __init__(self, environment: Environment, limits: Slice | None = None) -> None:
        self._environment = environment
        self._limits = limits or Slice()
        self._registry: Registry = read_registry(environment)
        self._walk = self._registry.walk
        self._due_at = NEVER if self._walk is None else float("-inf")
        self._ending = False
        self._tables: list[Table] = []
        self._total = 0
        self.notices: list[str] = []
        if self._walk is not None:
            self._begin()
        self.progress = self._progress()
        """The current progress. It is replaced atomically, so any thread can read it."""

    def due_at(self) -> float:
        """Return when the next batch of values is due for re-encryption, or `NEVER`."""
        return self._due_at

    def run_slice(self, transaction: WriteTransaction, now: float) -> None:
        """Re-encrypt the next batch of values in the caller's transaction."""
        walk = self._walk
        if walk is None:
            return
        budget = _Budget(self._limits)
        keys = self._environment.table(KEYS_TABLE)
        for table in self._tables:
            if table.name >= walk.table:
                walk = _rekey_table(transaction, table, walk, budget)
                if budget.is_spent:
                    break
        else:
            self._ending = True
            write_registry(transaction, keys, finished(self._registry, walk.target))
        if not self._ending:
            write_pass(transaction, keys, walk)
        self._walk = walk
        self._due_at = now + self._limits.pause_s

    def committed(self) -> bool:
        """Record that a batch was committed. Return whether re-encryption is now finished."""
        if self._walk is None:
            return False
        self.progress = self._progress()
        if not self._ending:
            return False
        before, self._registry = self._registry, finished(self._registry, self._walk.target)
        self._ending, self._walk, self._due_at = False, None, NEVER
        envelope = self._environment.envelope
        assert isinstance(envelope, SealedEnvelope)
        self._environment.envelope = envelope.of_active_key_only()
        self.progress = self._progress()
        self.notices.extend(_completion_notices(before, self._registry))
        return True

    def _begin(self) -> None:
        assert self._walk is not None
        environment = self._environment
        tables = [environment.table(name) for name in environment.table_names()]
        self._tables = [table for table in tables if not table.never_sealed]
        with environment.begin_read() as transaction:
            self._total = sum(transaction.count(table) for table in self._tables)
        target = self._registry.rows[self._walk.target].name
        action = (
            f'encrypting the store with the key "{target}"' if target else "decrypting the store"
        )
        self.notices.append(f"{action}: {self._total} values to check")

    def _progress(self) -> RekeyingProgress:
        registry, walk = self._registry, self._walk
        if walk is None:
            active = next(iter(registry.named()), "")
            return RekeyingProgress(DONE_PERCENT, active, registry.named())
        percent = DONE_PERCENT * walk.walked // max(self._total, walk.walked, 1)
        active = registry.rows[walk.target].name
        return RekeyingProgress(min(percent, DONE_PERCENT - 1), active, registry.named())


class _Budget:
    """The number of values and bytes that the current batch may still process."""

    def __init__(self, limits: Slice) -> None:
        self._values, self._bytes = limits.values, limits.bytes
        self._skipped = limits.skipped

    def count_encrypted(self, stored: bytes) -> None:
        self._values -= 1
        self._bytes -= len(stored)

    def count_skipped(self, stored: bytes) -> None:
        self._skipped -= 1
        self._bytes -= len(stored) // 16  # a skipped value is only copied, which is cheaper

    @property
    def is_spent(self) -> bool:
        return self._values <= 0 or self._bytes <= 0 or self._skipped <= 0


def _rekey_table(transaction: WriteTransaction, table: Table, walk: Pass, budget: _Budget) -> Pass:
    """Re-encrypt values in this table up to the batch's limits, and return the new position."""
    last_key = bytes.fromhex(walk.key) if table.name == walk.table else b""
    start, key, visited = last_key + b"\0" if last_key else b"", b"", 0
    others: list[tuple[bytes, bytes]] = []
    with closing(transaction.scan_stored(table, start=start)) as following:
        for key, stored in following:
            visited += 1
            if stored[1:2] == bytes([walk.target]):
                budget.count_skipped(stored)
            else:
                budget.count_encrypted(stored)
                others.append((key, stored))
            if budget.is_spent:
                break
    for other, stored in others:  # after the scan, so that no row changes under its cursor
        transaction.rewrap(table, other, stored)
    if not visited:
        return walk
    return replace(walk, table=table.name, key=key.hex(), walked=walk.walked + visited)


def _completion_notices(before: Registry, now: Registry) -> list[str]:
    """Return the messages for the operator after a pass has finished."""
    active = next(iter(now.named()), "")
    how = f'encrypted with the key "{active}"' if active else "unencrypted"
    notices = [f"everything in the store is now {how}"]
    notices += [
        f'the key "{name}" can now be removed from this member; older backups still need it'
        for name in before.named()
        if name != active
    ]
    if PLAIN in before.rows and active:
        notices.append(
            "free pages in the store's file may contain unencrypted data until they are reused: "
            "run `diegod bbs compact` to remove them"
        )
    return notices

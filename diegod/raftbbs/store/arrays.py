"""Stores the outcome of each task (element) of a task array, even after the task is deleted.

Each element has one byte (`ElementOutcome`), in chunks that are keyed by the array's guid and the
chunk's first position. Finishing an element therefore costs the same in an array of any size.
"""

from collections.abc import Iterator
from contextlib import closing

from diegod.models.arrays.elements import split_element_name
from diegod.models.arrays.outcomes import ElementOutcome, outcome_of
from diegod.raftbbs.store.environment import ReadTransaction, WriteTransaction
from diegod.raftbbs.store.tables import Tables, number_key, number_of
from diegod.v1.record_pb2 import Task

_CHUNK_BYTES = 512


def read_outcomes(tables: Tables, transaction: ReadTransaction, array: Task) -> bytes:
    prefix, outcomes = _prefix(array.task_guid), bytearray(array.array.created)
    for key, chunk in transaction.scan(tables.array_outcomes, prefix):
        first = number_of(key[len(prefix) :])
        outcomes[first : first + _CHUNK_BYTES] = chunk
    return bytes(outcomes[: array.array.created])


def record_outcome(tables: Tables, transaction: WriteTransaction, task: Task) -> None:
    """Store the task's outcome if it belongs to a task array and has finished."""
    if not task.HasField("element") or (outcome := outcome_of(task)) is ElementOutcome.UNFINISHED:
        return
    offset = task.element.position % _CHUNK_BYTES
    key = _prefix(task.element.array_guid) + number_key(task.element.position - offset)
    chunk = bytearray(transaction.get(tables.array_outcomes, key) or bytes(_CHUNK_BYTES))
    chunk[offset] = outcome
    transaction.put(tables.array_outcomes, key, bytes(chunk))


def delete_outcomes(tables: Tables, transaction: WriteTransaction, array: Task) -> None:
    for key, _ in list(transaction.scan(tables.array_outcomes, _prefix(array.task_guid))):
        transaction.delete(tables.array_outcomes, key)


def guids_like_elements(tables: Tables, transaction: ReadTransaction, guid: str) -> Iterator[str]:
    for table in (tables.tasks.numbers, tables.tombstones):
        with closing(transaction.scan_stored(table, f"{guid}_".encode())) as found:
            for key, _ in found:
                if (parts := split_element_name(key.decode())) and parts[0] == guid:
                    yield key.decode()


class OutcomeCheck:
    """Checks the stored outcomes of task arrays against the task records.

    Pass each task to `matches_row` in order of creation, and then call `matches_chunks`.
    """

    def __init__(self, tables: Tables, transaction: ReadTransaction) -> None:
        self._tables = tables
        self._transaction = transaction
        self._outcomes: dict[str, bytes] = {}
        self._unseen = 0  # unfinished elements, each of which must have a row

    def matches_row(self, task: Task) -> bool:
        if task.HasField("array"):
            outcomes = read_outcomes(self._tables, self._transaction, task)
            self._outcomes[task.task_guid] = outcomes
            self._unseen += outcomes.count(ElementOutcome.UNFINISHED)
        if not task.HasField("element"):
            return True
        outcomes, position = self._outcomes.get(task.element.array_guid, b""), task.element.position
        self._unseen -= outcome_of(task) is ElementOutcome.UNFINISHED
        return position < len(outcomes) and outcomes[position] == outcome_of(task)

    def matches_chunks(self, chunks: Iterator[tuple[bytes, bytes]]) -> bool:
        """Return whether all outcome chunks are valid, and every unfinished element has a task.

        Call this after all tasks were passed to `matches_row`.
        """
        return not self._unseen and all(
            key.partition(b"\0")[0].decode() in self._outcomes
            and len(chunk) == _CHUNK_BYTES
            and max(chunk) <= max(ElementOutcome)
            for key, chunk in chunks
        )


def _prefix(array_guid: str) -> bytes:
    return array_guid.encode() + b"\0"

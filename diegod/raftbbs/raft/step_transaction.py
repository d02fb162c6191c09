"""The transaction of one step, started only when the step first reads or writes.

An idle step starts no transaction and flushes nothing. A step that only reads uses a read
transaction. The first write replaces that with a write transaction, which then also serves the
reads, so a step sees its own writes.
"""

from diegod.raftbbs.store.environment import Environment, ReadTransaction, WriteTransaction


class StepTransaction:
    """The transaction of one step. After `commit` or `abort`, the next use starts a new one."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._reader: ReadTransaction | None = None
        self._writer: WriteTransaction | None = None

    @property
    def reader(self) -> ReadTransaction:
        if self._reader is None:
            self._reader = self._environment.begin_read()
        return self._reader

    @property
    def writer(self) -> WriteTransaction:
        if self._writer is None:
            if self._reader is not None:
                self._reader.abort()
            self._writer = self._environment.begin_write()
            self._reader = self._writer
        return self._writer

    @property
    def has_written(self) -> bool:
        return self._writer is not None

    def commit(self) -> None:
        """Commit the step's writes and end the transaction. A read transaction is only closed."""
        if self._writer is not None:
            self._writer.commit()
            self._writer = self._reader = None
        self.abort()

    def abort(self) -> None:
        if self._reader is not None:
            self._reader.abort()
        self._writer = self._reader = None

"""Migrates a store from an earlier file format when it is opened, in one transaction.

A store format defines the file's tables, keys and envelopes. Adding fields to the stored messages
does not need a new format. `STEPS` has one step from each format to the next. A store goes through
all the steps that it needs, or is left unchanged. A migration cannot be undone: an earlier release
rejects the identity record. `raftbbs.raft.formats` decides whether members of different releases
are compatible.

The first release used format 2, which is still current, so there are no steps yet.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from diegod.raftbbs.store.envelope import FORMAT
from diegod.raftbbs.store.environment import Environment, Table, WriteTransaction

_META_TABLE, _IDENTITY_KEY = "meta", b"birth"


@dataclass(frozen=True)
class Step:
    """A migration to the next format: `write` rewrites `tables` and the identity record."""

    tables: tuple[str, ...]
    write: Callable[[WriteTransaction, Mapping[str, Table]], None]


STEPS: Mapping[int, Step] = {}
"""The migration steps, keyed by the format that they start from."""


def stored_format(environment: Environment) -> int:
    """Return the store's format (the first byte of an envelope), or 0 if it has no identity."""
    meta = environment.table(_META_TABLE)
    with environment.begin_read() as transaction:
        stored = transaction.stored(meta, _IDENTITY_KEY)
    return stored[0] if stored else 0


def readable_formats(steps: Mapping[int, Step] = STEPS, latest: int = FORMAT) -> range:
    """Return the latest format and all earlier ones that can be migrated to it."""
    oldest = latest
    while oldest - 1 in steps:
        oldest -= 1
    return range(oldest, latest + 1)


def migrate(
    environment: Environment, steps: Mapping[int, Step] = STEPS, latest: int = FORMAT
) -> int:
    """Migrate a store to the latest format atomically, and return its previous format.

    If a step is missing, leave the store unchanged. The code that reads it then reports the error.
    """
    previous = stored_format(environment)
    needed = [steps.get(each) for each in range(previous, latest)]
    known = [step for step in needed if step is not None]
    if not known or len(known) < len(needed):
        return previous
    tables = {name: environment.table(name) for step in known for name in step.tables}
    with environment.begin_write() as transaction:
        for step in known:
            step.write(transaction, tables)
    return previous

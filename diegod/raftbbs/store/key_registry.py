"""The table `keys`, in which a store records the keys that it is encrypted with.

    label (1 byte)   the key's name and check value; label 0 is for unencrypted values
    `pass`           the progress of a re-encryption, while one is in progress

A label is the number by which a stored value refers to its encryption key. A store without rows in
this table is not encrypted. Snapshots and backups include the rows, so that a reader knows which
keys it needs. Labels are local to a store: two members may number the same key differently. A value
is decrypted only if its label is listed here, and a label is removed only when no value uses it
(`rekeying`).

    open_to_read     opens with the available keys, or names the missing one; writes nothing
    unlock           does the same, and encrypts all later writes with the active key
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field

from diegod.raftbbs.store.envelope import PLAIN, EnvelopeError
from diegod.raftbbs.store.environment import (
    KEYS_TABLE,
    Environment,
    ReadTransaction,
    Table,
    WriteTransaction,
)
from diegod.raftbbs.store.sealed import SealedEnvelope
from diegod.security.at_rest import Keyring, MasterKey

_PASS_KEY = b"pass"
_LABEL_MAX = 255


class KeysRefused(Exception):  # noqa: N818  # named for the condition
    """The available keys cannot open a store. The message names the keys and the fix."""


@dataclass(frozen=True)
class KeyRow:
    """A key that values are encrypted with. An empty name stands for unencrypted values."""

    name: str = ""
    check: str = ""


@dataclass(frozen=True)
class Pass:
    """The progress of a re-encryption pass. `target` is the label of the new key."""

    target: int
    table: str = ""  # the table in which the pass continues
    key: str = ""  # the last key processed in that table, in hexadecimal
    walked: int = 0  # the number of values processed, in all tables


@dataclass(frozen=True)
class Registry:
    """The contents of the table `keys`. A store without rows in it is not encrypted."""

    rows: Mapping[int, KeyRow] = field(default_factory=dict)
    walk: Pass | None = None

    def named(self) -> tuple[str, ...]:
        """Return the names of the keys that the store needs."""
        return tuple(row.name for label, row in self.rows.items() if label != PLAIN)


def read_registry(environment: Environment) -> Registry:
    """Read the table `keys`, without creating it if it is missing."""
    if KEYS_TABLE not in environment.table_names():
        return Registry()
    table = environment.table(KEYS_TABLE)
    try:
        with environment.begin_read() as transaction:
            return _read(transaction, table)
    except EnvelopeError as error:
        raise KeysRefused(str(error)) from None


def open_to_read(environment: Environment, keyring: Keyring) -> Registry:
    """Set up decryption for a store or a copy with these keys. The caller must not write to it."""
    registry = read_registry(environment)
    _require_keys(registry, keyring)
    environment.keyring = keyring
    if registry.rows:
        target = registry.walk.target if registry.walk else next(iter(registry.rows))
        environment.envelope = _envelope(registry, keyring, target)
    return registry


def unlock(environment: Environment, keyring: Keyring) -> None:
    """Set up decryption with these keys, and encrypt all later writes with the active key.

    If any value may use another key, the store needs a re-encryption pass. That pass is recorded
    here, before any value is written with the new key.
    """
    registry = open_to_read(environment, keyring)
    if not registry.rows and not keyring.active:
        return
    wanted, active = _with_active(registry, keyring)
    if wanted != registry:
        table = environment.table(KEYS_TABLE)
        with environment.begin_write() as transaction:
            write_registry(transaction, table, wanted)
    environment.envelope = _envelope(wanted, keyring, active)


def write_registry(transaction: WriteTransaction, table: Table, registry: Registry) -> None:
    """Replace the contents of the table `keys`."""
    transaction.clear(table)
    for label, row in registry.rows.items():
        transaction.put(table, bytes([label]), _json(row))
    write_pass(transaction, table, registry.walk)


def write_pass(transaction: WriteTransaction, table: Table, walk: Pass | None) -> None:
    if walk is None:
        transaction.delete(table, _PASS_KEY)
    else:
        transaction.put(table, _PASS_KEY, _json(walk))


def finished(registry: Registry, target: int) -> Registry:
    """Return the registry with only the key `target`, for use when re-encryption has finished."""
    return Registry({} if target == PLAIN else {target: registry.rows[target]})


def _with_active(registry: Registry, keyring: Keyring) -> tuple[Registry, int]:
    """Return the registry with the active key added, and that key's label."""
    rows = dict(registry.rows) or {PLAIN: KeyRow()}
    if not keyring.active:
        active = PLAIN
        rows[PLAIN] = KeyRow()
    else:
        key = keyring.keys[keyring.active]
        row = KeyRow(key.name, key.check)
        active = next(
            (label for label, each in rows.items() if each == row), 0
        ) or _next_free_label(rows)
        rows[active] = row
    walk = registry.walk
    if rows.keys() == {active}:
        walk = None
    elif walk is None or walk.target != active:
        walk = Pass(active)
    return Registry(dict(sorted(rows.items())), walk), active


def _next_free_label(rows: Mapping[int, KeyRow]) -> int:
    free = next((label for label in range(1, _LABEL_MAX + 1) if label not in rows), None)
    if free is None:
        raise KeysRefused(
            f"the store already uses the maximum of {_LABEL_MAX} encryption keys: wait for "
            "`diegod bbs rekey` to finish"
        )
    return free


def _require_keys(registry: Registry, keyring: Keyring) -> None:
    problems = [
        problem
        for label, row in registry.rows.items()
        if label != PLAIN and (problem := _problem(row, keyring.keys.get(row.name)))
    ]
    if problems:
        raise KeysRefused("\n".join(problems))


def _problem(row: KeyRow, key: MasterKey | None) -> str:
    if key is None:
        return (
            f'the store is encrypted with the key "{row.name}", which is not in '
            "[bbs.encryption.keys]. Add it again. Remove a key only after `diegod bbs rekey` "
            "reports that it is unused"
        )
    if key.check != row.check:
        return (
            f'the key "{row.name}" does not match the key that the store is encrypted with. '
            "Restore the original key file, and use a new name for a new key"
        )
    return ""


def _envelope(registry: Registry, keyring: Keyring, active: int) -> SealedEnvelope:
    keys = {label: keyring.keys[row.name] for label, row in registry.rows.items() if label != PLAIN}
    return SealedEnvelope(active, keys, opens_plain=PLAIN in registry.rows)


def _read(transaction: ReadTransaction, table: Table) -> Registry:
    rows: dict[int, KeyRow] = {}
    walk: Pass | None = None
    for key, value in transaction.scan(table):
        if key == _PASS_KEY:
            walk = Pass(**json.loads(value))
        else:
            rows[key[0]] = KeyRow(**json.loads(value))
    return Registry(rows, walk)


def _json(record: KeyRow | Pass) -> bytes:
    return json.dumps(asdict(record), sort_keys=True).encode()

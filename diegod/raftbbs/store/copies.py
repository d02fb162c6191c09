"""Opens a copy of a store as a context manager. All code opens copies through this module.

A copy needs the same encryption keys as its source. A member's own store is opened by `opening`.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from diegod.raftbbs.store.environment import MAP_SIZE_BYTES, Environment
from diegod.raftbbs.store.key_registry import open_to_read, unlock
from diegod.security.at_rest import NO_KEYS, Keyring


@contextmanager
def open_copy(
    directory: Path,
    keyring: Keyring = NO_KEYS,
    *,
    to_write: bool = False,
    durable: bool = True,
    map_size: int = MAP_SIZE_BYTES,
) -> Iterator[Environment]:
    """Open a copy of a store.

    With `to_write`, encrypt later writes with the active key. Raises KeysRefused, StoreFailed or
    StoreMissing.
    """
    environment = Environment.open(directory, durable=durable, map_size=map_size)
    try:
        if to_write:
            unlock(environment, keyring)
        else:
            open_to_read(environment, keyring)
        yield environment
    finally:
        environment.close()


def open_copy_like(directory: Path, like: Environment) -> AbstractContextManager[Environment]:
    """Open a copy for writing, with the keys, durability and map size of another store."""
    return open_copy(
        directory, like.keyring, to_write=True, durable=like.durable, map_size=like.map_size
    )

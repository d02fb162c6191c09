"""Opens a member's store, provided that it is the member's own, intact, and not quarantined.

Nothing is trusted before it is checked. So the quarantine marker file is checked first, and then
the pages of the data file, which is read sequentially. Only then does LMDB open the file, and the
identity record and the rows are checked. All checks finish before the member sends anything. They
need no subprocess, because a file that passes the page check cannot make LMDB crash.
"""

from collections.abc import Callable
from pathlib import Path

from diegod.models.cluster.oldest_release import OLDEST_FORMAT, OLDEST_RELEASE
from diegod.raftbbs.store import members, migration, quarantine, structure, verification
from diegod.raftbbs.store.counters import CLUSTER_FORMAT, NO_FORMAT
from diegod.raftbbs.store.environment import DATA_FILE, MAP_SIZE_BYTES, Environment, StoreFailed
from diegod.raftbbs.store.identity import StoreIdentity, StoreRefused, load
from diegod.raftbbs.store.pages import PagesDamaged
from diegod.raftbbs.store.state import StateView
from diegod.raftbbs.store.tables import Tables
from diegod.raftbbs.store.verification import RowsDamaged
from diegod.security.at_rest import NO_KEYS, Keyring


def open_verified(
    directory: Path,
    *,
    member_id: str | None = None,
    keyring: Keyring = NO_KEYS,
    map_size: int = MAP_SIZE_BYTES,
    before_upgrade: Callable[[Environment], None] = lambda store: None,
) -> tuple[Environment, StoreIdentity]:
    """Open a store and verify that a member can use it. Raises StoreRefused or StoreFailed.

    The store of a sole member is migrated if it has an earlier format. `before_upgrade` first
    receives each store whose format this version will change.
    """
    quarantine.reject_if_marked(directory)
    tables = _check_pages(directory)
    try:
        environment, identity = load(
            directory, member_id=member_id, keyring=keyring, map_size=map_size
        )
    except StoreFailed as error:
        raise StoreRefused(
            f"{error}. Check that the disk has free space and that this user can read and write "
            "the files. If only lock.mdb is affected, move it away while no process has the store "
            "open: it contains no data"
        ) from None
    try:
        _verify(environment, tables)
        _require_format(environment, identity, before_upgrade)
    except BaseException:
        environment.close()
        raise
    return environment, identity


def _verify(environment: Environment, tables: tuple[str, ...]) -> None:
    try:
        verification.verify(environment, tables)
    except RowsDamaged as error:
        raise damaged(environment.path, str(error)) from None


def _require_format(
    environment: Environment, identity: StoreIdentity, before_upgrade: Callable[[Environment], None]
) -> None:
    tables = Tables.open(environment)
    with environment.begin_read() as transaction:
        state = StateView(tables, transaction)
        cluster_format = state.cluster_format()
        listed = members.effective(identity, state.members())
    if cluster_format > CLUSTER_FORMAT:
        raise StoreRefused(
            f"the store in {environment.path} has cluster format {cluster_format}, but this "
            f"version of diegod supports formats up to {CLUSTER_FORMAT}: run the version that last "
            "used the store"
        )
    is_joining = cluster_format == NO_FORMAT and identity.members_revision
    if cluster_format == CLUSTER_FORMAT or is_joining:
        return
    if cluster_format < OLDEST_FORMAT and len(listed.members) > 1:
        raise StoreRefused(
            f"the store in {environment.path} has cluster format {cluster_format}, and a rolling "
            f"upgrade to this version starts from format {OLDEST_FORMAT}: install diegod "
            f"{OLDEST_RELEASE} on every machine first. To migrate the store offline instead, "
            "stop all members, run `diegod bbs recover` on one, and join the others again"
        )
    before_upgrade(environment)
    with environment.begin_write() as transaction:
        migration.migrate(tables, transaction)


def require_encryption(environment: Environment, keyring: Keyring) -> None:
    """Raise StoreRefused if the store contains the CA key and no encryption key is active.

    A copy of the CA key gives full control of the cluster. With an active key, the member encrypts
    its existing data.
    """
    if keyring.active:
        return
    with environment.begin_read() as transaction:
        if StateView(Tables.open(environment), transaction).authority() is None:
            return
    raise StoreRefused(
        f"the store in {environment.path} contains the cluster's CA key and must be encrypted. "
        "Set active_key under [bbs.encryption], preferably to the key that the other members use. "
        "The member then encrypts the whole store when it starts"
    )


def damaged(directory: Path, problem: str) -> StoreRefused:
    """Return the error for a damaged store, with the problem and how to recover."""
    return StoreRefused(
        f"the store in {directory} is damaged ({problem}) and cannot be used. Move {directory} "
        "away and replace this member with `diegod bbs join ADDRESS --replace`. If it is the only "
        "member, restore the cluster from a backup"
    )


def _check_pages(directory: Path) -> tuple[str, ...]:
    """Check the file's pages, and return its table names, or () if there is no file."""
    if not (directory / DATA_FILE).exists():
        return ()  # `load` reports the missing store
    try:
        return tuple(structure.check(directory).entries)
    except PagesDamaged as error:
        raise damaged(directory, str(error)) from None
    except OSError as error:
        raise StoreRefused(
            f"{directory / DATA_FILE} cannot be read ({error.strerror}): check its permissions and "
            "its disk"
        ) from None

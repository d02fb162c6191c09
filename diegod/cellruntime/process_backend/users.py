"""Resolves a container's `user` to a user of this host, and checks that the cell may use it."""

import grp
import os
import pwd

from diegod.cellruntime.process_backend.records import UserIds
from diegod.contracts.backend import BackendError


def resolve_user(user: str) -> UserIds | None:
    """Resolve NAME or UID with an optional :GROUP or :GID. None means the cell's own user.

    Raises BackendError if the user is unknown or the cell may not switch to it.
    """
    if not user:
        return None
    name, colon, group = user.partition(":")
    ids = _by_number(name, user) if name[:1].isdigit() else _by_name(name)
    if colon:
        gid = _group(group, user)
        ids = UserIds(ids.uid, gid, [gid])
    if os.geteuid() == 0:
        return ids
    if ids.uid != os.geteuid():
        raise BackendError(
            f"user {user}: only a cell that runs as root may start processes as another user"
        )
    return None


def _by_name(name: str) -> UserIds:
    try:
        entry = pwd.getpwnam(name)
    except KeyError:
        raise BackendError(f"user {name}: no such user on this host") from None
    return UserIds(entry.pw_uid, entry.pw_gid, os.getgrouplist(name, entry.pw_gid))


def _by_number(uid: str, user: str) -> UserIds:
    try:
        group = _primary_group(int(uid))
        return UserIds(int(uid), group, [group])
    except (ValueError, OverflowError):
        raise _malformed_user_error(user) from None


def _group(name: str, user: str) -> int:
    try:
        return int(name) if name[:1].isdigit() else grp.getgrnam(name).gr_gid
    except KeyError:
        raise BackendError(f"user {user}: group {name} does not exist on this host") from None
    except ValueError:
        raise _malformed_user_error(user) from None


def _malformed_user_error(user: str) -> BackendError:
    return BackendError(f"user {user}: expected NAME or UID, optionally followed by :GROUP or :GID")


def _primary_group(uid: int) -> int:
    """Return a user's primary gid. A user without a passwd entry gets its uid, never root's gid."""
    try:
        return pwd.getpwuid(uid).pw_gid
    except KeyError:
        return uid

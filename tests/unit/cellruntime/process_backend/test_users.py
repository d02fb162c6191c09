"""Resolving NAME or UID with an optional :GROUP or :GID, as root and as another user."""

import os
import pwd

import pytest

from diegod.cellruntime.process_backend.records import UserIds
from diegod.cellruntime.process_backend.users import resolve_user
from diegod.contracts.backend import BackendError


@pytest.fixture
def as_root(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)


@pytest.fixture
def as_1000(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)


def test_empty_user_means_the_current_user() -> None:
    assert resolve_user("") is None


@pytest.mark.usefixtures("as_root")
@pytest.mark.parametrize(
    ("user", "ids"),
    [
        ("71234:5", UserIds(71234, 5, [5])),
        ("71234", UserIds(71234, 71234, [71234])),  # unknown: never root's group
        ("0", UserIds(0, 0, [0])),
        ("root:5", UserIds(0, 5, [5])),
        ("71234:root", UserIds(71234, 0, [0])),
    ],
)
def test_user_and_group_resolve_to_ids(user: str, ids: UserIds) -> None:
    assert resolve_user(user) == ids


@pytest.mark.usefixtures("as_root")
def test_user_name_resolves_with_its_groups() -> None:
    ids = resolve_user("daemon")
    entry = pwd.getpwnam("daemon")
    assert ids is not None
    assert (ids.uid, ids.gid) == (entry.pw_uid, entry.pw_gid)
    assert entry.pw_gid in ids.groups


@pytest.mark.usefixtures("as_root")
@pytest.mark.parametrize("user", ["no-such-user", "12x", "12:x", "root:no-such", "12:1x", "12:"])
def test_unknown_or_malformed_user_is_rejected(user: str) -> None:
    with pytest.raises(BackendError, match=f"user {user}"):
        resolve_user(user)


@pytest.mark.usefixtures("as_1000")
def test_non_root_cell_can_use_only_its_own_user() -> None:
    assert resolve_user("1000") is None
    with pytest.raises(BackendError, match="only a cell that runs as root"):
        resolve_user("0")

"""The fixture of an in-process leader."""

import pytest

from tests.unit.raftbbs.controllers.databases.leader import leading
from tests.unit.raftbbs.controllers.databases.user import LeaderUser


@pytest.fixture
async def leader(tmp_path):
    async with leading(tmp_path / "m1") as leader:
        yield leader


@pytest.fixture
def user(leader):
    return LeaderUser(leader)

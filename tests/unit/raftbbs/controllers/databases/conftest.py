import pytest

from tests.unit.raftbbs.controllers.databases.leader import leading


@pytest.fixture
async def leader(tmp_path):
    async with leading(tmp_path / "m1") as leader:
        yield leader

"""Each test gets a member with a connected app, and without users."""

import pytest

from tests.unit.raftbbs.api.git.connected import connected_shop


@pytest.fixture
async def shop(tmp_path):
    async with connected_shop(tmp_path / "store") as connected:
        yield connected

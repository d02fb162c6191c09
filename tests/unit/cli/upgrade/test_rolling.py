"""`upgrade run` checks the package of each machine before it installs anything."""

from unittest.mock import AsyncMock, Mock

import pytest

from diegod.cli.terminal.errors import CliError
from diegod.cli.upgrade import rolling
from diegod.v1.cluster_pb2 import GetStatusReply
from diegod.views.cluster_health import ClusterHealth


async def prepare(version, monkeypatch):
    """Prepare the upgrade of one machine that has this version."""
    installer = AsyncMock(version=version, is_current=False)
    monkeypatch.setattr(rolling, "MachineInstaller", lambda shell, say: installer)
    upgrade = rolling.RollingUpgrade(
        session=Mock(),
        client=AsyncMock(),
        ssh=Mock(named_machines=dict),
        packages=(),
        skipped=(),
        ignored=(),
        stable_s=0,
        wait_s=0,
    )
    return await upgrade.prepare(ClusterHealth(GetStatusReply(brain_id="b1"), []))


async def test_a_machine_needs_at_least_the_previous_release(monkeypatch):
    assert [each.node_id for each in await prepare("0.6.0.dev0", monkeypatch)] == ["b1"]
    with pytest.raises(CliError) as raised:
        await prepare("0.5.0.dev0", monkeypatch)
    assert raised.value.message.startswith("b1 has 0.5.0.dev0")
    assert raised.value.message.endswith("install diegod 0.6 on it first")

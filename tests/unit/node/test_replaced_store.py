"""A member restarts immediately after its store is replaced, and with a delay after a failure."""

import asyncio
from pathlib import Path

import pytest

from diegod.node.supervisor.supervise import RoleProcess, Supervisor
from diegod.process.statuses import FATAL, PERMANENT_FAILURE, REPLACED


class ShortLived(RoleProcess):
    """A child that exits with each status in turn, and records each start."""

    ends: tuple[int, ...]

    @property
    def argv(self) -> list[str]:
        cases = "".join(f"{n}) exit {status};; " for n, status in enumerate(self.ends, 1))
        script = f'echo >> "$0"; case $(wc -l < "$0") in {cases} *) exec sleep 60; esac'
        return ["sh", "-c", script, str(self.config)]

    @property
    def lives(self) -> int:
        return len(self.config.read_text().splitlines()) if self.config.exists() else 0


async def _live(folder: Path, seconds: float, enough: int, *ends: int) -> ShortLived:
    """Supervise a child for `seconds`, or until it has started `enough` times."""
    child = ShortLived("bbs", folder / "lives", "bbs", folder / "log", folder)
    child.ends = ends
    supervisor = Supervisor([child])
    supervisor.start()
    until = asyncio.get_running_loop().time() + seconds
    while child.lives < enough and asyncio.get_running_loop().time() < until:
        await asyncio.sleep(0.01)
    await supervisor.stop()
    return child


async def test_a_member_whose_store_was_replaced_restarts_immediately(tmp_path: Path) -> None:
    """This also holds the third time. With the failure backoff, it would take 3.5 seconds."""
    child = await _live(tmp_path, 3.0, 4, REPLACED, REPLACED, REPLACED)
    assert child.lives == 4
    assert child.restarts == 3


async def test_a_failed_member_restarts_after_a_delay(tmp_path: Path) -> None:
    assert (await _live(tmp_path, 0.4, 2, FATAL)).lives == 1


@pytest.mark.integration
@pytest.mark.parametrize("before", [(), (REPLACED,)])
async def test_a_member_does_not_restart_after_a_permanent_failure(
    tmp_path: Path, before: tuple[int, ...]
) -> None:
    child = await _live(tmp_path, 1.0, len(before) + 2, *before, PERMANENT_FAILURE)
    assert child.lives == len(before) + 1
    assert child.last_exit == PERMANENT_FAILURE

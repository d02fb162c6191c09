"""Tests that the soak's background activities report a failure to reach the cluster."""

import asyncio

import pytest

from tests.stress.soak import site
from tests.stress.soak.work import Work

pytestmark = [pytest.mark.root, pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(300)]


async def wait_until(condition, working):
    async with asyncio.timeout(90):
        while not condition():
            await asyncio.wait([working], timeout=0.2)
            assert not working.done(), working.exception()


async def test_a_role_without_metrics_is_reported(tmp_path):
    async with site.cluster(tmp_path / "cluster") as running:
        work = Work(running)
        working = asyncio.create_task(work.run())
        try:
            activities = {"scrapes", "changes of the dashboard"}
            await wait_until(lambda: activities <= work.done.keys(), working)
            assert work.problems == running.logged_errors() == []
            running.dev.supervisor.children["cell-2"].health_socket.unlink()
            await wait_until(lambda: work.problems, working)
            assert "no metrics from cell-2" in work.problems[0]
        finally:
            working.cancel()
            await asyncio.wait([working])

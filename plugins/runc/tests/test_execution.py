"""The cleanup of a cancelled `runc exec`."""

import asyncio
import signal
import subprocess

import pytest

from diegod_runc.access.execution import kill_exec

pytestmark = pytest.mark.integration


async def test_a_cancelled_caller_kills_a_runtime_that_outlives_its_command():
    script = "sleep 60 & echo started; exec sleep 60"
    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE) as runtime:

        async def run():
            try:
                await asyncio.Event().wait()
            finally:
                await kill_exec(runtime)

        try:
            caller = asyncio.create_task(run())
            await asyncio.to_thread(runtime.stdout.readline)
            caller.cancel()
            await asyncio.wait([caller])
            assert runtime.poll() == -signal.SIGKILL
        finally:
            runtime.kill()

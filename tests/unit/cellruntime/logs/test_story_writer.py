"""The last lines of a container's story survive an orderly stop of the agent."""

import asyncio

from diegod.cellruntime.core.story import Note
from diegod.cellruntime.logs.story import Story


class SlowDirectories:
    def __init__(self):
        self.written = {}
        self.started, self.may_finish = asyncio.Event(), asyncio.Event()

    async def append_stories(self, lines):
        self.started.set()
        await self.may_finish.wait()
        self.written.update(lines)
        return {}


async def test_the_last_flush_waits_for_the_write_of_a_cancelled_writer():
    directories = SlowDirectories()
    story = Story(directories)
    writer = asyncio.create_task(story.keep_writing())
    story.put(Note("t-job", "destroyed"), 0.0)
    await directories.started.wait()
    writer.cancel()
    await asyncio.wait([writer])
    asyncio.get_running_loop().call_soon(directories.may_finish.set)
    await story.flush()
    assert directories.written["t-job"].endswith(b" destroyed\n")

"""Opens the dashboard of a real cluster in Chromium, and runs its actions."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from tests.cluster.browser import Tab, chromium
from tests.cluster.terminal import Terminal

WAIT_S = 300
DONE, UNCHANGED = "Done.", "Nothing was changed."
_HAS_ENDED = "/^(Done|Nothing|Failed)/.test(document.querySelector('dialog .result').innerText)"


@asynccontextmanager
async def opened_dashboard(terminal: Terminal, directory: Path) -> AsyncIterator[Tab]:
    with terminal.start("dashboard", "--print-url") as serving:
        try:
            async with chromium(directory / "profile") as tab:
                await tab.open(serving.stdout.readline().decode().strip() + "#/cluster")
                await tab.shows("#connection", "live", within_s=60)
                yield tab
                assert [each for each in tab.complaints if "status of 404" not in each] == []
        finally:
            serving.terminate()


async def visit(tab: Tab, page: str, *texts: str) -> str:
    """Open a page, and return its text as soon as that has all of `texts`."""
    await tab.value(f"location.hash = '#/{page}'")
    return await tab.shows("main", *texts, within_s=60)


def check_page(terminal: Terminal, directory: Path, page: str, *texts: str) -> str:
    """Return the text of one page, which must have all of `texts` and be accessible."""

    async def read() -> str:
        async with opened_dashboard(terminal, directory) as tab:
            shown = await visit(tab, page, *texts)
            assert await tab.violations() == []
            return shown

    return asyncio.run(read())


async def submit(tab: Tab, button: str, *texts: str, **values: str) -> str:
    """Fill in the open dialog, run its action, and return its text."""
    for name, value in values.items():
        await tab.type(f"dialog [name={name}]", value)
    await tab.click(button, "dialog")
    await tab.until(_HAS_ENDED, WAIT_S)
    return await tab.shows("dialog", *texts or [DONE])


async def act(tab: Tab, button: str, *texts: str, **values: str) -> str:
    await tab.click(button, "main")
    shown = await submit(tab, button, *texts, **values)
    await tab.click("Close")
    return shown


async def result_of(tab: Tab, action: str, name: str, **values: str) -> str:
    """Request an action as an outdated page would. Return its result, or its error."""
    body = {"action": action, "name": name, "domain": "default", "values": values}
    await tab.value(f"""import("./server.js").then(({{ runAction }}) => {{
      window.result = "";
      runAction({json.dumps(body)}, (event) => (window.result = event.error ?? event.result));
    }})""")
    return await tab.until("window.result", WAIT_S)

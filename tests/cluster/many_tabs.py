"""The scenario of ten tabs, for the local dashboard and for the one behind a router."""

from collections.abc import Awaitable, Callable

from tests.cluster.browser import Tab

TABS = 10
IS_LIVE = "document.getElementById('connection').textContent == 'live'"
RESULT_S = 90.0


async def scale_with_ten_tabs(
    tab: Tab, open_page: Callable[[], Awaitable[None]], lrp: str, line: str
) -> None:
    """`open_page` opens the page of an LRP, whose single instance has logged `line`."""
    sessions = []
    for _ in range(TABS):
        sessions.append(await tab.attach())
        await open_page()
        await tab.shows(".logs", f"{lrp}/0 {line}")
    await tab.click("Scale", "main")
    await tab.type("dialog input", "2")
    await tab.enter()
    await tab.shows("dialog", "Done.", within_s=RESULT_S)
    for each in sessions:
        await tab.select(each)
        await tab.shows(".logs", f"{lrp}/1 {line}")
        await tab.shows("main", "2 of 2 running")
        await tab.until(IS_LIVE)

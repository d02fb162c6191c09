"""The dashboard in a real Chromium, for a Django app behind a real router."""

import asyncio
import signal

from tests.cluster.browser import Tab, chromium
from tests.cluster.terminal import ended
from tests.ingress.site import Site

TEXT = "document.querySelector('main').innerText"
WAIT_S = 60.0


async def link_of(tab: Tab, host: str) -> str:
    links = "[...document.querySelectorAll('main a[target]')]"
    return await tab.until(f"{links}.find((each) => each.textContent == '{host}')?.href", WAIT_S)


async def test_a_site_has_links_charts_a_certificate_and_a_canary(site: Site, tmp_path) -> None:
    host = site.start("shown", "django", "--compress", instances=2)
    serving = site.dev.terminal.start("dashboard", "--print-url")
    try:
        async with chromium(tmp_path / "profile") as tab:
            await tab.open(serving.stdout.readline().decode().strip() + "#/routes")
            await tab.until(f"{TEXT}.includes('expires in')", WAIT_S)
            assert await link_of(tab, host) == f"https://{host}:{site.https_port}/"
            assert site.request(host, tls=True).status == 200
            automatic = await link_of(tab, "shown.localhost")

            site.run("route", "maintenance", host, "on")
            await tab.until(f"{TEXT}.includes('maintenance')", WAIT_S)
            site.run("route", "maintenance", host, "off")

            canary = ("--canaries", "1", "--canary-percent", "20")
            site.run("lrp", "update", "shown", "-e", "VERSION=2", *canary)
            await tab.value("location.hash = '#/lrp/shown'")
            await tab.until(f"{TEXT}.includes('1 canary with 20% of the requests')", WAIT_S)
            await tab.until(f"/highest instance \\d+ MB.*limit 256 MB/s.test({TEXT})", WAIT_S)
            async with asyncio.timeout(WAIT_S):
                while not await tab.value(f"/median [\\d.]+ m?s/.test({TEXT})"):
                    assert site.request(host).status == 200
                    await asyncio.sleep(0.1)
            assert tab.complaints == []

            await tab.open(automatic)
            loaded = "performance.getEntriesByType('navigation')[0].responseStatus"
            assert await tab.until(f"location.href == '{automatic}' && {loaded}", WAIT_S) == 200
    finally:
        serving.send_signal(signal.SIGINT)
        ended(serving)
